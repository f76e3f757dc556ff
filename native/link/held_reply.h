// Reduces the number of calls from a leader's addon into JavaScript, by holding back scribes' `appendReply` messages.
//
// A reply that only reports a higher durable index cannot commit anything until a quorum of scribes has reached that
// index. So the addon (addon/addon_links.cc) holds such replies back, and delivers them in one call once a quorum has
// replied. After a short timeout, it delivers a reply even without a quorum.
//
// Each scribe's connection has one HeldReply, in which a newer reply replaces the held reply. To the protocol, a held
// reply is a delayed message, and a replaced reply is a lost message. It tolerates both (R15).
#ifndef SCRIPTORIUM_HELD_REPLY_H_
#define SCRIPTORIUM_HELD_REPLY_H_

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "link/append_layout.h"

namespace scriptorium {

class HeldReply {
 public:
  // Holds `frame` back and returns true if it is a reply that differs from the previous reply only in a higher durable
  // index, and perhaps in the sync duration. Otherwise returns false, and the caller must deliver the frame.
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
  // Records a frame that the caller delivers without holding it, so that Hold() can compare later replies with it. The
  // caller must first release any held reply.
  void Pass(std::span<const uint8_t> frame) {
    SCRIPTORIUM_ASSERT(!is_held_, "no frame overtakes a held reply");
    if (IsReply(frame)) std::copy(frame.begin(), frame.end(), last_.begin());
  }
  // Returns the held reply, for the caller to deliver.
  std::span<const uint8_t> Release() {
    SCRIPTORIUM_ASSERT(is_held_, "a held reply is released once");
    is_held_ = false;
    return last_;
  }

  bool is_held() const { return is_held_; }
  double arrived_at_millis() const { return arrived_at_millis_; }
  // Returns the durable index in the last reply, whether held or delivered. 0 before the first reply.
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
