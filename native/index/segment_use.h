// Counts, for each segment, the bytes of the batches that are still part of a log. These are the segment's live bytes.
// The journal uses the counts to free disk space: it can free all segments before the oldest one that has live bytes.
#ifndef SCRIPTORIUM_SEGMENT_USE_H_
#define SCRIPTORIUM_SEGMENT_USE_H_

#include <cstdint>
#include <map>

#include "base/assert.h"

namespace scriptorium {

class SegmentUse {
 public:
  // Adds a batch to the live bytes of its segment. Ignores segment 0, which means that no segment holds the batch.
  void Keep(uint32_t segment, uint32_t bytes) {
    if (segment != 0) live_bytes_[segment] += bytes;
  }
  // Subtracts a batch from the live bytes of its segment, after the batch was truncated or moved to another segment.
  void Forget(uint32_t segment, uint32_t bytes) {
    if (segment == 0) return;
    const auto found = live_bytes_.find(segment);
    SCRIPTORIUM_ASSERT(found != live_bytes_.end() && found->second >= bytes,
                       "the live bytes of a segment include each of its batches");
    if ((found->second -= bytes) == 0) live_bytes_.erase(found);
  }
  // Live bytes by segment number. Segments without live batches are not listed.
  const std::map<uint32_t, uint64_t>& live_bytes() const { return live_bytes_; }

 private:
  std::map<uint32_t, uint64_t> live_bytes_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_USE_H_
