// Counts the bytes of each segment that are still part of a log. Segments before the first such segment can be freed.
#ifndef SCRIPTORIUM_SEGMENT_USE_H_
#define SCRIPTORIUM_SEGMENT_USE_H_

#include <cstdint>
#include <map>

namespace scriptorium {

class SegmentUse {
 public:
  // Adds a batch to the live bytes of its segment. Ignores segment 0, which means that no segment holds the batch.
  void Keep(uint32_t segment, uint32_t bytes) {
    if (segment != 0) live_bytes_[segment] += bytes;
  }
  void Forget(uint32_t segment, uint32_t bytes) {
    const auto found = live_bytes_.find(segment);
    if (found != live_bytes_.end() && (found->second -= bytes) == 0) live_bytes_.erase(found);
  }
  // Live bytes by segment number. Segments without live batches are not listed.
  const std::map<uint32_t, uint64_t>& live_bytes() const { return live_bytes_; }

 private:
  std::map<uint32_t, uint64_t> live_bytes_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_USE_H_
