// A simulated disk in memory that fails on purpose, for tests. The disk numbers its operations, and a test chooses
// which operation fails, and how. By repeating a scenario for each number, a test covers a failure at every step.
//
// The disk tracks synced and unsynced data separately, so that a simulated crash can lose any sector or file name that
// was not synced. It is stricter than many real disks, to find more bugs: a new file name is durable only after an
// fsync of its directory, and direct reads and writes must be aligned.
//
// The other files of this folder copy a disk's content (disk_image.h), and record its operations (file_trace.h).
#ifndef SCRIPTORIUM_FILE_FAULT_H_
#define SCRIPTORIUM_FILE_FAULT_H_

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <vector>

#include "format/block.h"
#include "io/file.h"
#include "testing/disk_image.h"

namespace scriptorium {

enum class Fault {
  kNone,
  kError,        // The operation fails with EIO. A write stores nothing, and an fsync makes nothing durable.
  kNoSpace,      // Simulates a full disk: writes and fsyncs fail with ENOSPC, but a failed fsync may store some data.
  kShort,        // Simulates a short read or write: only about half of the bytes are transferred, in whole 4 KiB pages.
  kCrash,        // The power fails during the operation; some sectors may survive. All later operations fail.
  kCrashBefore,  // The power fails before the operation has any effect.
  kCrashAfter,   // The power fails after the operation, but before the caller gets the result.
  // With each of the faults below, a read or write goes wrong, but the disk reports success.
  kLost,         // The disk reports success for a write but stores nothing.
  kMisdirected,  // A write goes to a wrong place in the file, or a read returns data from a wrong place.
  kStale,        // Simulates outdated data: one read returns what the disk held before the last write.
  kBitRot,       // Simulates bit rot: one stored bit of the data that is read or written flips and stays wrong.
};

// How much of the unsynced data survives a simulated crash.
enum class Survival { kNothing, kEverything, kRandom };

class FaultFileSystem final : public FileSystem {
 public:
  explicit FaultFileSystem(uint64_t seed, uint32_t alignment = 4096) : random_(seed), alignment_(alignment) {}

