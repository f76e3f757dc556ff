// Visits the batches of all sublogs in one pass over the disk.
//
// The batches of many sublogs lie interleaved on the disk. Reading one sublog after the other would take a request for
// each batch, or read each part of the disk once for every sublog. So DiskOrder keeps a cursor in every sublog, and
// always advances the cursor whose batch is stored first. Each sublog is still visited in the order of its indexes.
//
// Compaction can move the first batches of a sublog behind its later ones. A cursor that has to go back waits until the
// other cursors have reached the end of the disk. All waiting cursors then make a further sweep together.
//
// A DiskOrder holds no pointer into the index, so the index may change between two calls.
#ifndef SCRIPTORIUM_DISK_ORDER_H_
#define SCRIPTORIUM_DISK_ORDER_H_

#include <functional>
#include <queue>
#include <vector>

#include "journal/read_plan.h"

namespace scriptorium {

class DiskOrder {
 public:
  // Will visit the batches that `index` has now, in the sublogs whose numbers are below `sublog_limit`.
  explicit DiskOrder(const LogIndex& index, uint64_t sublog_limit = UINT64_MAX);

  // Plans the read of the next batches, which cover about `max_bytes` of the disk. The plan is empty after the last
  // batch. Batches that were truncated meanwhile, or that are not stored before `durable_end`, are left out. Batches
  // that are known to be damaged are not, so their read fails.
  ReadPlan Next(const LogIndex& index, Position durable_end, size_t max_bytes);

 private:
  struct Cursor {
    uint32_t sweep;
    Position at;  // Where the batch with `next_index` was stored when the cursor reached it.
    uint64_t sublog;
    uint64_t next_index;
    uint64_t last_index;

    auto operator<=>(const Cursor&) const = default;
  };

  std::priority_queue<Cursor, std::vector<Cursor>, std::greater<>> cursors_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_DISK_ORDER_H_
