// Remembers whether a new segment can be made, or whether disk space, descriptors or memory are missing. Only an
// attempt shows this, so the class stores the last result. Not thread-safe.
#ifndef SCRIPTORIUM_SPACE_H_
#define SCRIPTORIUM_SPACE_H_

#include <chrono>
#include <cstdint>

#include "base/status.h"

namespace scriptorium {

class Space {
 public:
  using Clock = std::chrono::steady_clock;

  // Stores whether a disk write lacked space, memory or descriptors. Returns true on a change. Other errors only delay
  // the next try.
  bool Tried(const Status& made, Clock::time_point now);
  void Freed();

  // Returns NO_SPACE or RESOURCE_EXHAUSTED with the cause while resources are missing, else OK.
  const Status& shortage() const { return shortage_; }
  bool is_short() const { return !shortage_.ok(); }
  Clock::time_point next_try() const { return next_try_; }

  static constexpr std::chrono::milliseconds kFirstPause{100};
  static constexpr std::chrono::milliseconds kLongestPause{5000};

 private:
  Status shortage_;
  Clock::duration pause_ = kFirstPause;
  Clock::time_point next_try_;
};

// Bytes at a segment's end that are reserved for terms, votes and truncations until the next segment has its disk
// space.
uint64_t ReservedBytes(uint64_t capacity, uint32_t alignment);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SPACE_H_
