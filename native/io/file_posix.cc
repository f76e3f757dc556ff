// Implements the file system interface of file.h for Linux.
#include "io/file_posix.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>
#include <cstring>

#include "base/aligned_buffer.h"
#include "base/little_endian.h"
#include "io/descriptor.h"
#include "io/in_place.h"

namespace scriptorium {
namespace {

std::string Place(const std::string& path, uint64_t offset) { return path + " at offset " + std::to_string(offset); }

class PosixFile final : public File {
 public:
  PosixFile(Descriptor descriptor, std::string path) : descriptor_(std::move(descriptor)), path_(std::move(path)) {}

  Result<size_t> ReadAt(uint8_t* to, size_t bytes, uint64_t offset) override {
    for (;;) {
      const ssize_t done = pread(descriptor_.number(), to, bytes, static_cast<off_t>(offset));
      if (done >= 0) return static_cast<size_t>(done);
      if (errno != EINTR) return FromErrno(errno, "read", Place(path_, offset));
    }
  }

  Result<size_t> WriteAt(const uint8_t* from, size_t bytes, uint64_t offset) override {
    for (;;) {
      const ssize_t done = pwrite(descriptor_.number(), from, bytes, static_cast<off_t>(offset));
      if (done >= 0) return static_cast<size_t>(done);
      if (errno != EINTR) return FromErrno(errno, "write", Place(path_, offset));
    }
  }

  // Never retry a failed fdatasync, not even after EINTR. After a failure, the content of the disk is unknown (R30).
  Status DataSync() override {
    if (fdatasync(descriptor_.number()) == 0) return Status();
    return FromErrno(errno, "fdatasync", path_);
  }

  Status Sync() override {
    if (fsync(descriptor_.number()) == 0) return Status();
    return FromErrno(errno, "fsync", path_);
  }

  Status Allocate(uint64_t bytes) override {
    AskForWritesInPlace(descriptor_.number());
    // posix_fallocate is avoided on purpose. If the file system cannot allocate, glibc emulates the call by writing
    // single bytes, which fails on a file that is open for direct I/O.
    while (fallocate(descriptor_.number(), 0, 0, static_cast<off_t>(bytes)) != 0) {
      if (errno == EOPNOTSUPP || errno == ENOSYS || errno == EINVAL) return GrowByZeros(bytes);
      if (errno != EINTR) return FromErrno(errno, "allocate", path_);
    }
    return Status();
  }

  Status Reuse(uint64_t bytes) override {
    const int error = KeepInPlace(descriptor_.number(), bytes);
    return error == 0 ? Status() : FromErrno(error, "keep in place", path_);
  }

  Hole NextHole(uint64_t offset) override {
    const off_t begin = lseek(descriptor_.number(), static_cast<off_t>(offset), SEEK_HOLE);
    if (begin < 0) return {};
    off_t end = lseek(descriptor_.number(), begin, SEEK_DATA);
    if (end < 0 && errno == ENXIO) end = lseek(descriptor_.number(), 0, SEEK_END);
    return end > begin ? Hole{static_cast<uint64_t>(begin), static_cast<uint64_t>(end)} : Hole{};
  }

  Result<uint64_t> Size() override {
    struct stat info {};
    if (fstat(descriptor_.number(), &info) != 0) return FromErrno(errno, "stat", path_);
    return static_cast<uint64_t>(info.st_size);
  }

  const std::string& path() const override { return path_; }
  int descriptor() const override { return descriptor_.number(); }

 private:
  // Allocates space by writing zeros, for file systems without fallocate. A full disk is then detected now, and not
  // during an append.
  Status GrowByZeros(uint64_t bytes) {
    constexpr size_t kChunkBytes = 1 << 20;
    Result<uint64_t> size = Size();
    if (!size.ok()) return size.status();
    const AlignedBuffer zeros(kChunkBytes, kMaxAlignment);
    for (uint64_t offset = size.value(); offset < bytes; offset += kChunkBytes) {
      const size_t chunk = std::min<uint64_t>(kChunkBytes, bytes - offset);
      if (Status status = WriteFully(*this, zeros.data(), chunk, offset, 1); !status.ok()) return status;
    }
    return Status();
  }

