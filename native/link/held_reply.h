// The newest `appendReply` on one link of a leader. A reply that only says that more is durable changes nothing until a
// quorum has said so. It can therefore be held back, and the next one replaces it. To the protocol that is a delay or a
// loss, which it tolerates (R15).
#ifndef SCRIPTORIUM_HELD_REPLY_H_
#define SCRIPTORIUM_HELD_REPLY_H_

#include <algorithm>
#include <array>

#include "link/append_layout.h"

namespace scriptorium {

class HeldReply {
 public:
  // Holds `frame` if it differs from the last reply only by a higher index and its time of fsync.
  bool Hold(std::span<const uint8_t> frame, double now_millis) {
    using namespace layout::reply;
    const auto is_same = [&](size_t from, size_t to) { return std::equal(&frame[from], &frame[to], &last_[from]); };
    if (!IsReply(frame) || Load<uint64_t>(&frame[kDurableIndex]) <= durable_index()) return false;
    if (!is_same(layout::kHeadBytes, kDurableIndex) || !is_same(kDurableTerm, kFsync)) return false;
    std::copy(frame.begin(), frame.end(), last_.begin());
    arrived_at_millis_ = now_millis;
    is_held_ = true;
    return true;
  }
  // Notes a frame that is passed on at once. A reply that is held must be released before.
  void Pass(std::span<const uint8_t> frame) {
    if (IsReply(frame)) std::copy(frame.begin(), frame.end(), last_.begin());
  }
  std::span<const uint8_t> Release() {
    is_held_ = false;
    return last_;
  }

  bool is_held() const { return is_held_; }
  double arrived_at_millis() const { return arrived_at_millis_; }
  // Of the last reply, held or not; 0 before the first.
  uint64_t durable_index() const { return Load<uint64_t>(&last_[layout::reply::kDurableIndex]); }

 private:
  static bool IsReply(std::span<const uint8_t> frame) {
    return frame.size() == layout::reply::kBytes && layout::HasHead(frame, layout::reply::kFrameType, frame.size());
  }

  std::array<uint8_t, layout::reply::kBytes> last_{};
  double arrived_at_millis_ = 0;
  bool is_held_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_HELD_REPLY_H_
