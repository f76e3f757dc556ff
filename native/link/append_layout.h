// Where the fields of an `append` and of an `appendReply` without a conflict lie. src/wire/frame.ts and message.ts
// define both; test/node/scribe/fast-path.test.ts holds this file to them.
#ifndef SCRIPTORIUM_APPEND_LAYOUT_H_
#define SCRIPTORIUM_APPEND_LAYOUT_H_

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium::layout {

// What both begin with. The checksum, at offset 0, covers the rest of the head.
inline constexpr size_t kHeadBytes = 4, kType = 8, kFrameBytes = 12, kSublog = 16, kTerm = 24, kIncarnation = 32;

namespace append {
inline constexpr uint32_t kFrameType = 20;
inline constexpr size_t kPrevIndex = 48, kPrevTerm = 56, kCommit = 64, kRound = 72, kEcho = 80, kLease = 81;
inline constexpr size_t kTimeout = 85, kBatches = 89;
}  // namespace append

namespace reply {
inline constexpr uint32_t kFrameType = 21;
inline constexpr size_t kDurableIndex = 48, kDurableTerm = 56, kRound = 65, kLease = 73, kFsync = 77, kBytes = 85;
}  // namespace reply

inline uint32_t HeadChecksum(const uint8_t* frame, size_t head_bytes) {
  return Crc32c(frame + kHeadBytes, head_bytes - kHeadBytes);
}

// True if `frame` is of the cluster's log, has this type and a head of this size, and its head is intact.
inline bool HasHead(std::span<const uint8_t> frame, uint32_t type, size_t head_bytes) {
  const uint8_t* at = frame.data();
  return frame.size() >= head_bytes && Load<uint32_t>(at + kType) == type &&
         Load<uint32_t>(at + kHeadBytes) == head_bytes && Load<uint32_t>(at + kFrameBytes) == frame.size() &&
         Load<uint64_t>(at + kSublog) == 0 && Load<uint32_t>(at) == HeadChecksum(at, head_bytes);
}

}  // namespace scriptorium::layout

#endif  // SCRIPTORIUM_APPEND_LAYOUT_H_
