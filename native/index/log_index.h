// The journal's in-memory index. A journal holds several independent logs, called sublogs, whose batches of entries are
// interleaved on disk. For each sublog, the index knows where each batch is stored, the terms of the entries, and the
// latest term and vote. It also counts the bytes of each segment that are still needed (segment_use.h). The index is
// not thread-safe: Journal guards it with a mutex.
//
// Each change takes two calls. Check…() returns whether a record is allowed, and Apply…() changes the index after the
// record was appended. Between the two calls, nothing else may change the same sublog. Recovery uses the same checks
// when it reads the records back, so it never refuses a record that the journal has accepted.
//
// During recovery, the index can have holes: log entries that must exist, but whose batches were not found yet. A hole
// that remains after recovery counts as damage.
#ifndef SCRIPTORIUM_LOG_INDEX_H_
#define SCRIPTORIUM_LOG_INDEX_H_

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "format/base_record.h"
#include "format/batch.h"
#include "format/block.h"
#include "format/footer.h"
#include "index/segment_use.h"

namespace scriptorium {

// Maximum number of sublogs in a journal. There is a limit because each segment begins with the state of every sublog.
inline constexpr size_t kMaxSublogs = 1 << 16;
// Maximum total size of all sublogs' values (see Sublog::value()). Each segment begins with these values, too.
inline constexpr size_t kMaxAllValueBytes = 2 << 20;

// A sublog is deleted by dropping all entries that could ever exist. No batch can follow this entry, and the start of a
// log never moves back. So the number of a deleted sublog cannot be used again, and the format needs no new record.
inline constexpr IndexTerm kDeletedStart{kMaxInteger, kMaxInteger};

// The location of a batch on disk. The batch's last index is not stored: it is the next batch's first index minus 1.
struct BatchEntry {
  uint64_t first_index;
  uint32_t segment;      // Segment number; 0 while recovery has not found the batch in any segment.
  uint32_t offset;       // Offset of the batch in its segment, in bytes.
  uint32_t bytes;        // Size of the batch with its header.
  bool is_bulk = false;  // True if the batch carries bytes of a data blob: a body, or part of an out-of-line value.
  bool is_noop = false;  // True if the batch takes up its indexes, but has no entries to read.

  bool hole() const { return segment == 0; }
  Position place() const { return {segment, offset}; }
};

// A range of indexes, `from` to `to` inclusive, that is part of a log but cannot be read from this disk.
struct DamagedRange {
  uint64_t sublog;
  uint64_t from;
  uint64_t to;
  Position at;  // Place of the damaged batch; segment 0 if the batch is missing from the disk.
};

// The state of a sublog, without the places of its batches.
struct SublogSummary {
  SublogBase base;
  uint64_t batches = 0;
  uint64_t bytes = 0;
};

// Checks that `batch` may be appended to a sublog whose last entry is `tail`.
Status CheckFollows(IndexTerm tail, const BatchHeader& batch);

// The index of one sublog. A parameter `size_t at` selects the batch `batches()[at]`.
class Sublog {
 public:
  // `use` counts how many bytes of each segment are still needed. It is optional and must outlive this object.
  explicit Sublog(SegmentUse* use = nullptr) : use_(use) {}

  Status CheckAppend(const BatchHeader& batch) const { return CheckFollows(tail_, batch); }
  void ApplyAppend(const BatchHeader& batch, Position at);
  // Refuses a state whose term is lower than the stored term, or that changes the vote within a term (R1).
  Status CheckHardState(const HardState& state) const;
  void ApplyHardState(const HardState& state) {
    SCRIPTORIUM_ASSERT(state.term >= hard_state_.term, "the stored term never goes back");
    SCRIPTORIUM_ASSERT(
        state.term > hard_state_.term || hard_state_.voted_for == Id128{} || state.voted_for == hard_state_.voted_for,
        "a vote never changes within a term");
    hard_state_ = state;
  }
  // Checks the removal of all entries from index `from` on. `from` must be the first index of a batch, or the index
  // after the tail.
  Status CheckTruncateSuffix(uint64_t from) const;
  // Like CheckTruncateSuffix(), but `from` may lie inside a batch. That batch stays whole on disk, and only the index
  // knows which of its entries still count.
  Status CheckTruncateAnywhere(uint64_t from) const;
  void ApplyTruncateSuffix(uint64_t from);
  // Checks the removal of all entries up to and including `start`. If the log ends before `start`, the log becomes
  // empty, and its next entry follows `start` (R24). If `start` lies inside a batch, the whole batch stays on disk.
  Status CheckTruncatePrefix(IndexTerm start) const;
  void ApplyTruncatePrefix(IndexTerm start);

