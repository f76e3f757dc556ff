// Locks a journal directory on Linux. Opens files in a locked directory even after the directory was moved.
#ifndef SCRIPTORIUM_FILE_POSIX_H_
#define SCRIPTORIUM_FILE_POSIX_H_

#include <memory>
#include <string>

#include "io/file.h"

namespace scriptorium {

// Opens files through `directory`, a descriptor of the directory at `path`, so that the directory can be renamed.
std::unique_ptr<FileSystem> PosixFileSystemWithin(int directory, const std::string& path);

class LockedDirectory : public DirectoryLock {
 public:
  virtual FileSystem& files() = 0;
};

// Locks the lock file at `path` and its directory. Implements FileSystem::Lock for Linux.
Result<std::unique_ptr<DirectoryLock>> LockPosixDirectory(const std::string& path);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FILE_POSIX_H_
