// A journal stores logs durably in one directory. It holds several independent logs, called sublogs, in one append-only
// stream of records. Records are grouped into blocks, one for each disk write, and blocks fill segment files. This
// header is the interface of the storage engine, which does not depend on Node.js. Any thread may call any method,
// unless the method's comment says otherwise.
//
// Methods that append do not wait for the disk. They return a write sequence number, which grows with each record. A
// record is durable once the journal has reported that number, or a higher one, to its JournalListener. Reads return
// only durable bytes with a valid checksum.
//
// Journal combines three parts: recovery (recovery/recovery.h) reads the directory in Open(), the index
// (index/log_index.h) knows where each batch is, and group commit (write/group_commit.h) writes the blocks.
//
// The files in this folder:
//   journal.cc          opens, appends and closes
//   journal_create.cc   formats a new directory
//   journal_apply.cc    makes several changes atomically
//   journal_read.cc     reads the batches that read_plan.h has chosen; read_queue.h does so on other threads
//   disk_order.h        chooses the batches of all sublogs in their order on the disk
//   journal_release.cc  frees old segments
//   journal_compact.cc  moves the last needed batches out of old segments
//   journal_reserve.cc  holds disk space for compaction and snapshots
//   scrubber.h          looks for damage in the background
//   journal_view.h      reads, follows and copies a directory that another process is writing
#ifndef SCRIPTORIUM_JOURNAL_H_
#define SCRIPTORIUM_JOURNAL_H_

#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/stats.h"
#include "format/identity.h"
#include "index/log_index.h"
#include "io/file.h"
#include "journal/read_plan.h"
#include "journal/scrubber.h"
#include "recovery/recovery.h"
#include "write/group_commit.h"
#include "write/segment_store.h"
#include "write/write_mode.h"

