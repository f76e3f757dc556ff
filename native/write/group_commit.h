// Group commit: writes many records with one disk write, and acknowledges the records strictly in order.
//
// This is the main file of native/write, the journal's write path. Journal (journal/journal.h) passes each record to
// GroupCommit, which uses the other files of this folder:
//   block_stream.h   lays out records in blocks, and blocks in segment files
//   segment_store.h  creates, reuses and deletes segment files in the background
//   space.h          remembers that the disk is full, and when to retry
//   zero_filler.h    writes zeros ahead of the log, which makes small writes faster
//   block_window.h   keeps the newest blocks in memory for reads
//   batching.h       can delay a block to collect more records
//   write_mode.h     chooses the system call that makes a block durable
//
// Normal operation. Records are added to the open block, which is the block being filled in memory (block_stream.h).
// The open block is submitted to the disk when the disk can take another block, unless the batching policy requests a
// delay. When a block and all earlier blocks are durable, the JournalListener is told the block's last record.
//
// Numbering. Each record has a "write sequence number". Blocks are counted separately: in this file, "sequence number"
// without "write" means the number of a block.
//
// Threads (see DrivenBy). With `kThread`, a background thread submits blocks and waits for the disk. With `kCaller`,
// the journal's user does this work by calling Drive(): after appending, and whenever event_descriptor() signals a
// completed write. The background thread then only handles timers. `kCaller` saves two thread switches per block,
// which together take about half as long as writing the block.
//
// Order. Blocks can complete in any order, but the first block of a segment is submitted only when all earlier blocks
// are durable. Recovery relies on this.
//
// Seals. Recovery must distinguish a block that was damaged after it was acknowledged from a block whose write was
// interrupted by a crash. Only the header of a later block can show that a block was durable. So if no record arrives
// for 5 ms, a block with one empty record, the seal, is written. Closing the journal also writes a seal.
//
// Failures. After the first failed write or fsync, the content of the disk is unknown. So nothing more is written or
// acknowledged (R30). Close() always waits for writes in flight, because the kernel still reads their memory.
//
// Full disk. Records are accepted only if disk space is reserved for them (segment_store.h). Two things can still fail:
//   - Creating the next segment, for example for lack of file descriptors. Accepted records then wait for the segment.
//     They are discarded only if the journal is closed before the segment exists.
//   - Writing to an existing segment, because a copy-on-write file system needs new space for every write. After such a
//     failure, each sector of the blocks in flight has either its old or its new content. So it is safe to write all
//     these blocks again, with the same bytes to the same places. Until that succeeds, no record is acknowledged. New
//     records are refused, except for batches that AdmitAll() has already promised to accept.
#ifndef SCRIPTORIUM_GROUP_COMMIT_H_
#define SCRIPTORIUM_GROUP_COMMIT_H_

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/stats.h"
#include "base/thread.h"
#include "io/write_queue.h"
#include "write/batching.h"
#include "write/block_stream.h"
#include "write/block_window.h"
#include "write/segment_store.h"
#include "write/space.h"
#include "write/zero_filler.h"

namespace scriptorium {

struct DamagedRange;

// Receives the events of a journal, on any thread. The methods must not block and must not call the journal.
class JournalListener {
 public:
  virtual ~JournalListener() = default;
  // All records up to number `write_sequence` are durable.
  virtual void OnDurable(uint64_t write_sequence) = 0;
  // The journal has failed, so no more records will become durable. Called at most once.
  virtual void OnFailure(const Status& status) = 0;
  // The journal has blocks to write, so the user of the journal must call Drive().
  virtual void OnDriveable() {}
  // A damaged batch was found on disk. Called once for each damaged batch.
  virtual void OnDamage(const DamagedRange&) {}
  // The disk has become full, or has free space again.
  virtual void OnSpace() {}
  // The disk is full, so appended records cannot become durable until it has free space.
  virtual void OnBlockedOnSpace() {}
};

// Says which thread submits blocks and handles completed writes.
enum class DrivenBy : uint8_t {
  kThread,  // A background thread of the journal.
  kCaller,  // The journal's user, by calling Drive(). A background thread handles only timers.
  kNobody,  // Like kCaller, but without any background thread. For formatting and for deterministic tests.
};

class GroupCommit {
 public:
  struct Options {
    size_t max_block_bytes;
    size_t max_pending_bytes;  // While more bytes than this are not yet durable, appending a batch returns OVERLOADED.
    DrivenBy driven_by;
    uint32_t depth;  // Maximum number of blocks in flight. Must be 1 with `kThread`, which waits for each write.
    std::shared_ptr<const BatchingPolicy> batching;
    size_t window_bytes;  // Maximum memory for recent blocks that are kept for reads, in bytes.
  };
  // The state that recovery found, from which writing continues.
  struct Start {
    BlockStream::Start stream;
    uint32_t previous_crc;        // Header checksum of the last block.
    bool sealed;                  // True if no seal is needed: the last block is a seal, or there is no block.
    uint64_t last_data_sequence;  // Sequence number of the last block that is not just a seal.
  };
  using Appended = BlockStream::Appended;

