// Implements the journal's in-memory index (log_index.h), and the replay of records into it during recovery. A "hole"
// is a range of entries that must exist, but whose batches have not been found on disk.
#include "index/log_index.h"

#include <algorithm>

#include "base/assert.h"
#include "base/little_endian.h"

namespace scriptorium {
namespace {

std::string Number(uint64_t number) { return std::to_string(number); }

BatchEntry EntryOf(const BatchHeader& batch, Position at) {
  const auto bytes = static_cast<uint32_t>(batch.bytes());
  const bool is_bulk = (IsBulk(batch.kind) || batch.kind == kBatchWithBody) && bytes >= kStubBytes;
  return {batch.first_index, at.segment, at.offset, bytes, is_bulk, batch.kind == kBatchNoop};
}

}  // namespace

Status CheckFollows(IndexTerm tail, const BatchHeader& batch) {
  if (batch.first_index != tail.index + 1) {
    return Status(Code::kBadOption, "a batch at index " + Number(batch.first_index) +
                                        " must directly follow the last index, " + Number(tail.index));
  }
  if (batch.term < tail.term) {
    return Status(Code::kBadOption,
                  "a batch of term " + Number(batch.term) + " cannot follow an entry of term " + Number(tail.term));
  }
  return Status();
}

void Sublog::ApplyAppend(const BatchHeader& batch, Position at) {
  SCRIPTORIUM_ASSERT(batch.first_index == tail_.index + 1, "a batch directly follows the tail of its log");
  SCRIPTORIUM_ASSERT(batch.term >= tail_.term, "the terms of a log never decrease");
  batches_.push_back(EntryOf(batch, at));
  Keep(batches_.back());
  if (batch.body.exists()) bodies_.push_back({batch.first_index, batch.body});
  if (term_runs_.empty() || term_runs_.back().term != batch.term) term_runs_.push_back({batch.term, batch.first_index});
  if (batch.kind == kBatchConfiguration) configurations_.push_back(batch.first_index);
  tail_ = {batch.last_index(), batch.term};
}

Status Sublog::CheckHardState(const HardState& state) const {
  if (state.term > kMaxInteger) return Status(Code::kBadOption, "the term must be below 2^53");
  if (state.term < hard_state_.term) {
    return Status(Code::kBadOption,
                  "the term cannot decrease from " + Number(hard_state_.term) + " to " + Number(state.term));
  }
  const bool changes_vote = hard_state_.voted_for != Id128{} && state.voted_for != hard_state_.voted_for;
  if (state.term == hard_state_.term && changes_vote) {
    return Status(Code::kBadOption, "the vote of term " + Number(state.term) + " was given to another incarnation");
  }
  return Status();
}

Status Sublog::CheckTruncateAnywhere(uint64_t from) const {
  if (from <= log_start_.index) {
    return Status(Code::kRangeGone,
                  "cannot cut from index " + Number(from) + ": the log starts after index " + Number(log_start_.index));
  }
  if (from <= tail_.index + 1) return Status();
  return Status(Code::kBadOption, "cannot cut from index " + Number(from) + ": the log ends at " + Number(tail_.index));
}

Status Sublog::CheckTruncateSuffix(uint64_t from) const {
  if (Status status = CheckTruncateAnywhere(from); !status.ok()) return status;
  if (from > tail_.index || batches_[Find(from)].first_index == from || batches_[Find(from)].hole()) return Status();
  return Status(Code::kBadOption, "cannot cut from index " + Number(from) + ": no batch starts there");
}

void Sublog::ApplyTruncateSuffix(uint64_t from) {
  SCRIPTORIUM_ASSERT(from > log_start_.index && from <= tail_.index + 1, "a suffix is cut within the log");
  // If all entries are cut, remove every batch. Comparing with `from` could miss the first batch, because a prefix
  // truncation may have dropped that batch's first entries.
  const uint64_t first_gone = from == log_start_.index + 1 ? 0 : from;
  damaged_.erase(damaged_.lower_bound(first_gone), damaged_.end());
  while (!batches_.empty() && batches_.back().first_index >= first_gone) {
    Forget(batches_.back());
    batches_.pop_back();
  }
  bodies_.erase(BodiesFrom(first_gone), bodies_.end());
  while (!term_runs_.empty() && term_runs_.back().first_index >= from) term_runs_.pop_back();
  while (!configurations_.empty() && configurations_.back() >= from) configurations_.pop_back();
  tail_ = {from - 1, term_runs_.empty() ? log_start_.term : term_runs_.back().term};
  SCRIPTORIUM_ASSERT(batches_.empty() == (tail_.index == log_start_.index),
                     "a log has batches exactly if it has entries");
}

Status Sublog::CheckTruncatePrefix(IndexTerm start) const {
  if (start.index > kMaxInteger || start.term > kMaxInteger)
    return Status(Code::kBadOption, "the index and the term must be below 2^53");
  if (start.index < log_start_.index) {
    return Status(Code::kRangeGone, "cannot move the start of the log back to index " + Number(start.index) +
                                        ": it starts after index " + Number(log_start_.index));
  }
  const bool known = start.index <= tail_.index;
  if (known && TermAt(start.index) != start.term) {
    return Status(Code::kBadOption, "index " + Number(start.index) + " has term " + Number(TermAt(start.index)) +
                                        ", not " + Number(start.term));
  }
  if (!known && start.term < tail_.term) {
    return Status(Code::kBadOption, "the log's new start has term " + Number(start.term) +
                                        ", which is below the last entry's term " + Number(tail_.term));
  }
  return Status();
}

void Sublog::ApplyTruncatePrefix(IndexTerm start) {
  SCRIPTORIUM_ASSERT(start.index >= log_start_.index, "the start of a log never moves back");
  log_start_ = start;
  if (start.index >= tail_.index) {
    for (const BatchEntry& entry : batches_) Forget(entry);
    batches_.clear();
    bodies_.clear();
    damaged_.clear();
    term_runs_.clear();
    configurations_.clear();
    tail_ = start;
    SCRIPTORIUM_ASSERT(bytes_ == 0, "an empty log has a size of zero");
    return;
  }
  const size_t first = Find(start.index + 1);
  for (size_t at = 0; at < first; ++at) {
    Forget(batches_.front());
    batches_.pop_front();
  }
  damaged_.erase(damaged_.begin(), damaged_.lower_bound(batches_.front().first_index));
  bodies_.erase(bodies_.begin(), BodiesFrom(batches_.front().first_index));
  while (term_runs_.size() > 1 && term_runs_[1].first_index <= start.index + 1) term_runs_.pop_front();
  term_runs_.front().first_index = std::max(term_runs_.front().first_index, start.index + 1);
  // A stored batch must stay whole, but a hole can shrink. Make the hole begin at the first entry that is kept.
  if (batches_.front().hole()) batches_.front().first_index = start.index + 1;
  while (!configurations_.empty() && configurations_.front() <= start.index) configurations_.pop_front();
}

Status Sublog::CheckMove(const BatchHeader& batch) const {
  const Status differs(Code::kBadOption,
                       "a moved batch at index " + Number(batch.first_index) + " is not what the log holds there");
  const uint64_t first = std::max(batch.first_index, log_start_.index + 1);
  if (batch.last_index() < first || batch.last_index() > tail_.index || TermAt(first) != batch.term ||
      TermAt(batch.last_index()) != batch.term) {
    return differs;
  }
  const bool configuration = std::binary_search(configurations_.begin(), configurations_.end(), batch.first_index);
  if (batch.first_index == first && configuration != (batch.kind == kBatchConfiguration)) return differs;
  const size_t at = Find(first);
  const BatchEntry& entry = batches_[at];
  if (batch.last_index() > LastIndexOf(at)) return differs;
  if (entry.hole()) return entry.first_index <= first ? Status() : differs;
  const bool same =
      entry.first_index == batch.first_index && entry.bytes == batch.bytes() && LastIndexOf(at) == batch.last_index();
  return same ? Status() : differs;
}

void Sublog::ApplyMove(const BatchHeader& batch, Position at) {
  const size_t found = Find(std::max(batch.first_index, log_start_.index + 1));
  BatchEntry& entry = batches_[found];
  SCRIPTORIUM_ASSERT(entry.hole() || (entry.first_index == batch.first_index && entry.bytes == batch.bytes()),
                     "a moved batch replaces a batch with the same first index and size");
  const BatchEntry moved = EntryOf(batch, at);
  Keep(moved);
  Forget(entry);
  damaged_.erase(batch.first_index);
  NoteBody(batch);
  if (!entry.hole()) {
    entry = moved;
    return;
  }
  // The batch fills part of a hole. What remains of the hole before and after the batch becomes two smaller holes.
  const BatchEntry before = entry;
  const uint64_t last = LastIndexOf(found);
  entry = moved;
  auto next = batches_.begin() + static_cast<ptrdiff_t>(found) + 1;
  if (batch.last_index() < last) next = batches_.insert(next, {batch.last_index() + 1, 0, 0, 0});
  if (before.first_index < batch.first_index) {
    batches_.insert(batches_.begin() + static_cast<ptrdiff_t>(found), before);
  }
}

std::deque<Sublog::Body>::const_iterator Sublog::BodiesFrom(uint64_t first_index) const {
  return std::partition_point(bodies_.begin(), bodies_.end(),
                              [&](const Body& body) { return body.first_index < first_index; });
}

// Notes the body of a batch anywhere in the log, in place of what was known about that batch.
void Sublog::NoteBody(const BatchHeader& batch) {
  const auto found = bodies_.begin() + (BodiesFrom(batch.first_index) - bodies_.cbegin());
  if (found != bodies_.end() && found->first_index == batch.first_index) {
    found->place = batch.body;
  } else if (batch.body.exists()) {
    bodies_.insert(found, {batch.first_index, batch.body});
  }
}

BodyPlace Sublog::BodyOf(size_t at) const {
  if (!batches_[at].is_bulk) return {};
  const auto found = BodiesFrom(batches_[at].first_index);
  return found != bodies_.end() && found->first_index == batches_[at].first_index ? found->place : BodyPlace();
}

bool Sublog::MarkDamaged(uint64_t first_index, Position at, std::optional<uint32_t> content_crc) {
  const uint64_t inside = std::max(first_index, log_start_.index + 1);
  if (inside > tail_.index) return false;
  const BatchEntry& entry = batches_[Find(inside)];
  if (entry.first_index != first_index || entry.segment != at.segment || entry.offset != at.offset) return false;
  return damaged_.emplace(first_index, content_crc).second;
}

Status Sublog::CheckRepair(const BatchHeader& batch) const {
  if (Status status = CheckMove(batch); !status.ok()) return status;
  const size_t at = Find(std::max(batch.first_index, log_start_.index + 1));
  if (!Unreadable(at)) return Status(Code::kBadOption, "index " + Number(batch.first_index) + " is not damaged");
  const auto known = damaged_.find(batch.first_index);
  if (known != damaged_.end() && known->second && *known->second != batch.content_crc) {
    return Status(Code::kBadOption, "the copy differs from the damaged batch at index " + Number(batch.first_index));
  }
  return Status();
}

BatchHeader Sublog::Recall(uint64_t sublog, uint64_t first_index) const {
  const uint64_t inside = std::max(first_index, log_start_.index + 1);
  const size_t at = Find(inside);
  SCRIPTORIUM_ASSERT(batches_[at].first_index == first_index && !batches_[at].hole(),
                     "a header is rebuilt only for a stored batch");
  BatchHeader batch{};
  batch.kind = std::binary_search(configurations_.begin(), configurations_.end(), first_index) ? kBatchConfiguration
                                                                                               : kBatchCommand;
  if (BodyOf(at).exists()) batch.kind = kBatchWithBody;
  batch.sublog = sublog;
  batch.term = TermAt(inside);
  batch.first_index = first_index;
  batch.count = CountOf(at);
  batch.content_bytes = batches_[at].bytes - static_cast<uint32_t>(kBatchHeaderBytes);
  return batch;
}

void Sublog::VisitDamage(const std::function<void(size_t at)>& visit) const {
  for (size_t at = 0; at < batches_.size(); ++at) {
    if (Unreadable(at)) visit(at);
  }
}

SublogBase Sublog::Base() const {
  return {log_start_,
          tail_,
          commit_hint_,
          hard_state_,
          {term_runs_.begin(), term_runs_.end()},
          {configurations_.begin(), configurations_.end()},
          value_};
}

void Sublog::Adopt(const SublogBase& base) {
  SCRIPTORIUM_ASSERT(batches_.empty(), "only a sublog without batches adopts a base");
  log_start_ = base.log_start;
  tail_ = base.tail;
  commit_hint_ = base.commit_hint;
  hard_state_ = base.hard_state;
  term_runs_.assign(base.term_runs.begin(), base.term_runs.end());
  configurations_.assign(base.configurations.begin(), base.configurations.end());
  if (tail_.index > log_start_.index) batches_.push_back({log_start_.index + 1, 0, 0, 0});
}

size_t Sublog::Find(uint64_t index) const {
  SCRIPTORIUM_ASSERT(index > log_start_.index && index <= tail_.index, "a batch is looked up within the log");
  const auto after =
      std::upper_bound(batches_.begin(), batches_.end(), index,
                       [](uint64_t wanted, const BatchEntry& entry) { return wanted < entry.first_index; });
  SCRIPTORIUM_ASSERT(after != batches_.begin(), "the batches of a log cover all its entries");
  return static_cast<size_t>(after - batches_.begin()) - 1;
}

uint64_t Sublog::TermAt(uint64_t index) const {
  SCRIPTORIUM_ASSERT(index >= log_start_.index && index <= tail_.index, "a term is looked up within the log");
  if (index == log_start_.index) return log_start_.term;
  const auto after = std::upper_bound(term_runs_.begin(), term_runs_.end(), index,
                                      [](uint64_t wanted, const TermRun& run) { return wanted < run.first_index; });
  SCRIPTORIUM_ASSERT(after != term_runs_.begin(), "every entry of a log has a term");
  return std::prev(after)->term;
}

const Sublog& LogIndex::Find(uint64_t sublog) const {
  static const Sublog& empty = *new Sublog();  // Never free this object: threads may still use it at process exit.
  const auto found = locations_.find(sublog);
  return found == locations_.end() ? empty : *found->second;
}

Status LogIndex::CheckMake(const std::set<uint64_t>& sublogs) const {
  size_t count = sublogs_.size();
  for (const uint64_t sublog : sublogs) {
    if (sublog > kMaxInteger) return Status(Code::kBadOption, "the number of a sublog must be below 2^53");
    if (!locations_.contains(sublog)) ++count;
  }
  return count > kMaxSublogs ? Status(Code::kBadOption, "a directory can hold at most 65536 sublogs") : Status();
}

Result<Sublog*> LogIndex::Make(uint64_t sublog) {
  const auto found = locations_.find(sublog);
  if (found != locations_.end()) return found->second;
  if (Status status = CheckMake({sublog}); !status.ok()) return status;
  Sublog* made = &sublogs_.emplace(sublog, Sublog(use_.get())).first->second;
  locations_.emplace(sublog, made);
  return made;
}

Status LogIndex::Replay(const Record& record, Position block) {
  if (!HoldsBatch(record.type)) {
    return ReplaySmall(record.type, record.sublog, record.payload);
  }
  Result<BatchHeader> batch = ParseBatchHeader(record.payload);
  if (!batch.ok()) return batch.status();
  if (batch.value().bytes() != record.payload.size() || batch.value().sublog != record.sublog) {
    return Status(Code::kCorrupt, "a record has the wrong length for its type");
  }
  return ReplayBatch(batch.value(), record.type == RecordType::kMovedBatch,
                     {block.segment, block.offset + record.offset});
}

Status LogIndex::Replay(const FooterEntry& entry, uint32_t segment) {
  if (!HoldsBatch(entry.type)) {
    return ReplaySmall(entry.type, entry.sublog, entry.payload);
  }
  return ReplayBatch(entry.batch, entry.type == RecordType::kMovedBatch, {segment, entry.offset});
}

void LogIndex::NoteChange(uint64_t sublog, uint64_t cut_from) {
  if (!changes_) return;
  uint64_t& lowest = changes_->try_emplace(sublog, kNoCut).first->second;
  lowest = std::min(lowest, cut_from);
}

Status LogIndex::ReplayBatch(const BatchHeader& batch, bool moved, Position at) {
  Result<Sublog*> log = Make(batch.sublog);
  if (!log.ok()) return log.status();
  if (Status status = moved ? log.value()->CheckMove(batch) : log.value()->CheckAppend(batch); !status.ok()) {
    return status;
  }
  if (moved) {
    log.value()->ApplyMove(batch, at);
  } else {
    log.value()->ApplyAppend(batch, at);
    NoteChange(batch.sublog);
  }
  // The block of a damaged batch that compaction has moved passes its checksum, so only the batch's header tells.
  // Likewise, a footer lists no body for a batch whose head was damaged when the footer was written.
  const bool lacks_body = batch.kind == kBatchWithBody && !batch.body.exists();
  if (batch.lost() || lacks_body) log.value()->MarkDamaged(batch.first_index, at, std::nullopt);
  return Status();
}

Status LogIndex::ReplayBase(uint64_t sublog, const SublogBase& base, bool adopt) {
  Result<Sublog*> log = Make(sublog);
  if (!log.ok()) return log.status();
  if (adopt ? log.value()->blank() : log.value()->Base() == base) {
    if (adopt) log.value()->Adopt(base);
    ApplyValue(*log.value(), base.value);
    return Status();
  }
  return Status(Code::kCorrupt, "the base record of sublog " + Number(sublog) + " contradicts the records before it");
}

Status LogIndex::CheckValue(const Sublog& log, size_t bytes) const {
  if (bytes > kMaxValueBytes) {
    return Status(Code::kTooLarge, "a value of " + Number(bytes) + " bytes; the limit is " + Number(kMaxValueBytes));
  }
  if (value_bytes_ - log.value_.size() + bytes <= kMaxAllValueBytes) return Status();
  return Status(Code::kTooLarge,
                "the values of all logs would exceed " + Number(kMaxAllValueBytes) + " bytes; clear some values");
}

void LogIndex::ApplyValue(Sublog& log, std::span<const uint8_t> value) {
  SCRIPTORIUM_ASSERT(value.size() <= kMaxValueBytes, "the size of a value was checked before it is stored");
  SCRIPTORIUM_ASSERT(log.value_.size() <= value_bytes_, "the total size of the values includes each value");
  value_bytes_ = value_bytes_ - log.value_.size() + value.size();
  log.value_ = std::vector<uint8_t>(value.begin(), value.end());
}

std::vector<DamagedRange> LogIndex::Damage() const {
  std::vector<DamagedRange> damage;
  for (const auto& [sublog, log] : sublogs_) {
    log.VisitDamage([&, number = sublog, &held = log](size_t at) {
      const BatchEntry& entry = held.batches()[at];
      damage.push_back({number, entry.first_index, held.LastIndexOf(at), {entry.segment, entry.offset}});
    });
  }
  return damage;
}

size_t LogIndex::CountBases() const {
  return static_cast<size_t>(
      std::count_if(sublogs_.begin(), sublogs_.end(), [](const auto& sublog) { return !sublog.second.blank(); }));
}

std::vector<BasePayload> LogIndex::EncodeBases() const {
  std::vector<BasePayload> payloads{{0, EncodeBaseHead({CountBases()})}};
  for (const auto& [sublog, log] : sublogs_) {
    if (!log.blank()) payloads.push_back({sublog, EncodeSublogBase(log.Base())});
  }
  return payloads;
}

// Checks and applies a record that holds no batch.
Status LogIndex::ReplaySmall(RecordType type, uint64_t sublog, std::span<const uint8_t> payload) {
  const uint8_t* bytes = payload.data();
  const size_t size = payload.size();
  const Status wrong_size(Code::kCorrupt, "a record has the wrong length for its type");
  // Seal, footer and release records describe the journal and not a single sublog, so this index ignores them.
  if (type == RecordType::kSeal || type == RecordType::kFooter || type == RecordType::kRelease) return Status();
  Result<Sublog*> made = Make(sublog);
  if (!made.ok()) return made.status();
  Sublog& log = *made.value();
  NoteChange(sublog);
  switch (type) {
    case RecordType::kHardState: {
      if (size != kHardStateBytes) return wrong_size;
      HardState state{Load<uint64_t>(bytes), {}};
      std::memcpy(state.voted_for.data(), bytes + 8, state.voted_for.size());
      if (Status status = log.CheckHardState(state); !status.ok()) return status;
      log.ApplyHardState(state);
      return Status();
    }
    case RecordType::kTruncateSuffix: {
      if (size != kTruncateSuffixBytes) return wrong_size;
      const auto from = Load<uint64_t>(bytes);
      if (Status status = log.CheckTruncateAnywhere(from); !status.ok()) return status;
      if (from <= log.tail().index) NoteChange(sublog, from);
      log.ApplyTruncateSuffix(from);
      return Status();
    }
    case RecordType::kTruncatePrefix: {
      if (size != kTruncatePrefixBytes) return wrong_size;
      const IndexTerm start{Load<uint64_t>(bytes), Load<uint64_t>(bytes + 8)};
      if (Status status = log.CheckTruncatePrefix(start); !status.ok()) return status;
      log.ApplyTruncatePrefix(start);
      return Status();
    }
    case RecordType::kCommitHint: {
      if (size != kCommitHintBytes) return wrong_size;
      log.ApplyCommitHint({Load<uint64_t>(bytes), Load<uint64_t>(bytes + 8)});
      return Status();
    }
    case RecordType::kValue: {
      if (Status status = CheckValue(log, size); !status.ok()) return status;
      ApplyValue(log, payload);
      return Status();
    }
    default:
      return Status(Code::kCorrupt, "unexpected record of type " + Number(static_cast<uint64_t>(type)));
  }
}

std::array<uint8_t, kHardStateBytes> EncodeHardState(const HardState& state) {
  std::array<uint8_t, kHardStateBytes> bytes{};
  Store<uint64_t>(bytes.data(), state.term);
  std::memcpy(bytes.data() + 8, state.voted_for.data(), state.voted_for.size());
  return bytes;
}

std::array<uint8_t, kTruncateSuffixBytes> EncodeTruncateSuffix(uint64_t from) {
  std::array<uint8_t, kTruncateSuffixBytes> bytes{};
  Store<uint64_t>(bytes.data(), from);
  return bytes;
}

std::array<uint8_t, kTruncatePrefixBytes> EncodeIndexTerm(IndexTerm value) {
  std::array<uint8_t, kTruncatePrefixBytes> bytes{};
  Store<uint64_t>(bytes.data(), value.index);
  Store<uint64_t>(bytes.data() + 8, value.term);
  return bytes;
}

}  // namespace scriptorium
