// The frames of WebSocket (RFC 6455 §5), without extensions and text. Accepts and refuses the same as its counterpart
// in JavaScript, src/net/links/transport/ws-frames.ts.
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

// The header of a final frame. Only browsers need a mask, so the one that is sent is zero.
class FrameHeader {
 public:
  FrameHeader(Opcode opcode, size_t payload_bytes, bool is_masked);
  std::span<const uint8_t> bytes() const { return std::span(bytes_).first(size_); }

 private:
  std::array<uint8_t, 14> bytes_{};
  size_t size_;
};

// Reads the frames of one connection. Its memory grows with the bytes that have arrived, never with a declared length.
// It copies no message that was sent as one frame. Not thread-safe.
class FrameReader {
 public:
  enum class Kind : uint8_t { kNone, kMessage, kPing, kPong, kClose, kViolation };
  // `code` belongs to kClose and kViolation, whose bytes are the reason. Nothing is read after either.
  struct Item {
    Kind kind = Kind::kNone;
    uint16_t code = 0;
    std::span<const uint8_t> bytes;
  };

  // `is_masked`: whether frames must have a mask, as those of a dialler do, or must not.
  FrameReader(bool is_masked, size_t max_message_bytes, size_t first_capacity = 1 << 20)
      : is_masked_(is_masked), max_message_bytes_(max_message_bytes), input_(first_capacity), parts_(first_capacity) {}

  // Takes the bytes of the connection. Do not add any between a Peek() that has found an item and its Pop().
  ByteQueue& input() { return input_; }
  // Returns the next item, and the same one until Pop(). So one thread can leave it to another.
  const Item& Peek();
  void Pop();
  // After a Peek() that has found nothing: true if a message has begun to arrive.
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
  size_t item_frame_bytes_ = 0;  // How much of `input_` belongs to `item_`; 0 if it lies in `parts_`.
  bool is_fragmented_ = false;
  bool awaits_payload_ = false;
  bool is_over_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WEBSOCKET_H_