namespace scriptorium {

struct FormatOptions {
  std::string directory;
  Identity identity;  // Format() sets created_millis to the present time.
  uint64_t segment_bytes = kDefaultSegmentBytes;
  uint64_t first_segment_bytes = 0;  // A smaller size for the first segment, or 0.
  bool defers_zeros = false;         // Leaves most zeros of the first segment to PrepareWhileIdle(), to finish sooner.
  bool allow_buffered = false;       // Accepts a file system without direct I/O, or a volatile one such as tmpfs.
  std::vector<std::vector<uint8_t>> genesis;  // Batches that the new journal contains from the start.
  uint64_t hard_state_sublog = 0;             // The sublog to which `hard_state` belongs.
  std::optional<HardState> hard_state;        // Term and vote that the new journal contains from the start.
};

// The sublogs from this number on hold the snapshots of a DurableLog (src/storage/log-snapshots.ts).
inline constexpr uint64_t kFirstSnapshotSublog = uint64_t{1} << 52;

struct OpenOptions {
  std::string directory;
  ExpectedIdentity expected;
  bool is_extended = false;    // Upgrades the directory to kExtendedFormatVersion, which Apply() needs.
  uint64_t segment_bytes = 0;  // Size of new segments; 0 keeps the size of the newest segment.
  size_t max_block_bytes = 1 << 20;
  size_t max_pending_bytes = 64 << 20;  // Batches are refused with OVERLOADED while this many bytes wait for the disk.
  bool allow_buffered = false;          // Accepts a file system without direct I/O, or a volatile one such as tmpfs.
  std::optional<WriteMode> write_mode;  // If empty, the journal uses the best write mode that works.
  // Maximum number of concurrent block writes. The journal uses 1 instead if `driven_by` is kThread, or if the write
  // mode is not io_uring.
  uint32_t blocks_in_flight = 4;
  std::shared_ptr<const BatchingPolicy> batching = std::make_shared<ImmediateBatching>();
  size_t window_bytes = 8 << 20;        // Maximum size in bytes of the recent blocks that stay in memory for reads.
  uint32_t max_free_segments = 6;       // Maximum number of unneeded segment files to keep for reuse.
  uint64_t scrub_bytes_per_second = 0;  // Read rate of the background scrubber, which looks for damage; 0 disables it.
  // Which thread submits block writes (write/group_commit.h). With kCaller, the journal's user waits on
  // event_descriptor() and calls Drive(). If the write mode has no such descriptor, kCaller falls back to kThread.
  DrivenBy driven_by = DrivenBy::kThread;
  // Makes FinishAndAppend() and Apply() leave disk space for compaction and snapshots (journal_reserve.cc).
  bool keeps_reserve = false;
  // Makes Admit() and AppendAll() leave disk space for compaction once the journal has more than one sublog
  // (journal_reserve.cc).
  bool reserves_when_shared = false;
  // If set, Admit() and AppendAll() leave the search for disk space to the background thread, and
  // return OVERLOADED if that takes longer than this. Otherwise they search themselves, however long the disk takes.
  std::optional<std::chrono::milliseconds> max_space_wait;
};

// What Journal::Apply() does to one sublog. At most one of `batch`, `truncate_from` and `truncate_through` may be set.
// `value` may be set alone or together with one of them.
struct Change {
  uint64_t sublog = 0;
  // One or more batches to append, back to back. Apply() writes the checksums into this memory.
  std::span<uint8_t> batch = {};
  // Removes the entries from this index on. The index may lie inside a batch.
  std::optional<uint64_t> truncate_from = {};
  // Removes the entries up to and including this entry.
  std::optional<IndexTerm> truncate_through = {};
  // Replaces the sublog's value: up to 1 KiB that are stored beside the log.
  std::optional<std::span<const uint8_t>> value = {};
};

// A result of Journal::FindBulk().
struct FoundBulk {
  BatchEntry entry;
  uint64_t last_index;
  BodyPlace body;  // Does not exist for a piece of an out-of-line value, or for a damaged batch.
};

// A journal's statistics at one moment. The counters (base/stats.h) start at 0 when the journal is opened.
struct JournalStats {
  uint64_t blocks;
  uint64_t block_bytes;
  uint64_t records;
  uint64_t syncs;
  uint64_t last_durable_micros;
  uint64_t segments;
  uint64_t segment_bytes;
  uint32_t alignment;
  bool direct_io;
  std::string file_system;
  std::string durability_warning;
  WriteMode write_mode;
  uint32_t blocks_in_flight;
  uint64_t free_segments;
  bool no_space;  // True while a lack of disk space, descriptors or memory prevents disk writes.
  Code shortage;  // Why disk writes fail: NO_SPACE (full disk), RESOURCE_EXHAUSTED (no descriptors or memory), or OK.
  uint64_t damaged;
  uint64_t repaired;
  uint64_t scrubbed_bytes;
  uint64_t scrub_passes;
};

class Journal {
 public:
  // Creates a durable journal in an empty or absent directory. If a crash interrupts Format, call it again.
  static Status Format(FileSystem& files, const FormatOptions& options);

  // Locks the directory, recovers its content and opens the journal. `listener` must outlive the journal.
  static Result<std::unique_ptr<Journal>> Open(FileSystem& files, const OpenOptions& options,
                                               JournalListener& listener);
  ~Journal();

  // Appends a batch. It must directly follow the log's last entry, and its term must not be lower than that entry's.
  // Returns NO_SPACE on a full disk. Like all appending methods, returns the write sequence number of its last record.
  //
  // A batch goes to the sublog that its header names. With `stamp`, the header must say 0, and the batch goes to the
  // sublog `stamp`. Only the stored copy gets that number, and a read with ReadPlan::is_unstamped removes it again.
  Result<uint64_t> Append(std::span<const uint8_t> batch, std::optional<uint64_t> stamp = {});
  // Appends one or more batches that lie back to back in `batches`, after filling in their checksums. The batches share
  // one block, so an error or a crash leaves all of them or none. Returns TOO_LARGE if no block can hold them.
  Result<uint64_t> FinishAndAppend(std::span<uint8_t> batches);
  // Appends batches that lie back to back and already have checksums, which it verifies. Appends nothing if a batch is
  // invalid, or unless there is room for the batches plus `headroom_bytes`. After any other error, the batches before
  // the failed one stay appended. Append() explains `stamp`.
  Result<uint64_t> AppendAll(std::span<const uint8_t> batches, size_t headroom_bytes,
                             std::optional<uint64_t> stamp = {});
  // Checks for space before an append. `batches` is the number of batches, and `bytes` is their total size. After OK,
  // the next append of this size succeeds even if the disk becomes full, or another thread calls AppendAll() first.
  // With `batches` = 0, checks that there is room for a few small records, such as votes and truncations.
  Status Admit(size_t batches, size_t bytes);
  // Stores the term and vote of a sublog.
  Result<uint64_t> SaveHardState(uint64_t sublog, const HardState& state);
  // Removes the entries from `from_index` on. `from_index` must be the first index of a batch, or the log's last
  // index + 1.
  Result<uint64_t> TruncateSuffix(uint64_t sublog, uint64_t from_index);
  // Removes the entries up to and including `start`. With kDeletedStart, this deletes the sublog for good.
  Result<uint64_t> TruncatePrefix(uint64_t sublog, IndexTerm start);
  // Stores a commit index that the leader sent, so that it is known after a restart.
  Result<uint64_t> SaveCommitHint(uint64_t sublog, IndexTerm hint);
  // Makes all changes or none, even if the process crashes. Each change must be for a different sublog. At most one
  // change may have a batch, and at most one may have a value.
  Result<uint64_t> Apply(std::span<const Change> changes);

