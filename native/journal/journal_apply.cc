// Implements Journal::Apply() and Journal::FinishAndAppend(), which make several changes atomically. They write the
// records of all changes into one journal block, and recovery keeps either all of a block or none of it. After that
// write the records are independent: journal compaction and the freeing of segments treat them like any other records.
#include <algorithm>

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

// Fills in the checksums of the batches that lie back to back in `bytes`, and returns their headers.
Result<std::vector<BatchHeader>> FinishBatches(std::span<uint8_t> bytes) {
  std::vector<BatchHeader> headers;
  for (; !bytes.empty(); bytes = bytes.subspan(headers.back().bytes())) {
    Result<BatchHeader> header = FinishBatch(bytes);
    if (!header.ok()) return header.status();
    headers.push_back(header.value());
  }
  return headers;
}

// Checks that each batch continues its sublog, which the batches before it may have lengthened.
Status CheckAppends(const LogIndex& index, std::span<const BatchHeader> batches) {
  std::map<uint64_t, IndexTerm> tails;
  for (const BatchHeader& batch : batches) {
    IndexTerm& tail = tails.try_emplace(batch.sublog, index.Find(batch.sublog).tail()).first->second;
    if (Status status = CheckFollows(tail, batch); !status.ok()) return status;
    tail = {batch.last_index(), batch.term};
  }
  return Status();
}

// Adds batches to the index that were appended side by side. `last` is the position of the last of them.
void ApplyAppends(LogIndex& index, std::span<const BatchHeader> batches, Position last) {
  Position at = last;
  for (size_t before = 0; before + 1 < batches.size(); ++before) {
    at.offset -= static_cast<uint32_t>(RecordBytes(batches[before].bytes()));
  }
  for (const BatchHeader& batch : batches) {
    index.Make(batch.sublog).value()->ApplyAppend(batch, at);
    at.offset += static_cast<uint32_t>(RecordBytes(batch.bytes()));
  }
}

// Encodes changes and batches as journal records. The batches come last, because the journal's in-memory index needs
// their positions on disk, and GroupCommit::AppendTogether() returns only the position of the last record.
class ChangeRecords {
 public:
  ChangeRecords(std::span<const Change> changes, std::span<const BatchHeader> batches, std::span<const uint8_t> bytes) {
    records_.reserve(batches.size());
    for (const Change& change : changes) {
      if (change.truncate_from)
        Keep(RecordType::kTruncateSuffix, change.sublog, EncodeTruncateSuffix(*change.truncate_from));
      if (change.truncate_through)
        Keep(RecordType::kTruncatePrefix, change.sublog, EncodeIndexTerm(*change.truncate_through));
      if (change.value) records_.push_back({RecordType::kValue, change.sublog, *change.value});
    }
    for (const BatchHeader& batch : batches) {
      records_.push_back({RecordType::kBatch, batch.sublog, bytes.first(batch.bytes())});
      bytes = bytes.subspan(batch.bytes());
    }
  }
  std::span<const NewRecord> records() const { return records_; }

 private:
  void Keep(RecordType type, uint64_t sublog, std::span<const uint8_t> payload) {
    records_.push_back({type, sublog, payloads_.emplace_back(payload.begin(), payload.end())});
  }

  std::vector<NewRecord> records_;
  std::vector<std::vector<uint8_t>> payloads_;  // A payload keeps its address when this list grows.
};

}  // namespace

Result<uint64_t> Journal::FinishAndAppend(std::span<uint8_t> batches) {
  Result<std::vector<BatchHeader>> headers = FinishBatches(batches);
  if (!headers.ok()) return headers.status();
  if (headers.value().empty()) return Status(Code::kBadBatch, "batch refused: none was given");
  return WriteTogether({}, headers.value(), batches);
}

Result<uint64_t> Journal::Apply(std::span<const Change> changes) {
  if (Status status = CheckIndependent(changes); !status.ok()) return status;
  const auto appending = std::ranges::find_if(changes, [](const Change& change) { return !change.batch.empty(); });
  if (appending == changes.end()) return WriteTogether(changes, {}, {});
  Result<std::vector<BatchHeader>> headers = FinishBatches(appending->batch);
  if (!headers.ok()) return headers.status();
  for (const BatchHeader& header : headers.value()) {
    if (header.sublog != appending->sublog) {
      return Status(Code::kBadBatch, "batch refused: a change may contain only batches of its own sublog");
    }
  }
  return WriteTogether(changes, headers.value(), appending->batch);
}

// Writes the truncations and values of `changes`, and the batches in `bytes`, into one block.
Result<uint64_t> Journal::WriteTogether(std::span<const Change> changes, std::span<const BatchHeader> batches,
                                        std::span<const uint8_t> bytes) {
  const std::lock_guard admission(admission_mutex_);
  const ChangeRecords encoded(changes, batches, bytes);
  const Footprint footprint(encoded.records());
  const bool is_truncation = !HoldsBatch(footprint.type);
  if (!is_truncation) {
    const bool is_snapshot = !batches.empty() && batches.front().sublog >= kFirstSnapshotSublog;
    if (Status status = AdmitBesideReserve(footprint.payload_bytes, is_snapshot); !status.ok()) return status;
  }
  const std::lock_guard lock(mutex_);
  // A sublog is created only after its first record was accepted, so a refusal leaves no empty sublog behind.
  std::set<uint64_t> sublogs;
  for (const NewRecord& record : encoded.records()) sublogs.insert(record.sublog);
  if (Status status = index_.CheckMake(sublogs); !status.ok()) return status;
  if (Status status = CheckAppends(index_, batches); !status.ok()) return status;
  for (const Change& change : changes) {
    const Sublog& log = index_.Find(change.sublog);
    Status status;
    if (change.truncate_from) status = log.CheckTruncateAnywhere(*change.truncate_from);
    if (change.truncate_through) status = log.CheckTruncatePrefix(*change.truncate_through);
    if (status.ok() && change.value) status = index_.CheckValue(log, change.value->size());
    if (!status.ok()) return status;
  }
  Result<GroupCommit::Appended> appended = commit_->AppendTogether(encoded.records());
  if (!appended.ok()) return appended.status();
  SCRIPTORIUM_ASSERT(appended.value().payload.segment != 0, "an appended record has a place in a segment");
  ApplyAppends(index_, batches, appended.value().payload);
  for (const Change& change : changes) {
    Sublog& log = *index_.Make(change.sublog).value();
    if (change.truncate_from) log.ApplyTruncateSuffix(*change.truncate_from);
    if (change.truncate_through) log.ApplyTruncatePrefix(*change.truncate_through);
    if (change.value) index_.ApplyValue(log, *change.value);
    if (is_truncation && change.sublog >= kFirstSnapshotSublog) NoteSnapshot(change.sublog);
  }
  NoteSublogs();
  // A truncation may give compaction work, and may shrink the space reserve.
  if (is_truncation) segments_->Wake();
  const bool begun = segments_with_base_.insert(appended.value().payload.segment).second;
  if (begun || !changes.empty()) ReleaseDead();
  return appended.value().write_sequence;
}

}  // namespace scriptorium
