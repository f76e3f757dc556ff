// Plans and checks reads of the journal, for Journal and JournalView. These functions look up the requested batches in
// the log index, group them into disk requests, and check the bytes that the disk returns.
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
    // If not 0, only this many bytes are read, and are returned as the stub of the batch (format/batch.h). The stub
    // lacks the batch's content for a data blob, and says only where that content belongs.
    uint32_t stub_bytes = 0;
    // The most entries to return from the batch. A truncation can remove entries that the batch on disk still contains.
    uint32_t count = UINT32_MAX;

    bool as_stub() const { return stub_bytes != 0; }
    uint32_t read_bytes() const { return as_stub() ? stub_bytes : bytes; }
  };
  size_t bytes = 0;           // Size of the read's result.
  bool is_unstamped = false;  // If true, the returned batches say sublog 0, as they did before they were stored.
  std::vector<Piece> pieces;
};

// Plans a forward read of whole batches, starting with the batch that contains `from_index`, and ending at the latest
// with the batch that contains `to_index`. Takes only batches that are stored before `durable_end`. The read is limited
// to `max_bytes`, but its first batch is taken whatever its size. With `as_stubs`, only the stub of each bulk batch is
// read.
Result<ReadPlan> PlanFrom(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t from_index,
                          size_t max_bytes, bool as_stubs, uint64_t to_index = UINT64_MAX);
// Like PlanFrom(), but plans backwards: the read ends with the batch that contains `last_index`, and includes as many
// of the preceding batches as `max_bytes` allows, down to the batch that contains `first_index`.
Result<ReadPlan> PlanThrough(const LogIndex& index, Position durable_end, uint64_t sublog, uint64_t last_index,
                             size_t max_bytes, uint64_t first_index = 0);

// One disk request, which covers several pieces that are near each other in one segment.
struct ReadSpan {
  size_t end;       // Position in ReadPlan::pieces after the last piece that the request covers.
  uint32_t offset;  // Aligned offset of the request in the segment.
  size_t bytes;     // Aligned length of the request.
};
// Returns the request that reads piece number `at`. The request also covers the following pieces, as long as the gaps
// between them are worth reading and the request does not grow too large.
ReadSpan SpanFrom(const ReadPlan& plan, size_t at, uint32_t alignment);
// Returns how many bytes the disk must move for `plan`, including the gaps that its requests cover.
size_t DiskBytesOf(const ReadPlan& plan, uint32_t alignment);

// Returns CORRUPT unless `bytes` are the batch that `piece` names.
Status CheckStored(std::span<const uint8_t> bytes, const ReadPlan::Piece& piece, const std::string& path);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_READ_PLAN_H_
