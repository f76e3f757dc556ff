// Locks a journal directory with flock(2), so that only one journal uses it at a time.
//
// Two locks are taken: one on the directory itself, and one on the file LOCK in it. The file's lock alone is not
// enough: if someone deleted the file, a second journal could create and lock a new one. The directory's lock alone is
// not enough either: on NFS, other hosts do not see locks on directories.
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <mutex>

#include "io/descriptor.h"
#include "io/file_posix.h"

namespace scriptorium {
namespace {

constexpr int kLockFileFlags = O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK;

bool SameFile(const struct stat& left, const struct stat& right) {
  return left.st_dev == right.st_dev && left.st_ino == right.st_ino;
}

// Makes the path absolute, so that it stays valid if the working directory changes.
std::string Absolute(const std::string& path) {
  char here[4096];
  if (path.starts_with('/') || getcwd(here, sizeof here) == nullptr) return path;
  return std::string(here) + "/" + path;
}

Status LockedBy(const std::string& path, const std::string& owner) {
  return Status(Code::kLocked, path + ": the directory is open in " + owner);
}

class PosixLock final : public LockedDirectory {
 public:
  PosixLock(Descriptor directory, std::string path, std::string name)
      : directory_(std::move(directory)),
        path_(std::move(path)),
        absolute_(Absolute(path_)),
        name_(std::move(name)),
        files_(PosixFileSystemWithin(directory_.number(), path_)) {
    DescriptorReserve::Instance().AddUser();
  }
  ~PosixLock() override { DescriptorReserve::Instance().RemoveUser(); }

  FileSystem& files() override { return *files_; }

  Status TakeDirectory() {
    // An flock belongs to the open file, not to the process: a second open in the same process fails as well.
    if (flock(directory_.number(), LOCK_EX | LOCK_NB) == 0) return Status();
    // Some file systems cannot lock directories. That is not an error: the journal then relies on the file LOCK alone.
    if (errno != EWOULDBLOCK) return Status();
    const Descriptor file = OpenDescriptor(directory_.number(), name_, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    // The directory is locked already, and the error should say by whom. The file LOCK contains the id of the process
    // that last locked it. That process may be gone, so use the id only if the file is still locked.
    const bool is_file_locked = file.number() >= 0 && flock(file.number(), LOCK_SH | LOCK_NB) != 0;
    return LockedBy(FilePath(), is_file_locked ? OwnerIn(file) : "another process");
  }

  Status TakeFile() {
    Descriptor file = OpenDescriptor(directory_.number(), name_, kLockFileFlags, 0640);
    if (file.number() < 0) return FromErrno(errno, "open", FilePath());
    if (flock(file.number(), LOCK_EX | LOCK_NB) != 0) {
      return errno == EWOULDBLOCK ? LockedBy(FilePath(), OwnerIn(file)) : FromErrno(errno, "lock", FilePath());
    }
    // Other processes read this process id only for their error messages, so a failed write is harmless.
    const std::string owner = std::to_string(getpid()) + "\n";
    if (ftruncate(file.number(), 0) == 0 && pwrite(file.number(), owner.data(), owner.size(), 0) < 0) errno = 0;
    file_ = std::move(file);
    return Status();
  }

  Status CheckPlace() override {
    const std::lock_guard lock(mutex_);
    struct stat held {};
    struct stat found {};
    if (fstat(directory_.number(), &held) != 0) return FromErrno(errno, "stat", path_);
    const bool there = stat(absolute_.c_str(), &found) == 0;
    // Only ENOENT and ENOTDIR show that the directory is gone. After other errors, it may just be inaccessible.
    if (there ? !SameFile(held, found) : errno == ENOENT || errno == ENOTDIR) {
      return Status(Code::kIoError, path_ +
                                        ": the directory was moved, removed or replaced while the journal was open; " +
                                        "all acknowledged data is in the original directory, wherever that is now");
    }
    const bool named = fstatat(directory_.number(), name_.c_str(), &found, AT_SYMLINK_NOFOLLOW) == 0;
    if (named && fstat(file_.number(), &held) == 0 && SameFile(held, found)) return Status();
    // The file LOCK was removed or replaced. This is harmless unless another process holds the lock on the new file.
    Status taken = TakeFile();
    return taken.code() == Code::kLocked ? taken.As(Code::kIoError) : Status();
  }

 private:
  std::string FilePath() const { return path_ + "/" + name_; }

  // Reads the process id from the file LOCK, and returns it as text for an error message.
  static std::string OwnerIn(const Descriptor& file) {
    char text[32] = {};
    const ssize_t bytes = pread(file.number(), text, sizeof text - 1, 0);
    const std::string digits(text, bytes < 0 ? 0 : strspn(text, "0123456789"));
    return digits.empty() ? "another process" : "process " + digits;
  }

  // Open descriptors of the directory and of the file LOCK. Closing them releases the locks.
  Descriptor directory_;
  Descriptor file_;
  const std::string path_;
  const std::string absolute_;
  const std::string name_;
  std::unique_ptr<FileSystem> files_;
  std::mutex mutex_;  // Guards `file_`, which CheckPlace() can replace.
};

}  // namespace

Result<std::unique_ptr<DirectoryLock>> LockPosixDirectory(const std::string& path) {
  const size_t slash = path.find_last_of('/');
  const std::string directory = path.substr(0, slash);
  Descriptor opened = OpenDescriptor(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY);
  if (opened.number() < 0) return FromErrno(errno, "open", directory);
  auto lock = std::make_unique<PosixLock>(std::move(opened), directory, path.substr(slash + 1));
  if (Status status = lock->TakeDirectory(); !status.ok()) return status;
  if (Status status = lock->TakeFile(); !status.ok()) return status;
  return std::unique_ptr<DirectoryLock>(std::move(lock));
}

}  // namespace scriptorium
