// Counts, for each segment, the bytes of the batches that are still part of a log. These are the segment's live bytes.
// The journal uses the counts to free disk space: it can free all segments before the oldest one that has live bytes.
// The bytes of batches that were truncated or moved away are the segment's dead bytes, which compaction can win back.
#ifndef SCRIPTORIUM_SEGMENT_USE_H_
#define SCRIPTORIUM_SEGMENT_USE_H_

#include <cstdint>
#include <map>

#include "base/assert.h"

namespace scriptorium {

class SegmentUse {
 public:
  // Adds a batch to the live bytes of its segment. Ignores segment 0, which means that no segment holds the batch.
  void Keep(uint32_t segment, uint32_t bytes, bool is_bulk) {
    if (segment == 0) return;
    live_bytes_[segment] += bytes;
    if (is_bulk) bulk_bytes_[segment] += bytes;
    total_bytes_ += bytes;
    ++total_batches_;
  }
  // Subtracts a batch from the live bytes of its segment, after the batch was truncated or moved to another segment.
  void Forget(uint32_t segment, uint32_t bytes, bool is_bulk) {
    if (segment == 0) return;
    const auto found = live_bytes_.find(segment);
    SCRIPTORIUM_ASSERT(found != live_bytes_.end() && found->second >= bytes,
                       "the live bytes of a segment include each of its batches");
    total_bytes_ -= bytes;
    --total_batches_;
    if (is_bulk && (bulk_bytes_[segment] -= bytes) == 0) bulk_bytes_.erase(segment);
    dead_bytes_[segment] += bytes;
    if ((found->second -= bytes) > 0) return;
    live_bytes_.erase(found);
    const uint32_t oldest = live_bytes_.empty() ? segment : live_bytes_.begin()->first;
    dead_bytes_.erase(dead_bytes_.begin(), dead_bytes_.lower_bound(oldest));
  }
  // Live bytes by segment number. Segments without live batches are not listed.
  const std::map<uint32_t, uint64_t>& live_bytes() const { return live_bytes_; }
  // Returns how many of a segment's live bytes belong to bulk batches (see IsBulk() in format/batch.h).
  uint64_t BulkBytesIn(uint32_t segment) const {
    const auto found = bulk_bytes_.find(segment);
    return found == bulk_bytes_.end() ? 0 : found->second;
  }
  // Dead bytes by segment number. Segments before the oldest one with live bytes may be missing.
  const std::map<uint32_t, uint64_t>& dead_bytes() const { return dead_bytes_; }
  // The size and the number of the live batches in all segments.
  uint64_t total_bytes() const { return total_bytes_; }
  uint64_t total_batches() const { return total_batches_; }

 private:
  std::map<uint32_t, uint64_t> live_bytes_;
  std::map<uint32_t, uint64_t> bulk_bytes_;
  std::map<uint32_t, uint64_t> dead_bytes_;
  uint64_t total_bytes_ = 0;
  uint64_t total_batches_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_USE_H_