  // Replaces a damaged batch with an intact copy from another scribe. Returns BAD_OPTION if the copy differs from the
  // batch that was stored, or if that batch is not damaged. Append() explains `stamp`.
  Result<uint64_t> Repair(std::span<const uint8_t> batch, std::optional<uint64_t> stamp = {});
  // Replaces the damaged batch that begins at `first_index` with a placeholder (MakePlaceholder() in format/batch.h).
  // This gives its entries up for good, so it is only for a journal that has no other copy.
  Result<uint64_t> MarkLost(uint64_t sublog, uint64_t first_index);
  std::vector<DamagedRange> Damage() const;

  // A read has two steps. First, PlanRead() chooses the batches from the index (see PlanFrom() in read_plan.h). Then
  // ReadRecent() or Read() fetches the bytes.
  Result<ReadPlan> PlanRead(uint64_t sublog, uint64_t from_index, size_t max_bytes, bool as_stubs = false) const;
  // Returns true if TruncateSuffix() accepts `from_index`. It refuses an index inside a batch.
  bool CanTruncateFrom(uint64_t sublog, uint64_t from_index) const;
  // Returns the first `max_count` batches that carry bytes of a data blob (BatchEntry::is_bulk), and have an entry
  // between `from_index` and `to_index`. They need not be durable yet.
  std::vector<FoundBulk> FindBulk(uint64_t sublog, uint64_t from_index, uint64_t to_index, size_t max_count) const;
  // Copies the planned batches to `to` (plan.bytes long) if all of them are still in memory. Else returns false.
  bool ReadRecent(const ReadPlan& plan, uint8_t* to) const;
  // Reads the planned batches from disk. Returns CORRUPT if one is damaged. After an error, do not use `to`.
  Status Read(const ReadPlan& plan, uint8_t* to);
  uint32_t read_alignment() const { return volume_.read_alignment; }

  // Lets the journal write zeros for future blocks while it is idle, until it has `segments` files that are in use or
  // free (write/zero_filler.h). With 1, it creates no file, and fills only those that are in use. With 0, it stops.
  void PrepareWhileIdle(uint32_t segments) { commit_->zeros().PrepareWhileIdle(segments); }
  // Deletes, in the background, the segment files that are kept for reuse. Call this when other data needs their space.
  void GiveUpFreeSegments() { segments_->GiveUpFreeSegments(); }
  // Returns the space of truncated batches to the file system in the background, even if that takes much copying. Call
  // this when the disk is nearly full. It concerns only the segments that have records at the time of the call.
  void Reclaim();
  // While a hold is in force, no segment is deleted or reused, so that the files can be copied. Holds are counted.
  void HoldSegments(bool is_held) { segments_->Hold(is_held); }

  // Checks the next few batches for damage (see Scrubber::Step()). Call this only if no scrubber thread runs.
  size_t ScrubStep() { return scrubber_.Step(); }

  // Calls `visit` with the sublog's state. The journal's mutex is held, so `visit` would deadlock if it called the
  // journal.
  template <typename Visit>
  void VisitSublog(uint64_t sublog, Visit visit) const {
    std::lock_guard lock(mutex_);
    visit(index_.Find(sublog));
  }
  // Like VisitSublog(), but calls `visit` with the whole index and the end of the durable blocks, and returns its
  // result.
  //
  // Compaction can move a durable batch to the end of the journal at any time. Compared with an earlier durable end,
  // that batch would look unwritten. So the durable end is read only after the index is locked.
  template <typename Visit>
  auto VisitIndex(Visit visit) const {
    std::lock_guard lock(mutex_);
    return visit(index_, commit_->durable_end());
  }
  // Returns the numbers of all sublogs that were ever written, except the deleted sublogs.
  std::vector<uint64_t> Sublogs() const;

