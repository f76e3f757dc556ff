// Builds the append messages that a leader sends to a fast path, and decodes the replies.
#ifndef SCRIPTORIUM_TEST_APPENDS_H_
#define SCRIPTORIUM_TEST_APPENDS_H_

#include <algorithm>
#include <vector>

#include "link/append_layout.h"
#include "link/fast_path.h"

namespace scriptorium::test {

// A grant to a scribe whose whole log is durable, committed and acknowledged. The leader's incarnation is all zeros.
inline FastPath::Grant QuietGrant(uint64_t term, uint64_t tail) {
  return {term, {}, tail, tail, tail, tail, tail, 0, 0, 0, 300, {}};
}

inline void SealHead(std::span<uint8_t> frame) {
  Store<uint32_t>(frame.data(), layout::HeadChecksum(frame.data(), layout::append::kBatches));
}

inline std::vector<uint8_t> MakeAppend(uint64_t term, uint64_t prev, uint64_t commit,
                                       std::span<const uint8_t> batches) {
  using namespace layout::append;
  std::vector<uint8_t> frame(kBatches + batches.size());
  Store<uint32_t>(&frame[layout::kHeadBytes], kBatches);
  Store<uint32_t>(&frame[layout::kType], kFrameType);
  Store<uint32_t>(&frame[layout::kFrameBytes], static_cast<uint32_t>(frame.size()));
  Store<uint64_t>(&frame[layout::kTerm], term);
  Store<uint64_t>(&frame[kPrevIndex], prev);
  Store<uint64_t>(&frame[kPrevTerm], term);
  Store<uint64_t>(&frame[kCommit], commit);
  std::copy(batches.begin(), batches.end(), frame.begin() + kBatches);
  SealHead(frame);
  return frame;
}

inline uint64_t DurableIn(std::span<const uint8_t> reply) {
  return Load<uint64_t>(&reply[layout::reply::kDurableIndex]);
}

}  // namespace scriptorium::test

#endif  // SCRIPTORIUM_TEST_APPENDS_H_
