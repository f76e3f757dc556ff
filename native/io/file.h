// The journal's interface to the operating system: files, locks, random numbers and the wall clock. The journal uses
// only the abstract classes File and FileSystem, so that tests can substitute a simulated disk that fails on purpose
// (testing/file_fault.h). The rest of this folder implements the interface for Linux:
//   file_posix.cc   files and directories, helped by descriptor.h and in_place.h
//   lock_posix.cc   the lock that keeps two journals out of one directory
//   volume.cc       what kind of disk a directory is on, helped by mount.h
//   write_queue.h   durable writes, through io_uring or through blocking calls
//
// A failed fsync is never retried, because the kernel may have dropped the data and would report success the second
// time. With O_DIRECT, offsets, lengths and memory must be aligned to `Volume::alignment`.
#ifndef SCRIPTORIUM_FILE_H_
#define SCRIPTORIUM_FILE_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "io/write_queue.h"

namespace scriptorium {

// A range of a file that was never written. It reads as zeros, and may have reserved disk space.
struct Hole {
  uint64_t begin = 0;
  uint64_t end = 0;
};

class File {
 public:
  virtual ~File() = default;
  // Returns the number of bytes read, which is smaller than `bytes` only at the end of the file.
  virtual Result<size_t> ReadAt(uint8_t* to, size_t bytes, uint64_t offset) = 0;
  // Returns the number of bytes written, which can be smaller than `bytes`.
  virtual Result<size_t> WriteAt(const uint8_t* from, size_t bytes, uint64_t offset) = 0;
  // DataSync() is like fdatasync(2), and Sync() is like fsync(2).
  virtual Status DataSync() = 0;
  virtual Status Sync() = 0;
  // Reserves disk space for a new file, so that later writes can overwrite this space in place (in_place.h).
  virtual Status Allocate(uint64_t bytes) = 0;
  // Prepares an existing file so that overwriting it needs no new disk space. The argument is the file's length. If
  // this call fails, the caller must create a new file instead.
  virtual Status Reuse(uint64_t) { return Status(); }
  // Returns the first hole at or after the given offset. The result is an empty range if there is no hole, or if the
  // file system does not report holes.
  virtual Hole NextHole(uint64_t) { return {}; }
  virtual Result<uint64_t> Size() = 0;
  virtual const std::string& path() const = 0;
  // The file descriptor of the kernel, or -1 for a file on a simulated disk.
  virtual int descriptor() const { return -1; }
};

enum class OpenMode {
  kRead,             // Open for reading. The file must exist.
  kReadWrite,        // Open for reading and writing. The file must exist.
  kCreateOrReplace,  // Open for reading and writing. Create a missing file, and empty an existing file.
};

// The properties of the file system and disk on which a directory lies.
struct Volume {
  std::string file_system;    // Type of the file system: "ext4", "xfs", "tmpfs", …
  bool direct = false;        // Whether files on this volume can be opened with O_DIRECT.
  uint32_t alignment = 4096;  // Offsets, lengths and memory for O_DIRECT must be multiples of this number of bytes.
  uint32_t read_alignment = 4096;  // The same for reads, which may use a disk's smaller logical sectors.
  bool syncs_writes = false;       // True if a write with the flag RWF_DSYNC is durable as soon as the write returns.
  bool forgets = false;            // True if a power cut may erase even synced files, as on tmpfs.
  std::string durability_warning;  // Reason why acknowledged data may be lost on this volume; empty if there is none.
};

// Holds the exclusive lock on a journal directory until it is destroyed.
class DirectoryLock {
 public:
  virtual ~DirectoryLock() = default;
  // Checks that the locked directory is still at its path. Returns an error if the directory was moved, removed or
  // replaced, or if another process has taken the lock (S56).
  virtual Status CheckPlace() { return Status(); }
};

class FileSystem {
 public:
  virtual ~FileSystem() = default;
  // Opens a regular file, with O_DIRECT if `direct` is set. Refuses a directory, a symbolic link or any other type.
  virtual Result<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode, bool direct) = 0;
  // Lists the names in a directory, in any order. Omits "." and "..".
  virtual Result<std::vector<std::string>> List(const std::string& directory) = 0;
  // Creates one directory. Succeeds if the directory already exists.
  virtual Status MakeDirectory(const std::string& directory) = 0;
  virtual Status SyncDirectory(const std::string& directory) = 0;
  virtual Status Rename(const std::string& from, const std::string& to) = 0;
  virtual Status Remove(const std::string& path) = 0;
  // Locks the file at `path` and its directory. If another process has the lock, returns LOCKED and names the process.
  virtual Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) = 0;
  // Returns a FileSystem in which paths inside the locked directory keep referring to that directory, even if the
  // directory is moved or replaced. The result is valid for as long as the lock is held.
  virtual FileSystem& Within(DirectoryLock&) { return *this; }
  // Returns true if a process may still write to the file. Even a dead process can have writes in flight
  // (recovery/late_writes.h).
  virtual Result<bool> BeingWritten(const std::string&) { return false; }
  // Returns true if the path of the open file no longer leads to that file: the file was deleted, moved or replaced.
  // Needs no file descriptor.
  virtual bool IsGone(const File&) { return false; }
  virtual Result<Volume> Describe(const std::string& directory) = 0;
  // Opens a queue for up to `depth` writes at a time. Returns an error if the system does not support the write mode.
  virtual Result<std::unique_ptr<WriteQueue>> OpenQueue(WriteMode mode, uint32_t depth) = 0;
  virtual uint64_t RandomNumber() = 0;
  virtual uint64_t NowMillis() = 0;
};

// Implements FileSystem::Describe for Linux. `directory` must contain the file LOCK, which is used to probe the volume.
Result<Volume> DescribeVolume(const std::string& directory);
// Returns a queue whose Submit() blocks until the write is durable. `mode` must be kDataSync or kSync.
std::unique_ptr<WriteQueue> BlockingWriteQueue(WriteMode mode);
// Returns a queue that uses io_uring, or an error if the kernel refuses to set one up.
Result<std::unique_ptr<WriteQueue>> RingWriteQueue(uint32_t depth);

// Returns the real file system.
FileSystem& PosixFileSystem();

// Writes all bytes, with several calls if needed. Fails if a partial write is not a multiple of `alignment`, because
// direct I/O cannot continue from an unaligned offset (S29). Pass 1 for a file without direct I/O.
Status WriteFully(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment);
// Like WriteFully(), but with the flag RWF_DSYNC. A failed call is never retried, not even after EINTR, because the
// call includes a sync, and after a failed sync the content of the disk is unknown (R30).
Status WriteDurably(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment);
// Returns the error for a write that stored only `written` of `wanted` bytes.
Status ShortWrite(const File& file, uint64_t offset, size_t written, size_t wanted);
// Reads exactly `bytes` bytes. Returns an error if the file ends earlier.
Status ReadFully(File& file, uint8_t* to, size_t bytes, uint64_t offset);
// True if the file system reports the whole range from `begin` to `end` as one hole.
bool IsOneHole(File& file, uint64_t begin, uint64_t end);
// Converts an errno value to a Status whose message names the operation and the path.
Status FromErrno(int error, const std::string& operation, const std::string& path);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FILE_H_