  // Checks a batch that compaction has copied. The copy must match what the index knows about the original batch.
  Status CheckMove(const BatchHeader& batch) const;
  // Points the index to the copy of a batch at `at`. If the index knew the original batch, the copy replaces it. If the
  // batch's entries lay in a hole, the copy fills that part of the hole.
  void ApplyMove(const BatchHeader& batch, Position at);

  // Marks a batch as damaged. Returns false if it was already marked, or if it is no longer stored on disk at `at`.
  // `content_crc` is the checksum that the batch's content had before the damage, if known.
  bool MarkDamaged(uint64_t first_index, Position at, std::optional<uint32_t> content_crc);
  // True if the batch is damaged, or missing from the disk.
  bool Unreadable(size_t at) const {
    return batches_[at].hole() || damaged_.find(batches_[at].first_index) != damaged_.end();
  }
  // Checks another scribe's copy of a damaged or missing batch, like CheckMove(). If the checksum of the original
  // content is known (see MarkDamaged()), the copy must also have that checksum.
  Status CheckRepair(const BatchHeader& batch) const;
  // Rebuilds the header of a stored batch from the index, without reading the disk.
  BatchHeader Recall(uint64_t sublog, uint64_t first_index) const;
  // Calls `visit` for each batch that is damaged or missing.
  void VisitDamage(const std::function<void(size_t at)>& visit) const;

  // True if the sublog has no state at all, so that a new segment needs no base record for it.
  bool blank() const { return Base() == SublogBase(); }
  bool is_deleted() const { return log_start_ == kDeletedStart; }
  // Returns the sublog's "base": all of its state except the batches. Each new segment stores it in a base record.
  SublogBase Base() const;
  SublogSummary Summary() const { return {Base(), batches_.size(), bytes_}; }
  // Sets the initial state of a sublog from `base`. A base does not say where the batches are stored, so all entries
  // of the log start out as one hole.
  void Adopt(const SublogBase& base);

  // Stores a commit index that a leader sent, without comparing it with the log. So a caller of commit_hint() must not
  // assume that the log holds that entry (R17).
  void ApplyCommitHint(IndexTerm hint) { commit_hint_ = hint; }

  // Returns the subscript in batches() of the batch that holds the entry `index`, which must be in (log_start, tail].
  size_t Find(uint64_t index) const;
  // Returns the place of the batch's body, if it has one.
  BodyPlace BodyOf(size_t at) const;
  // Returns the term of the entry at `index`, which must be in [log_start, tail].
  uint64_t TermAt(uint64_t index) const;

  // The last entry that was dropped from the front of the log. The first stored entry follows it.
  const IndexTerm& log_start() const { return log_start_; }
  const IndexTerm& tail() const { return tail_; }
  const IndexTerm& commit_hint() const { return commit_hint_; }
  const HardState& hard_state() const { return hard_state_; }
  const std::deque<BatchEntry>& batches() const { return batches_; }
  const std::deque<TermRun>& term_runs() const { return term_runs_; }
  // The indexes of the entries that change the cluster's configuration.
  const std::deque<uint64_t>& configurations() const { return configurations_; }
  // Up to 1 KiB that the user of the sublog stores beside the log. Each write replaces the previous value.
  const std::vector<uint8_t>& value() const { return value_; }
  // Total size in bytes of the sublog's batches. Holes count as 0.
  uint64_t bytes() const { return bytes_; }
  uint64_t LastIndexOf(size_t at) const {
    return at + 1 < batches_.size() ? batches_[at + 1].first_index - 1 : tail_.index;
  }
  uint32_t CountOf(size_t at) const { return static_cast<uint32_t>(LastIndexOf(at) - batches_[at].first_index + 1); }

 private:
  friend class LogIndex;  // LogIndex sets `value_`, because it limits the total size of all sublogs' values.

  struct Body {
    uint64_t first_index;
    BodyPlace place;
  };

