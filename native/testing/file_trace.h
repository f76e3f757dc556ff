// A file system for crash tests. It passes all calls to another file system, and records each change and each sync in
// a trace. From the trace, tests build every disk state that a crash could leave (native/test/support/crash_images.h).
// Calls that fail are not recorded, except for writes through a WriteQueue. Such a write is recorded on submission,
// before its result is known. Not thread-safe.
#ifndef SCRIPTORIUM_FILE_TRACE_H_
#define SCRIPTORIUM_FILE_TRACE_H_

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "io/file.h"

namespace scriptorium {

struct TracedOperation {
  enum class Kind {
    kCreate,         // A new, empty file with number `file` is created at `path`.
    kWrite,          // `bytes` are written at `offset` of `file`. This can make the file longer.
    kAllocate,       // The length of `file` becomes at least `offset` bytes.
    kSync,           // All earlier changes to the content of `file` become durable.
    kWriteDurable,   // The write at position `write` in Trace::operations becomes durable.
    kRename,         // The file at `path` is renamed to `to`.
    kRemove,         // The file at `path` is removed.
    kSyncDirectory,  // All earlier name changes in the directory `path` become durable.
  };
  Kind kind;
  size_t file = 0;
  uint64_t offset = 0;
  std::vector<uint8_t> bytes = {};
  size_t write = 0;
  std::string path = {};
  std::string to = {};
};

struct Trace {
  std::vector<TracedOperation> operations;
  // Operations refer to a file by number, because its path can change. The number is a position in this list. Each
  // element is the path that the file had when the trace began, or is empty if the file was created later.
  std::vector<std::string> files;
};

class TraceFileSystem final : public FileSystem {
 public:
  explicit TraceFileSystem(FileSystem& inner) : inner_(inner) {}

  Result<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode, bool direct) override;
  Result<std::vector<std::string>> List(const std::string& directory) override { return inner_.List(directory); }
  // New directories are not recorded. The crash tests assume that a directory survives every crash.
  Status MakeDirectory(const std::string& directory) override { return inner_.MakeDirectory(directory); }
  Status SyncDirectory(const std::string& directory) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Remove(const std::string& path) override;
  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) override;
  Result<Volume> Describe(const std::string& directory) override { return inner_.Describe(directory); }
  Result<std::unique_ptr<WriteQueue>> OpenQueue(WriteMode mode, uint32_t depth) override;
  uint64_t RandomNumber() override { return inner_.RandomNumber(); }
  uint64_t NowMillis() override { return inner_.NowMillis(); }

  const Trace& trace() const { return trace_; }

 private:
  friend class TraceFile;
  friend class TraceQueue;

  // Returns the number of the file at `path`. An unknown path is added as a file that existed before the trace began.
  size_t FileAt(const std::string& path);
  // Appends an operation to the trace, and returns its position there.
  size_t Record(TracedOperation operation);

  FileSystem& inner_;
  Trace trace_;
  std::map<std::string, size_t> names_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FILE_TRACE_H_
