// Chooses the batches for a read from the index, and checks what the disk returns for them.
#ifndef SCRIPTORIUM_READ_PLAN_H_
#define SCRIPTORIUM_READ_PLAN_H_

#include <span>
#include <string>
#include <vector>

#include "index/log_index.h"

namespace scriptorium {

// The batches that one read returns, in log order, with their places on disk.
struct ReadPlan {
  // One batch.
  struct Piece {
    uint64_t sublog;
    uint64_t first_index;
    uint32_t segment;
    uint32_t offset;
    uint32_t bytes;
    // If true, only the batch's stub is read. A bulk batch holds part of an out-of-line value or other bulk data. Its
    // stub is its first kStubBytes, which say where that data belongs, without the data (format/batch.h).
    bool as_stub = false;
    uint32_t count = UINT32_MAX;  // Number of entries to return. Lower than stored if a truncation cut the batch.

    uint32_t read_bytes() const { return as_stub ? kStubBytes : bytes; }
  };
  size_t bytes = 0;  // Size of the read's result.
  std::vector<Piece> pieces;
};

// Plans a forward read of whole batches, starting with the batch that contains `from_index`. Takes only batches that
// are stored before `durable_end`, and stops at `max_bytes`, but always takes the first batch. With `as_stubs`, only
// the stub of each bulk batch is read.
Result<ReadPlan> PlanFrom(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t from_index,
                          size_t max_bytes, bool as_stubs);
// Like PlanFrom(), but the read ends with the batch that contains `last_index`, and reaches back up to `max_bytes`.
Result<ReadPlan> PlanThrough(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t last_index,
                             size_t max_bytes);

// One disk request, which covers several pieces that are near each other in one segment.
struct ReadSpan {
  size_t end;       // Position in ReadPlan::pieces after the last piece that the request covers.
  uint32_t offset;  // Aligned offset of the request in the segment.
  size_t bytes;     // Aligned length of the request.
};
// Returns the request that reads piece number `at` and as many of the following pieces as is worthwhile.
ReadSpan SpanFrom(const ReadPlan& plan, size_t at, uint32_t alignment);

// Returns CORRUPT unless `bytes` are the batch that `piece` names.
Status CheckStored(std::span<const uint8_t> bytes, const ReadPlan::Piece& piece, const std::string& path);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_READ_PLAN_H_