  std::deque<Body>::const_iterator BodiesFrom(uint64_t first_index) const;
  void NoteBody(const BatchHeader& batch);
  void Forget(const BatchEntry& entry) {
    SCRIPTORIUM_ASSERT(entry.bytes <= bytes_, "the size of a sublog includes each of its batches");
    bytes_ -= entry.bytes;
    if (use_ != nullptr) use_->Forget(entry.segment, entry.bytes, entry.is_bulk);
  }
  void Keep(const BatchEntry& entry) {
    bytes_ += entry.bytes;
    if (use_ != nullptr) use_->Keep(entry.segment, entry.bytes, entry.is_bulk);
  }

  SegmentUse* use_;
  uint64_t bytes_ = 0;
  IndexTerm log_start_;
  IndexTerm tail_;
  IndexTerm commit_hint_;
  HardState hard_state_;
  std::vector<uint8_t> value_;
  std::deque<BatchEntry> batches_;
  // The bodies of `batches_`, in the same order. They have a list of their own, since most logs have none.
  std::deque<Body> bodies_;
  std::deque<TermRun> term_runs_;
  std::deque<uint64_t> configurations_;
  // First index of each damaged batch → checksum that the batch's content had before the damage, if known.
  std::map<uint64_t, std::optional<uint32_t>> damaged_;
};

// The indexes of all sublogs of a journal.
class LogIndex {
 public:
  // Returns the sublog with the number `sublog`, or an empty one if it does not exist.
  const Sublog& Find(uint64_t sublog) const;
  // Returns the sublog with the number `sublog`, and creates it if it is new. Fails beyond kMaxSublogs sublogs.
  Result<Sublog*> Make(uint64_t sublog);
  // Succeeds if Make() would succeed for all of `sublogs`.
  Status CheckMake(const std::set<uint64_t>& sublogs) const;
  // Checks a record read from disk, and updates the index. `block` is the position of the block that holds the record.
  Status Replay(const Record& record, Position block);
  // Like the above, for a record that is known only from the footer of `segment`.
  Status Replay(const FooterEntry& entry, uint32_t segment);
  // Handles a sublog's `base`, which was read from the start of a segment. If `adopt` is false, checks that the state
  // that recovery has built so far equals `base`. If `adopt` is true, sets the state from `base`. Recovery adopts the
  // bases of the first segment that it reads, because the records before that segment are gone.
  Status ReplayBase(uint64_t sublog, const SublogBase& base, bool adopt);
  // Returns TOO_LARGE if a new value of `bytes` bytes for `log` would exceed the limit for one value or for all values.
  Status CheckValue(const Sublog& log, size_t bytes) const;
  void ApplyValue(Sublog& log, std::span<const uint8_t> value);
  // Returns the number of sublogs that need a base record.
  size_t CountBases() const;
  // Encodes the base records for the start of a new segment: one for each sublog that is not blank, preceded by a
  // record that holds their count.
  std::vector<BasePayload> EncodeBases() const;
  const std::map<uint64_t, Sublog>& sublogs() const { return sublogs_; }
  std::vector<DamagedRange> Damage() const;
  const SegmentUse& use() const { return *use_; }

  // For each sublog that Replay() has changed: the lowest index from which a suffix was cut, or kNoCut.
  using Changes = std::map<uint64_t, uint64_t>;
  static constexpr uint64_t kNoCut = UINT64_MAX;
  // Returns the changes since the previous call. The index notes changes only from the first call on.
  Changes TakeChanges() { return std::exchange(changes_, Changes()).value_or(Changes()); }

 private:
  void NoteChange(uint64_t sublog, uint64_t cut_from = kNoCut);
  Status ReplayBatch(const BatchHeader& batch, bool moved, Position at);
  Status ReplaySmall(RecordType type, uint64_t sublog, std::span<const uint8_t> payload);

  // Each Sublog points to this object. It is on the heap, so that it keeps its address if the LogIndex is moved.
  std::unique_ptr<SegmentUse> use_ = std::make_unique<SegmentUse>();
  std::map<uint64_t, Sublog> sublogs_;
  size_t value_bytes_ = 0;
  std::optional<Changes> changes_;
  // Points into `sublogs_`, to make the lookup on every append fast. Sublogs are never removed, so pointers stay valid.
  std::unordered_map<uint64_t, Sublog*> locations_;
};

std::array<uint8_t, kHardStateBytes> EncodeHardState(const HardState& state);
std::array<uint8_t, kTruncateSuffixBytes> EncodeTruncateSuffix(uint64_t from);
// Encodes an index and its term as the payload of a record, for a prefix truncation or a leader's commit index.
std::array<uint8_t, kTruncatePrefixBytes> EncodeIndexTerm(IndexTerm value);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_LOG_INDEX_H_
