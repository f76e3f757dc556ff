// Implements FastPath (fast_path.h). It must accept appends and reply to them exactly as src/core/scribe/core.ts would.
//
// Take care when editing: test/native/mutants.test.ts and test/tools/stress/mutants.ts plant bugs in this file by
// replacing pieces of its text.
#include "link/fast_path.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "format/batch.h"
#include "link/append_layout.h"

namespace scriptorium {
namespace {

// The layout of the entries in a batch, as src/wire/batch/entries.ts and session-header.ts define it. Each entry begins
// with a 32-bit length, whose two top bits say which headers follow.
constexpr size_t kEntryLengthBytes = 4;
constexpr uint32_t kHasSession = 0x8000'0000;
constexpr size_t kSessionHeaderBytes = 24;
constexpr uint32_t kHasOutOfLineValue = 0x4000'0000;
constexpr size_t kMaxEntryBytes = 1 << 20;

uint64_t Load48(const uint8_t* from) { return Load<uint32_t>(from) | uint64_t{Load<uint16_t>(from + 4)} << 32; }

// A session header marks the first entry of one client call, which can span several entries. Returns the number of
// entries in that call, or 0 if the header is invalid. This is a port of countInCall() in session-header.ts, which
// explains the offsets and the checks.
uint32_t CountInCall(const uint8_t* header) {
  const uint32_t count = Load<uint32_t>(header + 20);
  return Load48(header + 10) > Load<uint32_t>(header + 16) && (count == 1 || Load48(header) > 0) ? count : 0;
}

// True if `section` consists of exactly `wanted` well-formed entries, and every client call in it is complete (N05).
bool HasEntries(std::span<const uint8_t> section, uint64_t wanted) {
  uint64_t count = 0;
  uint64_t call_end = 0;
  for (; !section.empty(); ++count) {
    if (section.size() < kEntryLengthBytes) return false;
    const uint32_t word = Load<uint32_t>(section.data());
    const size_t head = (word & kHasSession ? kSessionHeaderBytes : 0) + (word & kHasOutOfLineValue ? kPlaceBytes : 0);
    const size_t length = word & ~(kHasSession | kHasOutOfLineValue);
    section = section.subspan(kEntryLengthBytes);
    if (length < head || length > kMaxEntryBytes + head || length > section.size()) return false;
    if (word & kHasSession) {
      const uint32_t in_call = CountInCall(section.data());
      if (in_call == 0 || count < call_end) return false;
      call_end = count + in_call;
    }
    section = section.subspan(length);
  }
  return count == wanted && count >= call_end;
}

// True for a well-formed batch of commands, bulk data or synthetic load. A stub is not well-formed.
bool IsWholeLoad(const BatchHeader& batch, std::span<const uint8_t> bytes) {
  if (IsBulk(batch.kind)) return IsWholeBulk(batch, bytes);
  if (batch.kind == kBatchWithBody) {
    return batch.body.exists() &&
           HasEntries(bytes.first(batch.body.head_bytes).subspan(kHeadEntriesOffset), batch.count);
  }
  return (batch.kind == kBatchCommand || batch.kind == kBatchSynthetic) &&
         HasEntries(bytes.subspan(kBatchHeaderBytes, batch.content_bytes), batch.count);
}

}  // namespace

FastPath::FastPath(const Grant& grant, Effects& effects)
    : effects_(effects),
      state_(grant),
      unfinished_(grant.unfinished.begin(), grant.unfinished.end()),
      finished_{0, grant.durable},
      reported_write_sequence_(unfinished_.empty() ? 0 : unfinished_.back().write_sequence) {}

void FastPath::Renew(double until_millis, uint64_t headroom_bytes) {
  until_millis_ = until_millis;
  headroom_bytes_ = headroom_bytes;
}

bool FastPath::Take(std::span<const uint8_t> frame, double now_millis) {
  using namespace layout::append;
  if (now_millis >= until_millis_ || !IsContinuation(frame)) return false;
  const std::span<const uint8_t> batches = frame.subspan(kBatches);
  const std::optional<uint64_t> tail = TailAfter(batches);
  if (!tail) return false;
  if (!batches.empty()) {
    if (state_.quota_bytes == 0) return false;
    const uint64_t write_sequence = effects_.Append(batches, headroom_bytes_);
    if (write_sequence == 0) return false;
    SCRIPTORIUM_ASSERT(*tail > state_.tail, "appended batches extend the log");
    state_.tail = *tail;
    unfinished_.push_back({write_sequence, *tail});
    appended_bytes_ += batches.size();
    state_.quota_bytes -= std::min<uint64_t>(state_.quota_bytes, batches.size());
  }
  SCRIPTORIUM_ASSERT(*tail == state_.tail, "the log ends where the accepted append ends");
  contact_ = {Load<uint64_t>(&frame[kCommit]), Load<uint32_t>(&frame[kTimeout]), 0};
  contact_at_millis_ = now_millis;
  state_.round = std::max(state_.round, Load<uint64_t>(&frame[kRound]));
  // The leader sets the echo flag to ask for an immediate reply, for example to confirm a read.
  const bool is_echo = frame[kEcho] == 1;
  state_.commit = std::max(state_.commit, std::min(contact_->commit, *tail));
  SCRIPTORIUM_ASSERT(state_.commit <= state_.tail, "the commit index never advances beyond the log");
  // A read must not cause a disk write. So an append that only confirms a read leaves the commit index to be saved by
  // the next heartbeat or batch. If the journal has no space, continue without saving: the saved index is only a hint.
  const bool only_confirms_read = batches.empty() && is_echo;
  if (state_.commit > state_.saved_commit && !only_confirms_read) {
    state_.saved_commit = state_.commit;
    const uint64_t write_sequence = effects_.SaveCommitHint(state_.commit, state_.term);
    if (write_sequence != 0) unfinished_.push_back({write_sequence, *tail});
  }
  if (batches.empty() || is_echo) Reply();
  return true;
}

// True if `frame` is an intact `append` from the leader named in the grant, and directly follows the end of the log.
bool FastPath::IsContinuation(std::span<const uint8_t> frame) const {
  using namespace layout::append;
  if (!layout::HasHead(frame, kFrameType, kBatches)) return false;
  const auto number_at = [&](size_t offset) { return Load<uint64_t>(&frame[offset]); };
  if (number_at(layout::kTerm) != state_.term) return false;
  if (!std::equal(state_.incarnation.begin(), state_.incarnation.end(), &frame[layout::kIncarnation])) return false;
  if (number_at(kPrevIndex) != state_.tail || number_at(kPrevTerm) != state_.term) return false;
  // Leave a change of the lease's length to the core, so that the core always knows when the lease expires:
  // 1. Report() tells the core only about the newest append.
  // 2. If that append had a shorter lease, the core could vote while an earlier, longer lease is still valid.
  if (std::min<uint64_t>(Load<uint32_t>(&frame[kLease]), state_.max_lease_millis) != state_.lease_millis) return false;
  return number_at(kCommit) <= kMaxInteger && number_at(kRound) <= kMaxInteger && frame[kEcho] <= 1;
}

// Returns the last index that the log would have after appending `batches`. Returns nullopt if the core must handle the
// batches. The fast path accepts only well-formed batches of the current term that continue the log, and that hold
// commands, bulk data or synthetic load.
std::optional<uint64_t> FastPath::TailAfter(std::span<const uint8_t> batches) const {
  uint64_t tail = state_.tail;
  while (!batches.empty()) {
    const Result<BatchHeader> parsed = ParseBatchHeader(batches);
    if (!parsed.ok()) return std::nullopt;
    const BatchHeader& batch = parsed.value();
    if (batch.sublog != 0 || batch.term != state_.term || batch.timestamp_millis > kMaxInteger) return std::nullopt;
    if (batch.first_index != tail + 1) return std::nullopt;
    if (!IsWholeLoad(batch, batches)) return std::nullopt;
    tail = batch.last_index();
    batches = batches.subspan(batch.bytes());
  }
  return tail;
}

void FastPath::Durable(uint64_t write_sequence, uint64_t fsync_micros) {
  durable_write_sequence_ = write_sequence;
  if (unfinished_.empty() || unfinished_.front().write_sequence > write_sequence) return;
  for (; !unfinished_.empty() && unfinished_.front().write_sequence <= write_sequence; unfinished_.pop_front()) {
    finished_ = unfinished_.front();
  }
  state_.fsync_micros = fsync_micros;
  if (finished_.tail > state_.acknowledged) Reply();
}

// Sends an `appendReply`. It acknowledges only entries that are durable (R14).
void FastPath::Reply() {
  using namespace layout::reply;
  SCRIPTORIUM_ASSERT(finished_.write_sequence <= durable_write_sequence_, "a reply acknowledges only durable records");
  const uint64_t durable = finished_.tail;
  state_.acknowledged = std::max(state_.acknowledged, durable);
  uint8_t frame[kBytes] = {};
  Store<uint32_t>(frame + layout::kHeadBytes, kBytes);
  Store<uint32_t>(frame + layout::kType, kFrameType);
  Store<uint32_t>(frame + layout::kFrameBytes, kBytes);
  Store<uint64_t>(frame + layout::kTerm, state_.term);
  std::copy(state_.incarnation.begin(), state_.incarnation.end(), frame + layout::kIncarnation);
  Store<uint64_t>(frame + kDurableIndex, durable);
  Store<uint64_t>(frame + kDurableTerm, state_.term);
  Store<uint64_t>(frame + kRound, state_.round);
  Store<uint32_t>(frame + kLease, static_cast<uint32_t>(state_.lease_millis));
  Store<uint64_t>(frame + kFsync, state_.fsync_micros);
  Store<uint32_t>(frame, layout::HeadChecksum(frame, kBytes));
  effects_.Reply(frame);
}

FastPath::Progress FastPath::Report(double now_millis) {
  std::vector<Write> writes;
  const auto report = [&](const Write& write) {
    if (write.write_sequence <= reported_write_sequence_) return;
    reported_write_sequence_ = write.write_sequence;
    writes.push_back(write);
  };
  report(finished_);
  for (const Write& write : unfinished_) report(write);
  if (contact_) contact_->silent_millis = now_millis - contact_at_millis_;
  return {.writes = std::move(writes),
          .durable_write_sequence = durable_write_sequence_,
          .acknowledged = state_.acknowledged,
          .commit = state_.commit,
          .saved_commit = state_.saved_commit,
          .round = state_.round,
          .fsync_micros = state_.fsync_micros,
          .appended_bytes = std::exchange(appended_bytes_, 0),
          .heard = std::exchange(contact_, std::nullopt)};
}

}  // namespace scriptorium
