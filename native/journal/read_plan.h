// Chooses the batches for a read from the index, and checks what the disk returns for them.
#ifndef SCRIPTORIUM_READ_PLAN_H_
#define SCRIPTORIUM_READ_PLAN_H_

#include <span>
#include <string>
#include <vector>

#include "index/log_index.h"

namespace scriptorium {

struct ReadPlan {
  struct Piece {
    uint64_t sublog;
    uint64_t first_index;
    uint32_t segment;
    uint32_t offset;
    uint32_t bytes;
    bool as_stub = false;
    uint32_t count = UINT32_MAX;  // Entries that were not cut off the batch.

    uint32_t read_bytes() const { return as_stub ? kStubBytes : bytes; }
  };
  size_t bytes = 0;
  std::vector<Piece> pieces;
};

// Plans a read of whole batches that lie before `durable_end`, from the one with `from_index` on. Only that one may
// exceed `max_bytes`. With `as_stubs`, only the stub of each bulk batch is read.
Result<ReadPlan> PlanFrom(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t from_index,
                          size_t max_bytes, bool as_stubs);
// The same for the batches up to the one with `last_index`, in the order of the log.
Result<ReadPlan> PlanThrough(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t last_index,
                             size_t max_bytes);

// Pieces that one request to the disk reads: those before number `end`, in `bytes` from `offset` of their segment.
struct ReadSpan {
  size_t end;
  uint32_t offset;
  size_t bytes;
};
ReadSpan SpanFrom(const ReadPlan& plan, size_t at, uint32_t alignment);

// Returns CORRUPT unless `bytes` are the batch that `piece` names.
Status CheckStored(std::span<const uint8_t> bytes, const ReadPlan::Piece& piece, const std::string& path);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_READ_PLAN_H_
