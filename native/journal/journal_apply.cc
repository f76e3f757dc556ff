// Implements Journal::Apply(), which makes several changes atomically. It writes the records of all changes into one
// journal block, and recovery keeps either all of a block or none of it. After that write the records are independent:
// journal compaction and the freeing of segments treat them like any other records.
#include "base/assert.h"
#include "journal/journal.h"

namespace scriptorium {
namespace {

// Refuses changes that could depend on each other, because Apply() validates them all against the state from before
// the call.
Status CheckIndependent(std::span<const Change> changes) {
  std::set<uint64_t> sublogs;
  int batches = 0;
  int values = 0;
  bool sound = !changes.empty();
  for (const Change& change : changes) {
    const int edits = !change.batch.empty() + change.truncate_from.has_value() + change.truncate_through.has_value();
    batches += !change.batch.empty();
    values += change.value.has_value();
    sound = sound && sublogs.insert(change.sublog).second && (edits == 1 || (edits == 0 && change.value));
  }
  if (sound && batches <= 1 && values <= 1) return Status();
  return Status(Code::kBadOption, "these changes cannot be combined in one atomic write");
}

// Fills in the checksums of a change's batch. Fails unless the bytes are exactly one batch of the change's sublog.
Result<BatchHeader> FinishBatchOf(const Change& change) {
  Result<BatchHeader> header = FinishBatch(change.batch);
  if (!header.ok() || (header.value().bytes() == change.batch.size() && header.value().sublog == change.sublog))
    return header;
  return Status(Code::kBadBatch, "batch refused: a change must contain exactly one batch, of the change's own sublog");
}

// Encodes changes as journal records. At most one change has a batch, and its record comes last. The reason is that the
// journal's in-memory index needs the batch's position on disk, and GroupCommit::AppendTogether() returns only the
// position of the last record.
class ChangeRecords {
 public:
  explicit ChangeRecords(std::span<const Change> changes) {
    for (const Change& change : changes) {
      if (change.truncate_from)
        Keep(RecordType::kTruncateSuffix, change.sublog, EncodeTruncateSuffix(*change.truncate_from));
      if (change.truncate_through)
        Keep(RecordType::kTruncatePrefix, change.sublog, EncodeIndexTerm(*change.truncate_through));
      if (change.value) records_.push_back({RecordType::kValue, change.sublog, *change.value});
    }
    for (const Change& change : changes) {
      if (!change.batch.empty()) records_.push_back({RecordType::kBatch, change.sublog, change.batch});
    }
  }
  std::span<const NewRecord> records() const { return records_; }

 private:
  void Keep(RecordType type, uint64_t sublog, std::span<const uint8_t> payload) {
    records_.push_back({type, sublog, payloads_.emplace_back(payload.begin(), payload.end())});
  }

  std::vector<NewRecord> records_;
  std::deque<std::vector<uint8_t>> payloads_;
};

}  // namespace

Result<uint64_t> Journal::Apply(std::span<const Change> changes) {
  if (Status status = CheckIndependent(changes); !status.ok()) return status;
  Result<BatchHeader> batch = BatchHeader{};
  for (const Change& change : changes) {
    if (!change.batch.empty()) batch = FinishBatchOf(change);
  }
  if (!batch.ok()) return batch.status();
  const std::lock_guard admission(admission_mutex_);
  const ChangeRecords encoded(changes);
  const Footprint footprint(encoded.records());
  const bool is_truncation = !HoldsBatch(footprint.type);
  if (!is_truncation) {
    const bool is_snapshot = batch.value().sublog >= kFirstSnapshotSublog;
    if (Status status = AdmitBesideReserve(footprint.payload_bytes, is_snapshot); !status.ok()) return status;
  }
  const std::lock_guard lock(mutex_);
  for (const Change& change : changes) {
    Result<Sublog*> log = index_.Make(change.sublog);
    if (!log.ok()) return log.status();
    Status status;
    if (!change.batch.empty()) status = log.value()->CheckAppend(batch.value());
    if (change.truncate_from) status = log.value()->CheckTruncateAnywhere(*change.truncate_from);
    if (change.truncate_through) status = log.value()->CheckTruncatePrefix(*change.truncate_through);
    if (status.ok() && change.value) status = index_.CheckValue(*log.value(), change.value->size());
    if (!status.ok()) return status;
  }
  Result<GroupCommit::Appended> appended = commit_->AppendTogether(encoded.records());
  if (!appended.ok()) return appended.status();
  SCRIPTORIUM_ASSERT(appended.value().payload.segment != 0, "an appended record has a place in a segment");
  for (const Change& change : changes) {
    Sublog& log = *index_.Make(change.sublog).value();
    if (!change.batch.empty()) log.ApplyAppend(batch.value(), appended.value().payload);
    if (change.truncate_from) log.ApplyTruncateSuffix(*change.truncate_from);
    if (change.truncate_through) log.ApplyTruncatePrefix(*change.truncate_through);
    if (change.value) index_.ApplyValue(log, *change.value);
    if (is_truncation && change.sublog >= kFirstSnapshotSublog) NoteSnapshot(change.sublog);
  }
  // A truncation may give compaction work, and may shrink the space reserve.
  if (is_truncation) segments_->Wake();
  segments_with_base_.insert(appended.value().payload.segment);
  ReleaseDead();
  return appended.value().write_sequence;
}

}  // namespace scriptorium
