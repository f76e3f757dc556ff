// Implements DiskOrder (disk_order.h), which merges the batches of all sublogs by their places on the disk.
#include "journal/disk_order.h"

#include <algorithm>

namespace scriptorium {

DiskOrder::DiskOrder(const LogIndex& index, uint64_t sublog_limit) {
  for (const auto& [sublog, log] : index.sublogs()) {
    if (sublog >= sublog_limit || log.batches().empty()) continue;
    cursors_.push({0, log.batches().front().place(), sublog, log.log_start().index + 1, log.tail().index});
  }
}

ReadPlan DiskOrder::Next(const LogIndex& index, Position durable_end, size_t max_bytes) {
  // A batch is read with its padding, or else with a request of its own. Either costs about this many more bytes.
  constexpr size_t kMaxCountedGapBytes = 8 << 10;
  ReadPlan plan;
  Position end;
  for (size_t covered = 0; covered < max_bytes && !cursors_.empty();) {
    Cursor cursor = cursors_.top();
    cursors_.pop();
    const Sublog& log = index.Find(cursor.sublog);
    const uint64_t first = std::max(cursor.next_index, log.log_start().index + 1);
    const uint64_t last = std::min(cursor.last_index, log.tail().index);
    if (first > last) continue;
    const size_t at = log.Find(first);
    const BatchEntry& entry = log.batches()[at];
    if (entry.place() >= durable_end) continue;
    plan.pieces.push_back(
        {cursor.sublog, entry.first_index, entry.segment, entry.offset, entry.bytes, 0, log.CountOf(at)});
    plan.bytes += entry.bytes;
    covered += entry.bytes + std::min<uint64_t>(entry.place().Encode() - end.Encode(), kMaxCountedGapBytes);
    end = {entry.segment, entry.offset + entry.bytes};
    if (log.LastIndexOf(at) >= last) continue;
    cursor.next_index = log.LastIndexOf(at) + 1;
    const Position next = log.batches()[at + 1].place();
    if (next < cursor.at) ++cursor.sweep;
    cursor.at = next;
    cursors_.push(cursor);
  }
  return plan;
}

}  // namespace scriptorium