  Result<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode, bool direct) override;
  Result<std::vector<std::string>> List(const std::string& directory) override;
  Status MakeDirectory(const std::string& directory) override;
  Status SyncDirectory(const std::string& directory) override;
  Status Rename(const std::string& from, const std::string& to) override;
  Status Remove(const std::string& path) override;
  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) override;
  Result<Volume> Describe(const std::string& directory) override;
  // Opens a queue of simulated writes. The writes complete in random order. A write is durable once it has completed.
  Result<std::unique_ptr<WriteQueue>> OpenQueue(WriteMode mode, uint32_t depth) override;
  // Makes OpenQueue() return queues from `make`, for tests that decide when each write completes.
  void UseQueues(std::function<std::unique_ptr<WriteQueue>()> make) { make_queue_ = std::move(make); }
  // Makes a range of a simulated file durable, as the completion of a queued write does. Counts as one operation.
  static Status MakeDurable(File& file, uint64_t offset, size_t bytes);
  uint64_t RandomNumber() override;
  uint64_t NowMillis() override { return now_millis_; }
  void SetNow(uint64_t millis) { now_millis_ = millis; }

  // Makes disk operation number `operation` fail with `fault`. Operations are counted from 1; 0 means no failure.
  void Plan(uint64_t operation, Fault fault);
  // Simulates a full disk. No new file can reserve disk space, but writes to reserved space still succeed.
  void SetFull(bool full);
  // Makes disk operations `from` to `to` - 1 fail for lack of space, as on a full copy-on-write file system.
  void FillBetween(uint64_t from, uint64_t to);
  // Returns the number of disk operations so far.
  uint64_t operations() const;
  // Describes disk operation number `operation` by its action and its file's name. Names that begin with "segment-" or
  // "spare-" (a free segment) are cut to that prefix. For example, every write to a segment gives "write segment-".
  std::string SiteOf(uint64_t operation) const;
  bool crashed() const;

  // Returns a new disk with the data that would survive a power cut now. `seed` seeds the choices of Survival::kRandom.
  std::unique_ptr<FaultFileSystem> AfterCrash(Survival survival, uint64_t seed) const;
  std::unique_ptr<FaultFileSystem> AfterRestart() const { return AfterCrash(Survival::kEverything, 0); }
  // Returns the current content of all files, including data that is not durable yet.
  DiskImage Image() const;
  static std::unique_ptr<FaultFileSystem> FromImage(const DiskImage& image, uint64_t seed);

  // These methods let a test examine or tamper with files. They do not count as operations, and changes are durable.
  std::vector<uint8_t> Content(const std::string& path) const;
  void SetContent(const std::string& path, std::vector<uint8_t> bytes);
  void Erase(const std::string& path);
  std::vector<std::string> Paths() const;

 private:
  friend class FaultFile;
  friend class FaultQueue;
  friend class FaultLock;
  using Sector = std::array<uint8_t, kSectorBytes>;

  // One file, independent of its name, like an inode.
  struct Node {
    PagedBytes durable;
    uint64_t size = 0;                    // File length in bytes, including data that is not durable yet.
    std::map<uint64_t, Sector> unsynced;  // Sector number → written data that is not durable yet.
    PagedBytes previous;                  // Content of each sector before the last write to this sector.
  };
  using NodePointer = std::shared_ptr<Node>;
  using Names = std::map<std::string, NodePointer>;
  struct NameChange {
    std::string path;
    NodePointer node;          // The file that `path` names after this change; null if the file was removed.
    std::string renamed_from;  // The old path if this change renames a file; otherwise empty.
  };

  // Counts a new disk operation and returns the fault to simulate for this operation, if any.
  Fault Next(const char* operation, const std::string& path);
  // Returns true if the fault prevents an operation from having any effect. Do not use this for writes, because an
  // interrupted write may still reach the disk in part.
  static bool Prevents(Fault fault) {
    return fault == Fault::kError || fault == Fault::kCrash || fault == Fault::kCrashBefore;
  }
  static Status Failed(Fault fault, const std::string& operation, const std::string& path);
  // Returns the result of an operation that has taken effect: OK, or an error if the fault is kCrashAfter.
  static Status Done(Fault fault, const std::string& operation, const std::string& path) {
    return fault == Fault::kCrashAfter ? Failed(fault, operation, path) : Status();
  }
  std::unique_ptr<File> NewFile(NodePointer node, const std::string& path, bool direct);
  static void Apply(Names& names, const NameChange& change);
  void Change(NameChange change);
  static void Read(const Node& node, uint8_t* to, size_t bytes, uint64_t offset);
  static void Write(Node& node, const uint8_t* from, size_t bytes, uint64_t offset);
  static void FlipBit(Node& node, uint64_t bit);
  // Simulates an fsync on a full disk. A random part of the unsynced sectors becomes durable, and the rest is lost.
  void MakeSomeDurable(Node& node, uint64_t offset, size_t bytes);
  static void MakeDurable(Node& node);
  static void MakeDurable(Node& node, uint64_t offset, size_t bytes);

  mutable std::mutex mutex_;
  uint64_t random_;
  uint32_t alignment_;
  uint64_t operations_ = 0;
  uint64_t planned_operation_ = 0;
  Fault planned_fault_ = Fault::kNone;
  uint64_t full_from_ = 0;
  uint64_t full_to_ = 0;
  bool crashed_ = false;
  bool full_ = false;
  uint64_t now_millis_ = 1'700'000'000'000;
  std::vector<std::pair<const char*, std::string>> sites_;  // Action and path of each disk operation so far.
  Names names_;                                             // All current file names, even if they are not durable yet.
  Names durable_names_;
  std::vector<NameChange> changes_;    // File creations, renames and removals not yet synced to disk, oldest first.
  std::set<std::string> directories_;  // All directories. They survive every simulated crash.
  std::set<std::string> locked_;
  std::function<std::unique_ptr<WriteQueue>()> make_queue_;
};

// Advances `state` and returns the next pseudo-random number (SplitMix64).
uint64_t NextRandom(uint64_t* state);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FILE_FAULT_H_