  Descriptor descriptor_;
  std::string path_;
};

class PosixFileSystemImplementation final : public FileSystem {
 public:
  PosixFileSystemImplementation() = default;
  // `directory` is an open descriptor of the directory `path`. Files under `path` are reached through that descriptor.
  PosixFileSystemImplementation(int directory, std::string path) : directory_(directory), path_(std::move(path)) {}

  Result<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode, bool direct) override {
    int flags = O_NOFOLLOW | O_NONBLOCK | (direct ? O_DIRECT : 0);
    flags |= mode == OpenMode::kRead ? O_RDONLY : O_RDWR;
    if (mode == OpenMode::kCreateOrReplace) flags |= O_CREAT | O_TRUNC;
    const Location place = Find(path);
    Descriptor descriptor = OpenDescriptor(place.directory, place.name, flags, 0640);
    struct stat info {};
    if (descriptor.number() < 0) {
      if (errno == ELOOP) return Status(Code::kCorrupt, path + ": a journal file must not be a symbolic link");
      const int error = errno;
      // If `path` is a directory or a device, the error should say so. errno does not reliably tell, so check the type.
      const bool found = fstatat(place.directory, place.name.c_str(), &info, AT_SYMLINK_NOFOLLOW) == 0;
      return found && !S_ISREG(info.st_mode) ? NotAFile(path) : FromErrno(error, "open", path);
    }
    if (fstat(descriptor.number(), &info) != 0) return FromErrno(errno, "stat", path);
    if (!S_ISREG(info.st_mode)) return NotAFile(path);
    // A direct write can still be in flight after this process has been killed. To make such a write detectable, take a
    // shared lock on each file that is opened for direct writes. Linux keeps a dead process's lock until the writes in
    // flight have finished. The next process that opens the journal tests for the lock with BeingWritten().
    while (direct && mode != OpenMode::kRead && flock(descriptor.number(), LOCK_SH) != 0) {
      if (errno != EINTR) return FromErrno(errno, "lock", path);
    }
    return std::unique_ptr<File>(std::make_unique<PosixFile>(std::move(descriptor), path));
  }

  Result<std::vector<std::string>> List(const std::string& directory) override {
    const Location place = Find(directory);
    Descriptor descriptor = OpenDescriptor(place.directory, place.name, kDirectoryFlags);
    std::unique_ptr<DIR, void (*)(DIR*)> stream(descriptor.number() < 0 ? nullptr : fdopendir(descriptor.number()),
                                                CloseStream);
    if (stream == nullptr) {
      if (errno == ENOENT || errno == ENOTDIR) {
        return Status(Code::kNotFormatted,
                      directory + ": " + (errno == ENOENT ? "no such directory" : "not a directory"));
      }
      return FromErrno(errno, "list", directory);
    }
    descriptor.Release();
    std::vector<std::string> names;
    errno = 0;
    for (const dirent* entry; (entry = readdir(stream.get())) != nullptr; errno = 0) {
      const std::string name = entry->d_name;
      if (name != "." && name != "..") names.push_back(name);
    }
    if (errno != 0) return FromErrno(errno, "list", directory);
    return names;
  }

  Status MakeDirectory(const std::string& directory) override {
    if (mkdir(directory.c_str(), 0750) == 0 || errno == EEXIST) return Status();
    return FromErrno(errno, "make directory", directory);
  }

  Status SyncDirectory(const std::string& directory) override {
    const Location place = Find(directory);
    const bool held = place.directory >= 0 && place.name == ".";
    const Descriptor descriptor = held ? Descriptor() : OpenDescriptor(place.directory, place.name, kDirectoryFlags);
    const int number = held ? place.directory : descriptor.number();
    if (number < 0) return FromErrno(errno, "open", directory);
    if (fsync(number) != 0) return FromErrno(errno, "fsync", directory);
    return Status();
  }

