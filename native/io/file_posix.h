// Declarations that the Linux implementations of files (file_posix.cc) and of directory locks (lock_posix.cc) share.
// Other code uses the interface in file.h.
#ifndef SCRIPTORIUM_FILE_POSIX_H_
#define SCRIPTORIUM_FILE_POSIX_H_

#include <memory>
#include <string>

#include "io/file.h"

namespace scriptorium {

// Returns a FileSystem that is tied to one directory. `path` is that directory's path, and `directory` is an open
// descriptor of it. Files under `path` are reached through the descriptor, so the FileSystem keeps using the same
// directory even if it is renamed or replaced.
std::unique_ptr<FileSystem> PosixFileSystemWithin(int directory, const std::string& path);

// A directory lock that also gives access to the files in the locked directory. FileSystem::Within() returns files().
class LockedDirectory : public DirectoryLock {
 public:
  virtual FileSystem& files() = 0;
};

// Takes two locks: one on the file at `path`, and one on that file's directory. Implements FileSystem::Lock for Linux.
Result<std::unique_ptr<DirectoryLock>> LockPosixDirectory(const std::string& path);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FILE_POSIX_H_