  GroupCommit(const Options& options, const Start& start, SegmentStore& segments, std::unique_ptr<WriteQueue> queue,
              BaseSource base, JournalListener& listener, Counters& counters);
  ~GroupCommit();
  // Starts the background thread, if the options ask for one. Must be called before the first append.
  Status StartThread();

  // Copies a record into the open block. Returns its write sequence number and its position on disk.
  Result<Appended> Append(RecordType type, uint64_t sublog, std::span<const uint8_t> payload);
  // Appends all records to one block, so that a crash leaves all or none. The result describes the last record.
  Result<Appended> AppendTogether(std::span<const NewRecord> records) {
    return Append(records, Footprint(records), false);
  }
  // Checks that `batches` batches with `record_bytes` bytes in total can be appended. Success is a promise: until the
  // next AdmitAll() call, Append() refuses none of these batches for lack of space or memory.
  Status AdmitAll(size_t batches, size_t record_bytes);
  // These two methods let a caller use AdmitAll() for its own batches, and then put an earlier promise back in force.
  size_t promised_bytes() const {
    const std::lock_guard lock(mutex_);
    return promised_bytes_;
  }
  void RestorePromise(size_t promised_bytes) {
    const std::lock_guard lock(mutex_);
    promised_bytes_ = promised_bytes;
  }
  // Returns OK if there is room for some small records, such as votes and truncations.
  Status AdmitSmall();
  bool NearEnd() const;
  uint64_t SpaceForMoves() {
    const std::lock_guard lock(mutex_);
    return stream_.SpaceForMoves();
  }
  uint64_t SegmentAfter(uint64_t bytes) const {
    const std::lock_guard lock(mutex_);
    return stream_.SegmentAfter(bytes);
  }
  size_t base_bytes() const {
    const std::lock_guard lock(mutex_);
    return stream_.base_bytes();
  }
  // Appends the base records, which hold the state of all sublogs, if the current segment is still empty. Their first
  // block also proves to recovery that all earlier blocks are durable (see "Order" above).
  void BeginSegment();
  // Submits waiting blocks and handles completed writes. Returns false if there was nothing to do. With kThread, only
  // the background thread may call this.
  //   `wait`     If no write can be started, Drive() waits until a write in flight completes.
  //   `is_idle`  The caller has no other work. If Drive() starts the write of a small block, it may then wait up to
  //              kShortWaitMicros for that write to complete.
  bool Drive(bool wait, bool is_idle = false);
  // Fails the journal for a reason other than a failed write, for example because one of its files was deleted.
  void GiveUp(const Status& cause);
  // Writes all waiting records and ends the background thread. Returns the error if the journal has failed. Idempotent.
  Status Close();

  // Returns the position up to which all blocks are durable.
  Position durable_end() const { return Position::Decode(durable_end_.load(std::memory_order_acquire)); }
  // Returns the sequence number of the last durable block that is not just a seal.
  uint64_t last_data_sequence() const { return last_data_sequence_; }
  // Sequence number of the newest durable block that begins a segment. 0 if no such block was written since the journal
  // was opened.
  uint64_t begun_sequence() const { return begun_sequence_; }
  Status failure() const;
  // Returns NO_SPACE while writes to an existing segment fail because the disk is full. Otherwise returns OK.
  Status free_space() const;
  // Like free_space(), but also returns an error while records wait for a segment that cannot be created or opened.
  Status blocked_on_space() const;
  int event_descriptor() const { return queue_->event_descriptor(); }
  ZeroFiller& zeros() { return zeros_; }
  const BlockWindow& window() const { return window_; }

 private:
  struct InFlight {
    BlockStream::Block block;
    BlockHeader header;
    bool only_seal;  // True if the block holds only a seal, so the listener need not be called for it.
    bool done;       // True once the write has completed, with or without success.
    std::chrono::steady_clock::time_point submitted;
  };