  Status Rename(const std::string& from, const std::string& to) override {
    const Location before = Find(from);
    const Location after = Find(to);
    if (renameat(before.directory, before.name.c_str(), after.directory, after.name.c_str()) == 0) return Status();
    return FromErrno(errno, "rename to " + to, from);
  }

  Status Remove(const std::string& path) override {
    const Location place = Find(path);
    if (unlinkat(place.directory, place.name.c_str(), 0) == 0) return Status();
    return FromErrno(errno, "remove", path);
  }

  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) override { return LockPosixDirectory(path); }
  FileSystem& Within(DirectoryLock& lock) override { return static_cast<LockedDirectory&>(lock).files(); }

  // Returns true if the shared lock that Open() takes is still held on the file. Returns an error if the file cannot be
  // opened for lack of descriptors or memory, and false if it cannot be opened for any other reason.
  Result<bool> BeingWritten(const std::string& path) override {
    const Location place = Find(path);
    const Descriptor descriptor = OpenDescriptor(place.directory, place.name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
    if (descriptor.number() < 0) {
      Status status = FromErrno(errno, "open", path);
      return status.is_short() ? Result<bool>(status) : false;
    }
    return flock(descriptor.number(), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
  }

  bool IsGone(const File& file) override {
    const Location place = Find(file.path());
    struct stat named {};
    struct stat held {};
    // Only ENOENT shows that the file is gone. After other errors, the file may just be inaccessible.
    if (fstatat(place.directory, place.name.c_str(), &named, AT_SYMLINK_NOFOLLOW) != 0) return errno == ENOENT;
    return fstat(file.descriptor(), &held) == 0 && (held.st_dev != named.st_dev || held.st_ino != named.st_ino);
  }

  Result<Volume> Describe(const std::string& directory) override { return DescribeVolume(directory); }

  Result<std::unique_ptr<WriteQueue>> OpenQueue(WriteMode mode, uint32_t depth) override {
    if (mode == WriteMode::kRing) return RingWriteQueue(depth);
    return BlockingWriteQueue(mode);
  }

  uint64_t RandomNumber() override {
    uint64_t number = 0;
    if (getrandom(&number, sizeof number, 0) != sizeof number) std::abort();  // getrandom() cannot fail for 8 bytes.
    return number;
  }

  uint64_t NowMillis() override {
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    return static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
  }

 private:
  static void CloseStream(DIR* stream) {
    closedir(stream);
    DescriptorReserve::Instance().Refill();
  }

  // The first two arguments of openat(2) and similar calls.
  struct Location {
    int directory;
    std::string name;
  };
  // Returns a location relative to `directory_` if `path` lies in that directory. Otherwise returns `path` unchanged.
  Location Find(const std::string& path) const {
    if (directory_ == AT_FDCWD || !path.starts_with(path_)) return {AT_FDCWD, path};
    if (path.size() == path_.size()) return {directory_, "."};
    if (path[path_.size()] != '/') return {AT_FDCWD, path};
    return {directory_, path.substr(path_.size() + 1)};
  }

  static constexpr int kDirectoryFlags = O_RDONLY | O_DIRECTORY;

  const int directory_ = AT_FDCWD;
  const std::string path_;

  static Status NotAFile(const std::string& path) {
    return Status(Code::kCorrupt, path + ": not a regular file, so it cannot be a file of the journal");
  }
};

}  // namespace

std::unique_ptr<FileSystem> PosixFileSystemWithin(int directory, const std::string& path) {
  return std::make_unique<PosixFileSystemImplementation>(directory, path);
}

FileSystem& PosixFileSystem() {
  static PosixFileSystemImplementation instance;
  return instance;
}

}  // namespace scriptorium
