// Implements the encoding and parsing of WebSocket frames (websocket.h).
#include "link/websocket.h"

#include "base/assert.h"
#include "base/little_endian.h"

namespace scriptorium {
namespace {

constexpr uint8_t kFinalBit = 0x80;
constexpr uint8_t kReservedBits = 0x70;
constexpr uint8_t kOpcodeBits = 0x0f;
constexpr uint8_t kMaskedBit = 0x80;
constexpr uint8_t kLengthBits = 0x7f;
constexpr size_t kMaskBytes = 4;
constexpr uint8_t kMaxShortLength = 125;
constexpr uint8_t kLength16 = 126;
constexpr uint8_t kLength64 = 127;

constexpr uint16_t kCloseUnsupported = 1003;
constexpr uint16_t kCloseNoCode = 1005;
constexpr uint16_t kCloseTooBig = 1009;

size_t ExtendedLengthBytes(uint8_t short_length) {
  return short_length == kLength64 ? 8 : short_length == kLength16 ? 2 : 0;
}

uint64_t LoadBigEndian(std::span<const uint8_t> bytes) {
  uint64_t value = 0;
  for (const uint8_t byte : bytes) value = value << 8 | byte;
  return value;
}

void Unmask(std::span<uint8_t> payload, const uint8_t* mask) {
  if (Load<uint32_t>(mask) == 0) return;
  for (size_t at = 0; at < payload.size(); ++at) payload[at] ^= mask[at % kMaskBytes];
}

// Whether a close frame may have this code (RFC 6455 §7.4).
bool MayBeSent(uint64_t code) {
  return (code >= 1000 && code <= 1003) || (code >= 1007 && code <= 1014) || (code >= 3000 && code <= 4999);
}

}  // namespace

FrameHeader::FrameHeader(Opcode opcode, size_t payload_bytes, bool is_masked) {
  uint8_t short_length = payload_bytes <= UINT16_MAX ? kLength16 : kLength64;
  if (payload_bytes <= kMaxShortLength) short_length = static_cast<uint8_t>(payload_bytes);
  const size_t extended = ExtendedLengthBytes(short_length);
  bytes_[0] = kFinalBit | static_cast<uint8_t>(opcode);
  bytes_[1] = is_masked ? kMaskedBit | short_length : short_length;
  for (size_t at = 0; at < extended; ++at) bytes_[1 + extended - at] = static_cast<uint8_t>(payload_bytes >> 8 * at);
  size_ = 2 + extended + (is_masked ? kMaskBytes : 0);
}

const FrameReader::Item& FrameReader::Peek() {
  while (item_.kind == Kind::kNone && !has_ended_ && ReadFrame()) continue;
  if (item_.kind == Kind::kNone && has_ended_) input_.Drop(input_.size());
  return item_;
}

void FrameReader::Pop() {
  SCRIPTORIUM_ASSERT(item_.kind != Kind::kNone, "only an item that Peek() has found is popped");
  if (item_frame_bytes_ > 0) {
    input_.Drop(item_frame_bytes_);
  } else {
    parts_.Drop(parts_.size());
  }
  item_ = {};
}

// Parses the next frame of `input_`. Returns false if the frame is incomplete or was refused.
bool FrameReader::ReadFrame() {
  SCRIPTORIUM_ASSERT(parts_.size() <= max_message_bytes_, "the fragments of a message stay within the size limit");
  const std::span<uint8_t> bytes = input_.bytes();
  if (bytes.size() < 2) return false;
  const size_t extended = ExtendedLengthBytes(bytes[1] & kLengthBits);
  const size_t header_bytes = 2 + extended + (bytes[1] >= kMaskedBit ? kMaskBytes : 0);
  if (bytes.size() < header_bytes) return false;
  const auto opcode = static_cast<Opcode>(bytes[0] & kOpcodeBits);
  const uint64_t length = extended == 0 ? bytes[1] & kLengthBits : LoadBigEndian(bytes.subspan(2, extended));
  const bool is_control = opcode >= Opcode::kClose;
  if (!IsAllowed(bytes[0], bytes[1])) {
    Refuse(kCloseProtocolError, "malformed frame");
  } else if (opcode == Opcode::kText) {
    Refuse(kCloseUnsupported, "text frame");
  } else if (!is_control && length > max_message_bytes_ - parts_.size()) {
    Refuse(kCloseTooBig, "message too large");
  }
  if (has_ended_) return false;
  const bool is_whole = length <= bytes.size() - header_bytes;
  awaits_payload_ = !is_whole && !is_control;
  if (!is_whole) return false;

  const std::span<uint8_t> payload = bytes.subspan(header_bytes, length);
  if (is_masked_) Unmask(payload, &bytes[header_bytes - kMaskBytes]);
  const bool is_final = bytes[0] >= kFinalBit;
  item_frame_bytes_ = header_bytes + length;
  if (is_control) {
    ReadControl(opcode, payload);
  } else if (is_final && !is_fragmented_) {
    item_ = {Kind::kMessage, 0, payload};
  } else {
    parts_.Append(payload);
    input_.Drop(item_frame_bytes_);
    item_frame_bytes_ = 0;
    is_fragmented_ = !is_final;
    if (is_final) item_ = {Kind::kMessage, 0, parts_.bytes()};
  }
  return true;
}

// True if the first two bytes of a frame header are valid at this point of the stream.
bool FrameReader::IsAllowed(uint8_t first, uint8_t second) const {
  if ((first & kReservedBits) != 0 || (second >= kMaskedBit) != is_masked_) return false;
  const auto opcode = static_cast<Opcode>(first & kOpcodeBits);
  if (opcode <= Opcode::kBinary) return (opcode == Opcode::kContinuation) == is_fragmented_;
  const bool is_control = opcode >= Opcode::kClose && opcode <= Opcode::kPong;
  return is_control && first >= kFinalBit && (second & kLengthBits) <= kMaxShortLength;
}

void FrameReader::ReadControl(Opcode opcode, std::span<const uint8_t> payload) {
  if (opcode != Opcode::kClose) {
    item_ = {opcode == Opcode::kPing ? Kind::kPing : Kind::kPong, 0, payload};
    return;
  }
  const uint64_t code = payload.size() < 2 ? kCloseNoCode : LoadBigEndian(payload.first(2));
  if (!payload.empty() && !MayBeSent(code)) return Refuse(kCloseProtocolError, "malformed close frame");
  item_ = {Kind::kClose, static_cast<uint16_t>(code), payload.subspan(payload.empty() ? 0 : 2)};
  has_ended_ = true;
}

void FrameReader::Refuse(uint16_t code, std::string_view reason) {
  item_ = {Kind::kViolation, code, {reinterpret_cast<const uint8_t*>(reason.data()), reason.size()}};
  item_frame_bytes_ = 0;
  has_ended_ = true;
  is_fragmented_ = awaits_payload_ = false;
}

}  // namespace scriptorium
