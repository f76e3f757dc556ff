// Implements the planning of reads (read_plan.h). Nothing here touches the disk.
#include "journal/read_plan.h"

#include <algorithm>

#include "base/assert.h"

namespace scriptorium {
namespace {

constexpr uint32_t kMaxSpanBytes = 4 << 20;
// A disk moves this many bytes in about the time that a further request would take.
constexpr uint32_t kMaxGapBytes = 64 << 10;
// Blocks are padded to a multiple of this size on nearly all disks.
constexpr uint32_t kUsualBlockBytes = 4096;

// Returns whether one request should cover `next` and the `gap` bytes in front of it.
//
// A gap holds padding, or the batches of other sublogs. A reader of many sublogs reads those batches again for each
// sublog, so a gap may be only as large as the batch for which it is read. The exception is a batch at the start of
// its block. Few batches are there, and the gap of a sublog that is alone in its journal is then mere padding: the rest
// of the previous block, and perhaps a seal.
bool IsWorthJoining(const ReadPlan::Piece& next, uint32_t gap, uint32_t alignment) {
  const bool starts_block = next.offset % kUsualBlockBytes < kSectorBytes;
  return gap <=
         std::max({alignment, std::min(next.read_bytes(), kMaxGapBytes), starts_block ? 2 * kUsualBlockBytes : 0});
}

}  // namespace

Result<ReadPlan> PlanFrom(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t from_index,
                          size_t max_bytes, bool as_stubs, uint64_t to_index) {
  const Sublog& log = index.Find(sublog);
  if (from_index <= log.log_start().index) {
    return Status(Code::kRangeGone, "index " + std::to_string(from_index) + " is gone: the log starts after index " +
                                        std::to_string(log.log_start().index));
  }
  // With `as_stubs`, only the first bytes of a bulk batch are read, its stub. A stub is tiny, but reading it still
  // takes a disk request. So up to this much of what it leaves out counts toward `max_bytes`.
  constexpr size_t kStubCostBytes = 16 << 10;
  size_t cost_bytes = 0;
  ReadPlan plan;
  if (from_index <= log.tail().index) {
    for (size_t at = log.Find(from_index); at < log.batches().size(); ++at) {
      const BatchEntry& entry = log.batches()[at];
      if (entry.first_index > to_index) break;
      if (log.Unreadable(at)) {
        if (!plan.pieces.empty()) break;
        return Status(Code::kCorrupt, "entries " + std::to_string(entry.first_index) + " to " +
                                          std::to_string(log.LastIndexOf(at)) + " of log " + std::to_string(sublog) +
                                          " are damaged on this disk");
      }
      // Read only durable batches: a crash may still remove batches that are not durable yet (R6).
      if (Position{entry.segment, entry.offset} >= durable_end) break;
      SCRIPTORIUM_ASSERT(log.LastIndexOf(at) >= entry.first_index, "every batch in the index has an entry");
      const uint32_t stub_bytes =
          as_stubs && entry.is_bulk ? std::max<uint32_t>(log.BodyOf(at).head_bytes, kStubBytes) : 0;
      const ReadPlan::Piece piece{sublog,      entry.first_index, entry.segment,  entry.offset,
                                  entry.bytes, stub_bytes,        log.CountOf(at)};
      cost_bytes += std::min<size_t>(entry.bytes, piece.read_bytes() + kStubCostBytes);
      if (!plan.pieces.empty() && cost_bytes > max_bytes) break;
      plan.pieces.push_back(piece);
      plan.bytes += piece.read_bytes();
    }
  }
  if (plan.pieces.empty()) {
    return Status(Code::kBeyondTail, "index " + std::to_string(from_index) + " is not yet written, or not yet durable");
  }
  return plan;
}

Result<ReadPlan> PlanThrough(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t last_index,
                             size_t max_bytes, uint64_t first_index) {
  Result<ReadPlan> last = PlanFrom(index, durable_end, sublog, last_index, 0, false);
  if (!last.ok()) return last;
  const Sublog& log = index.Find(sublog);
  size_t bytes = last.value().bytes;
  size_t at = log.Find(last_index);
  for (; at > 0 && log.batches()[at].first_index > first_index && !log.Unreadable(at - 1); --at) {
    const BatchEntry& before = log.batches()[at - 1];
    if (bytes + before.bytes > max_bytes || Position{before.segment, before.offset} >= durable_end) break;
    bytes += before.bytes;
  }
  const uint64_t from_index = std::max(log.batches()[at].first_index, log.log_start().index + 1);
  Result<ReadPlan> plan = PlanFrom(index, durable_end, sublog, from_index, bytes, false);
  SCRIPTORIUM_ASSERT(plan.ok() && plan.value().pieces.back().first_index == last.value().pieces.back().first_index,
                     "a backward read ends with the batch that was asked for");
  return plan;
}

ReadSpan SpanFrom(const ReadPlan& plan, size_t at, uint32_t alignment) {
  SCRIPTORIUM_ASSERT(at < plan.pieces.size() && plan.pieces[at].segment != 0, "a read starts at a stored batch");
  const ReadPlan::Piece& first = plan.pieces[at];
  const auto begin = static_cast<uint32_t>(RoundDown(first.offset, alignment));
  uint32_t end = first.offset + first.read_bytes();
  size_t last = at + 1;
  for (; last < plan.pieces.size(); ++last) {
    const ReadPlan::Piece& next = plan.pieces[last];
    const bool near =
        next.segment == first.segment && next.offset >= end && IsWorthJoining(next, next.offset - end, alignment);
    if (!near || next.offset + next.read_bytes() - begin > kMaxSpanBytes) break;
    end = next.offset + next.read_bytes();
  }
  return {last, begin, RoundUp(end - begin, alignment)};
}

size_t DiskBytesOf(const ReadPlan& plan, uint32_t alignment) {
  size_t bytes = 0;
  for (size_t at = 0; at < plan.pieces.size();) {
    const ReadSpan span = SpanFrom(plan, at, alignment);
    bytes += span.bytes;
    at = span.end;
  }
  return bytes;
}

Status CheckStored(std::span<const uint8_t> bytes, const ReadPlan::Piece& piece, const std::string& path) {
  Result<BatchHeader> batch = ParseBatch(bytes);
  const bool is_same =
      batch.ok() && batch.value().sublog == piece.sublog && batch.value().first_index == piece.first_index;
  if (is_same) return Status();
  const std::string why = batch.ok() ? "another batch is in its place" : batch.status().message();
  return Status::At(Code::kCorrupt, path, piece.offset,
                    "the batch from entry " + std::to_string(piece.first_index) + " of log " +
                        std::to_string(piece.sublog) + " is damaged on this disk (" + why + ")");
}

}  // namespace scriptorium