  Result<Appended> Append(std::span<const NewRecord> records, const Footprint& wanted, bool may_be_promised);
  Status Admit(const Footprint& wanted, bool promised);
  Status AdmitAny(bool promised) const;
  Status AdmitPending(size_t record_bytes) const;
  void AppendSeal();
  void RunWriter();
  void RunTimer();
  bool IdleFor(std::unique_lock<std::mutex>& lock);

  bool SubmitWaiting();
  bool TakeNext(InFlight* next);
  bool EnterSegment(uint32_t segment);
  void Submit(InFlight next);
  void Write(const InFlight& block);
  bool BlockedOnSpace() const;
  bool WriteAgain();
  bool SettleSpace();
  bool Collect(bool wait);
  // Waits until no write is in progress. The caller must hold disk_mutex_.
  void AwaitWrites() {
    const auto under_way = [](const InFlight& block) { return !block.done; };
    while (std::any_of(in_flight_.begin(), in_flight_.end(), under_way) && Collect(true)) continue;
  }
  void FailIfGone();
  void Publish();
  void FinishSegment(const BlockHeader& last);
  void Count(const InFlight& block);
  void Fail(const Status& status);
  void OnPrepared();

  static constexpr std::chrono::milliseconds kSealAfter{5};
  static constexpr uint32_t kShortWaitMicros = 1000;
  static constexpr uint32_t kSmallBlockBytes = 32 << 10;

  const Options options_;
  SegmentStore& segments_;
  JournalListener& listener_;
  Counters& counters_;

  // Fields for appending records, protected by mutex_.
  mutable std::mutex mutex_;
  std::condition_variable work_;
  BlockStream stream_;
  size_t pending_bytes_ = 0;        // Size of the records that are appended but not durable yet.
  size_t promised_bytes_ = 0;       // Bytes that AdmitAll() promised to accept, minus the bytes appended since.
  bool waits_for_segment_ = false;  // True while the next block waits for its segment file.
  bool thread_waits_ = false;       // True while the background thread sleeps on `work_`.
  Space space_;                     // Tracks whether the disk is too full for blocks, and when to retry them.
  bool writing_again_ = false;      // True while one retry of the blocks that found the disk full is under way.
  std::atomic<bool> closing_{false};
  bool sealed_;                 // True if no record was appended since the last seal.
  uint64_t seal_sequence_ = 0;  // Sequence number of the block that holds the last seal.
  // A release record allows old segments to be freed, but only once the record is durable. These are the release
  // records that are not durable yet, as pairs of write sequence number and lowest segment that must be kept.
  std::deque<std::pair<uint64_t, uint64_t>> releases_;
  // Write sequence number of the last batch that compaction has copied out of an old segment; 0 once it is durable.
  uint64_t last_move_ = 0;
  Status failure_;
  // When the batching policy began to delay the open block, and when that delay ends. `lingering_since_` is empty if
  // the block is not being delayed.
  std::optional<std::chrono::steady_clock::time_point> lingering_since_;
  std::chrono::steady_clock::time_point linger_until_;

  // Fields for writing blocks, protected by disk_mutex_. Always lock disk_mutex_ before mutex_.
  std::mutex disk_mutex_;
  std::deque<InFlight> in_flight_;  // Blocks in flight, oldest first. Must outlive `queue_`, which reads the blocks.
  std::unique_ptr<WriteQueue> queue_;
  std::vector<Completion> completions_;
  SegmentStore::Writable segment_;
  // Checksums of the sectors written to the current segment, which are needed when its file is reused (sector_sums.h).
  // Null if the segment was begun before the journal was opened.
  std::unique_ptr<SectorSums> sums_;
  uint64_t durable_sequence_;      // All blocks up to this sequence number are durable.
  uint32_t previous_crc_;          // Header checksum of the last submitted block.
  uint32_t segment_previous_crc_;  // Header checksum of the last block in the previous segment.
  std::atomic<uint64_t> last_data_sequence_;
  std::atomic<uint64_t> begun_sequence_{0};
  bool failed_ = false;
  bool may_sleep_ = false;  // True if Drive() may wait briefly for the next write to complete (see its `is_idle`).
  bool is_short_ = false;   // True after a write found the disk full, until all blocks in flight have been rewritten.
  Status shortage_;         // The NO_SPACE error of the current attempt to write the blocks in flight; OK if none.
  std::atomic<size_t> in_flight_count_{0};

  ZeroFiller zeros_;
  BlockWindow window_;
  std::atomic<uint64_t> durable_end_;
  Thread thread_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_GROUP_COMMIT_H_