  // Starts block writes and handles completed ones. The journal's user must call this, unless `driven_by` is kThread.
  // Returns false if there was nothing to do. GroupCommit::Drive() explains the parameters.
  bool Drive(bool wait, bool is_idle = false);
  // Returns a descriptor that is readable when the caller must call Drive(), or -1 if there is none.
  int event_descriptor() const { return driven_by_ == DrivenBy::kCaller ? commit_->event_descriptor() : -1; }
  // Writes all appended records and unlocks the directory. Returns an error if the journal has failed. Idempotent.
  Status Close();

  const Identity& identity() const { return identity_; }
  const RecoveryReport& report() const { return report_; }
  // The damage that recovery has found. The listener hears only of later damage.
  const std::vector<DamagedRange>& recovered_damage() const { return recovered_damage_; }
  // Returns an error with the cause while a lack of disk space, descriptors or memory prevents disk writes, whether or
  // not a record is waiting to be written.
  Status space() const;
  // Returns NO_SPACE with the cause while appended records wait for disk space.
  Status blocked_on_space() const { return commit_->blocked_on_space(); }
  JournalStats stats() const;
  // Returns how long the last block took to become durable. Faster than reading the same value from stats().
  uint64_t last_durable_micros() const { return counters_.last_durable_micros.load(std::memory_order_relaxed); }

 private:
  bool DoBackgroundStep();
  Journal(FileSystem& files, const OpenOptions& options, Identity identity, Volume volume,
          std::unique_ptr<DirectoryLock> lock, Recovered recovered, ChosenQueue queue, JournalListener& listener);

  Status Begin(const OpenOptions& options, uint32_t segment, bool is_small);
  bool SaveBegunSequence();
  Status SaveDurableSequence(uint64_t sequence);
  // Returns true if the recovered blocks need no seal, because they already end with one or there are no blocks. A seal
  // is an empty record that shows that all earlier blocks were durable. A journal writes one when it becomes idle and
  // when it is closed.
  bool NothingToSeal() const { return report_.sealed || report_.blocks == 0; }
  Status AdmitBatches(size_t batches, size_t bytes);
  Result<uint64_t> AppendEach(std::span<const BatchHeader> headers, std::span<const uint8_t> batches);
  Result<uint64_t> WriteTogether(std::span<const Change> changes, std::span<const BatchHeader> batches,
                                 std::span<const uint8_t> bytes);
  Result<uint64_t> AppendParsed(const BatchHeader& header, std::span<const uint8_t> batch);
  template <typename Check, typename Update>
  Result<uint64_t> Take(RecordType type, uint64_t sublog, std::span<const uint8_t> payload, Check check, Update apply);

  // A batch that compaction has copied to the end of the journal. The old copy is used until the new one is durable.
  struct MovedBatch {
    BatchHeader batch;
    Position from;
    Position to;
    bool damaged;
  };

  void NoteSublogs();
  uint64_t RoomForCompaction(uint64_t more_bytes) const;
  uint64_t RoomForAppend(uint64_t bytes) const;
  void SizeReserve();
  Status AdmitBesideReserve(uint64_t bytes, bool is_snapshot);
  Status AdmitBesideSharedReserve(uint64_t bytes);
  void NoteSnapshot(uint64_t sublog);

  void ReleaseDead();
  bool Compact();
  bool SettleMoves();
  uint32_t FindWorthwhile() const;
  uint32_t FindBestGain() const;
  bool IsWorthReclaiming(uint64_t min_bytes) const;
  void FindLiveBatches();
  bool ScanForLiveBatches(uint32_t last, uint64_t* sublog, uint64_t* index);
  ReadPlan PlanMoves(bool* damaged);
  bool Move(const ReadPlan::Piece& piece, std::span<uint8_t> bytes, bool damaged);
  bool IsStoredAt(uint64_t sublog, uint64_t first_index, Position place) const;
  Status ReadLocations(const ReadPlan& plan, uint8_t* to);
  struct PieceRead {
    std::string path;
    Status outcome;
  };
  Result<PieceRead> ReadPiece(const ReadPlan::Piece& piece, uint8_t* to);
  Status ReadAlone(const ReadPlan::Piece& piece, uint8_t* to);
  Status ReadStubAlone(const ReadPlan::Piece& piece, uint8_t* to);
  Status ReadDamaged(const ReadPlan::Piece& piece, uint8_t* to);
  void NoteDamage(const ReadPlan::Piece& piece, std::optional<uint32_t> content_crc);
  Status PlanAgain(ReadPlan* plan) const;

