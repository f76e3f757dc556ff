// Encodes and parses WebSocket frames (RFC 6455 §5). Extensions and text frames are not supported. The parser accepts
// and refuses the same input as its counterpart in JavaScript, src/net/links/transport/ws-frames.ts.
#ifndef SCRIPTORIUM_WEBSOCKET_H_
#define SCRIPTORIUM_WEBSOCKET_H_

#include <array>
#include <cstdint>
#include <span>
#include <string_view>

#include "link/byte_queue.h"

namespace scriptorium {

enum class Opcode : uint8_t { kContinuation = 0, kText = 1, kBinary = 2, kClose = 8, kPing = 9, kPong = 10 };

inline constexpr uint16_t kCloseProtocolError = 1002;

// The header of an unfragmented frame. The RFC requires a client to XOR its payload with a random mask. Masking defends
// only against scripts in browsers, so this class writes a mask of zero, which leaves the payload unchanged.
class FrameHeader {
 public:
  FrameHeader(Opcode opcode, size_t payload_bytes, bool is_masked);
  std::span<const uint8_t> bytes() const { return std::span(bytes_).first(size_); }

 private:
  std::array<uint8_t, 14> bytes_{};
  size_t size_;
};

// Reads the frames of one connection. It allocates memory only for bytes that have arrived, never for the length that a
// frame header declares. It copies a message only if the message is fragmented. Not thread-safe.
class FrameReader {
 public:
  enum class Kind : uint8_t { kNone, kMessage, kPing, kPong, kClose, kViolation };
  // A message, a control frame or a protocol violation. For kClose and kViolation, `code` is the close code and `bytes`
  // is the reason. The reader stops after an item of these two kinds.
  struct Item {
    Kind kind = Kind::kNone;
    uint16_t code = 0;
    std::span<const uint8_t> bytes;
  };

  // If `is_masked`, frames must have a mask, as frames from a client do. Otherwise they must have none.
  FrameReader(bool is_masked, size_t max_message_bytes, size_t first_capacity = 1 << 20)
      : is_masked_(is_masked), max_message_bytes_(max_message_bytes), input_(first_capacity), parts_(first_capacity) {}

  // The queue to which the caller adds received bytes. After Peek() has found an item, do not add bytes until Pop().
  ByteQueue& input() { return input_; }
  // Returns the next item, and keeps returning it until Pop(). So the fast path's thread can look at a message, and
  // leave it for the JavaScript thread if the fast path cannot handle it.
  const Item& Peek();
  void Pop();
  // True if part of a message has arrived. Valid only after a Peek() that has found no item.
  bool in_message() const { return is_fragmented_ || awaits_payload_; }

 private:
  bool ReadFrame();
  bool IsAllowed(uint8_t first, uint8_t second) const;
  void ReadControl(Opcode opcode, std::span<const uint8_t> payload);
  void Refuse(uint16_t code, std::string_view reason);

  const bool is_masked_;
  const size_t max_message_bytes_;
  ByteQueue input_;
  ByteQueue parts_;  // The fragments of a message so far.
  Item item_;
  size_t item_frame_bytes_ = 0;  // How many bytes of `input_` belong to `item_`; 0 if the item is in `parts_`.
  bool is_fragmented_ = false;
  bool awaits_payload_ = false;
  bool has_ended_ = false;  // True after a close frame or a violation.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WEBSOCKET_H_
