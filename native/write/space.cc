// Implements Space (space.h), and sets the size of the reserve at the end of each segment.
#include "write/space.h"

#include <algorithm>

namespace scriptorium {
namespace {

// The reserve has room for this many blocks of the smallest size, `alignment` bytes. But it takes at most 1/8 of the
// segment, because a small segment would otherwise have no room left for log entries.
constexpr uint64_t kReservedBlocks = 256;
constexpr uint64_t kLargestShare = 8;

}  // namespace

bool Space::Tried(const Status& made, Clock::time_point now) {
  const bool lacked = is_short();
  if (made.is_short()) {
    shortage_ = made;
    next_try_ = now + pause_;
    pause_ = std::min<Clock::duration>(2 * pause_, kLongestPause);
  } else if (made.ok()) {
    shortage_ = Status();
    pause_ = kFirstPause;
  } else if (is_short()) {
    next_try_ = now + pause_;  // An unrelated error does not show whether the shortage has ended, so retry later.
  }
  return is_short() != lacked;
}

void Space::Freed() {
  pause_ = kFirstPause;
  next_try_ = Clock::time_point();
}

uint64_t ReservedBytes(uint64_t capacity, uint32_t alignment) {
  return std::min(kReservedBlocks * alignment, capacity / kLargestShare);
}

}  // namespace scriptorium