  FileSystem& files_;
  Identity identity_;
  Volume volume_;
  WriteMode write_mode_;
  uint32_t blocks_in_flight_;
  DrivenBy driven_by_;
  uint64_t segment_bytes_;
  const bool keeps_reserve_;
  const bool reserves_when_shared_;
  std::atomic<bool> is_shared_{false};  // True once `reserves_when_shared_` has taken effect.
  std::unique_ptr<DirectoryLock> lock_;
  RecoveryReport report_;
  std::vector<DamagedRange> recovered_damage_;
  JournalListener& listener_;
  // A thread holds this mutex from its check that there is space for its batches until it has appended the last of
  // them. This keeps other threads from taking that space.
  std::mutex admission_mutex_;
  mutable std::mutex mutex_;  // Guards index_. Held during each append, so that index_ gets the records in disk order.
  LogIndex index_;
  // The sequence number of the last block that the superblock names as durable. Blocks have their own numbering: this
  // is not a write sequence number.
  std::optional<uint64_t> superblock_sequence_;
  // Segments that begin with the state of all sublogs. Recovery can start in these.
  std::set<uint64_t> segments_with_base_;
  uint64_t released_;             // Segments below this number are no longer needed.
  uint32_t reclaim_below_ = 0;    // Compaction is more eager for segments below this number (see Reclaim()).
  std::deque<MovedBatch> moves_;  // Moves whose new copies the index does not point to yet, oldest first.
  std::vector<ReadPlan::Piece> live_batches_;  // Batches that compaction will move. The last one is moved first.
  uint64_t last_append_bytes_ = 0;             // Size of the last append that was tried, as an estimate for the next.
  struct {
    uint64_t sublog = 0;
    uint64_t bytes = 0;
  } largest_snapshot_;
  Counters counters_;
  std::unique_ptr<SegmentStore> segments_;
  std::unique_ptr<GroupCommit> commit_;
  Scrubber scrubber_{*this, counters_};
};

inline constexpr char kIdentityName[] = "IDENTITY";
inline constexpr char kFormattingName[] = "FORMATTING";
inline constexpr char kCopyingName[] = "COPYING";
inline constexpr char kLockName[] = "LOCK";

// Returns the properties of the file system that holds `directory`. Lock the directory first: this function opens the
// file LOCK, which locking creates. Unless `allow_buffered` is true, returns NO_DIRECT_IO if direct I/O fails or the
// file system is volatile, like tmpfs.
Result<Volume> ChooseVolume(FileSystem& files, const std::string& directory, bool allow_buffered);
// The steps that make a new journal, for Format() and for a copy (journal_create.cc). The caller writes the segments
// between BeginJournal() and CompleteJournal(). `sequence` is the number of a block that it has made durable, or 0.
// RemoveLeftovers() deletes the segments of a journal that was begun and not completed. Until a journal is complete,
// its identity is in the file `marker`: kFormattingName or kCopyingName.
Result<std::unique_ptr<DirectoryLock>> LockEmptyDirectory(FileSystem& files, const std::string& directory,
                                                          const char* marker);
Status BeginJournal(FileSystem& files, const std::string& directory, const char* marker, const Identity& identity);
Status CompleteJournal(FileSystem& files, const std::string& directory, const char* marker, const Identity& identity,
                       uint64_t sequence);
Status RemoveLeftovers(FileSystem& files, const std::string& directory, const char* marker);
// The error for a directory in which a copy was begun and not completed.
Status InterruptedCopy(const std::string& directory);
// Reads the identity of a formatted directory. If the file IDENTITY is lost, reads the copy in the superblock.
Result<LoadedIdentity> LoadIdentity(FileSystem& files, const std::string& directory);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_JOURNAL_H_
