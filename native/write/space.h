// Remembers whether the journal cannot write because of a shortage of disk space, file descriptors or memory, and when
// to try again. Only another attempt can show that a shortage has ended, so the class stores the result of the last
// attempt. The pause between attempts doubles from 0.1 to 5 seconds. Not thread-safe.
#ifndef SCRIPTORIUM_SPACE_H_
#define SCRIPTORIUM_SPACE_H_

#include <chrono>
#include <cstdint>

#include "base/status.h"

namespace scriptorium {

class Space {
 public:
  using Clock = std::chrono::steady_clock;

  // Records the result (`made`) of an attempt to write or to create a segment. Returns true if a shortage has begun or
  // ended. If the attempt failed for an unrelated reason, an existing shortage goes on, and `next_try` is postponed.
  bool Tried(const Status& made, Clock::time_point now);
  // Call this after disk space was freed. The next attempt is then due immediately.
  void Freed();

  // Returns NO_SPACE or RESOURCE_EXHAUSTED, with the cause, during a shortage. Otherwise returns OK.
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

// Returns the size of a segment's reserve: its last bytes, which new batches may not use until the next segment has its
// disk space. It is kept for votes and truncations. `capacity` is the number of bytes that a segment has for blocks.
uint64_t ReservedBytes(uint64_t capacity, uint32_t alignment);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SPACE_H_
