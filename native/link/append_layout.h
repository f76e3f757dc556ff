// The byte offsets of the fields in the two wire messages that C++ handles itself: `append`, which a leader sends to a
// scribe, and a successful `appendReply`. src/wire/frame.ts and src/wire/message.ts define both messages.
// test/node/scribe/fast-path.test.ts checks that this file agrees with them.
#ifndef SCRIPTORIUM_APPEND_LAYOUT_H_
#define SCRIPTORIUM_APPEND_LAYOUT_H_

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium::layout {

// Fields that both messages have. A frame consists of a head with the fixed fields, followed by any batches. The
// checksum at offset 0 covers the rest of the head.
inline constexpr size_t kHeadBytes = 4;  // Offset of the field that holds the size of the head.
inline constexpr size_t kType = 8;
inline constexpr size_t kFrameBytes = 12;  // Offset of the field that holds the size of the frame.
inline constexpr size_t kSublog = 16;
inline constexpr size_t kTerm = 24;
inline constexpr size_t kIncarnation = 32;

namespace append {
inline constexpr uint32_t kFrameType = 20;
inline constexpr size_t kPrevIndex = 48;
inline constexpr size_t kPrevTerm = 56;
inline constexpr size_t kCommit = 64;
inline constexpr size_t kRound = 72;
inline constexpr size_t kEcho = 80;
inline constexpr size_t kLease = 81;
inline constexpr size_t kTimeout = 85;
inline constexpr size_t kBatches = 89;  // The head ends here.
}  // namespace append

namespace reply {
inline constexpr uint32_t kFrameType = 21;
inline constexpr size_t kDurableIndex = 48;
inline constexpr size_t kDurableTerm = 56;
inline constexpr size_t kRound = 65;
inline constexpr size_t kLease = 73;
inline constexpr size_t kFsync = 77;
inline constexpr size_t kBytes = 85;  // Size of the whole reply.
}  // namespace reply

inline uint32_t HeadChecksum(const uint8_t* frame, size_t head_bytes) {
  return Crc32c(frame + kHeadBytes, head_bytes - kHeadBytes);
}

// True if `frame` has this type, belongs to the cluster's log (sublog 0), and has an intact head of `head_bytes` bytes.
inline bool HasHead(std::span<const uint8_t> frame, uint32_t type, size_t head_bytes) {
  const uint8_t* at = frame.data();
  return frame.size() >= head_bytes && Load<uint32_t>(at + kType) == type &&
         Load<uint32_t>(at + kHeadBytes) == head_bytes && Load<uint32_t>(at + kFrameBytes) == frame.size() &&
         Load<uint64_t>(at + kSublog) == 0 && Load<uint32_t>(at) == HeadChecksum(at, head_bytes);
}

}  // namespace scriptorium::layout

#endif  // SCRIPTORIUM_APPEND_LAYOUT_H_
