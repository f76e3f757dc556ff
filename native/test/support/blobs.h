// Builds the files of data blobs and the requests for their blocks, as src/storage/blobs and src/wire do, and checks
// replies. The content of a block follows from its blob and its number, so a reply can be checked without the file.
#ifndef SCRIPTORIUM_TEST_BLOBS_H_
#define SCRIPTORIUM_TEST_BLOBS_H_

#include <algorithm>

#include "link/append_layout.h"
#include "reads/blob_request.h"

namespace scriptorium::test {

inline constexpr std::array<uint8_t, 16> kBlobCluster{1, 2, 3};

template <typename T>
void AppendNumber(std::vector<uint8_t>* to, T value) {
  to->resize(to->size() + sizeof value);
  Store<T>(to->data() + to->size() - sizeof value, value);
}

inline void FillBlock(uint8_t* to, uint64_t blob, uint32_t block) {
  std::memset(to, static_cast<int>(blob + block), kBlobBlockBytes);
  Store<uint64_t>(to, blob);
  Store<uint32_t>(to + kBlobBlockBytes - sizeof block, block);
}

// Returns the blocks of `range` followed by their salted checksums, as a segment or a blob's own file stores them.
inline std::vector<uint8_t> StoredBlocks(const BlockRange& range, bool is_in_segment) {
  std::vector<uint8_t> name{0};
  AppendNumber<uint64_t>(&name, range.blob);
  if (!is_in_segment) name.insert(name.end(), kBlobCluster.begin(), kBlobCluster.end());
  const uint32_t salt = Crc32c(name.data(), name.size());
  std::vector<uint8_t> bytes(size_t{range.blocks} * (kBlobBlockBytes + kBlobSumBytes));
  for (uint32_t at = 0; at < range.blocks; ++at) {
    uint8_t* block = &bytes[size_t{at} * kBlobBlockBytes];
    FillBlock(block, range.blob, range.block + at);
    Store<uint32_t>(&bytes[size_t{range.blocks} * kBlobBlockBytes + at * kBlobSumBytes],
                    Crc32c(block, kBlobBlockBytes) ^ salt ^ (range.block + at));
  }
  return bytes;
}

// Returns `length` bytes of `blob` from `offset` on, followed by the checksums of their parts, as a body stores them.
inline std::vector<uint8_t> StoredBody(uint64_t blob, uint32_t offset, uint32_t length) {
  const uint32_t first = offset / kBlobBlockBytes;
  const std::vector<uint8_t> blocks = StoredBlocks({blob, first, length / kBlobBlockBytes + 2}, true);
  std::vector<uint8_t> bytes(&blocks[offset % kBlobBlockBytes], &blocks[offset % kBlobBlockBytes + length]);
  std::vector<uint8_t> name{0};
  AppendNumber<uint64_t>(&name, blob);
  const uint32_t salt = Crc32c(name.data(), name.size()) ^ (offset % kBlobBlockBytes << 16);
  for (uint32_t at = 0; at < length; at += kBlobBlockBytes) {
    const uint32_t sum = Crc32c(&bytes[at], std::min<uint32_t>(kBlobBlockBytes, length - at));
    AppendNumber<uint32_t>(&bytes, sum ^ salt ^ (first + at / kBlobBlockBytes));
  }
  return bytes;
}

// Stands in for the HMAC, which needs the OpenSSL of Node.js.
inline std::vector<uint8_t> FakeMac(std::span<const uint8_t> key, std::span<const uint8_t> message) {
  std::vector<uint8_t> mac(32);
  Store<uint32_t>(mac.data(), Crc32c(message.data(), message.size(), Crc32c(key.data(), key.size())));
  return mac;
}

inline bool IsFakeMac(std::span<const uint8_t> key, std::span<const uint8_t> message, std::span<const uint8_t> mac) {
  const std::vector<uint8_t> expected = FakeMac(key, message);
  return std::equal(mac.begin(), mac.end(), expected.begin(), expected.end());
}

// Writes the sizes and the checksum into the header of a frame that has no payload.
inline void SealRequest(std::span<uint8_t> frame) {
  Store<uint32_t>(&frame[layout::kHeadBytes], static_cast<uint32_t>(frame.size()));
  Store<uint32_t>(&frame[layout::kFrameBytes], static_cast<uint32_t>(frame.size()));
  Store<uint32_t>(frame.data(), layout::HeadChecksum(frame.data(), frame.size()));
}

inline std::vector<uint8_t> MakeRequest(uint8_t type, uint64_t number, std::span<const uint8_t> fields) {
  std::vector<uint8_t> frame(24);
  frame[layout::kType] = type;
  AppendNumber<uint64_t>(&frame, number);
  frame.insert(frame.end(), fields.begin(), fields.end());
  SealRequest(frame);
  return frame;
}

inline std::vector<uint8_t> MakeReadRanges(uint64_t number, const std::vector<BlockRange>& ranges,
                                           std::span<const uint8_t> key) {
  std::vector<uint8_t> fields;
  AppendNumber<uint16_t>(&fields, static_cast<uint16_t>(ranges.size()));
  for (const BlockRange& range : ranges) {
    AppendNumber<uint64_t>(&fields, range.blob);
    AppendNumber<uint32_t>(&fields, range.block * kBlobBlockBytes + 1);
    AppendNumber<uint32_t>(&fields, range.blocks * kBlobBlockBytes - 2);
  }
  const std::vector<uint8_t> mac = FakeMac(key, fields);
  fields.push_back(static_cast<uint8_t>(mac.size()));
  fields.insert(fields.end(), mac.begin(), mac.end());
  return MakeRequest(101, number, fields);
}

inline std::vector<uint8_t> MakeReadBlob(uint64_t number, const BlockRange& range) {
  std::vector<uint8_t> fields{0};
  AppendNumber<uint64_t>(&fields, range.blob);
  AppendNumber<uint32_t>(&fields, range.block);
  AppendNumber<uint32_t>(&fields, range.blocks);
  return MakeRequest(107, number, fields);
}

// True if `frame` answers the request `number` with exactly the blocks of `ranges` and their plain checksums.
inline bool IsReplyWith(std::span<const uint8_t> frame, uint64_t number, const std::vector<BlockRange>& ranges) {
  size_t blocks = 0;
  for (const BlockRange& range : ranges) blocks += range.blocks;
  if (!layout::HasHead(frame, 108, 32) || Load<uint64_t>(&frame[24]) != number) return false;
  if (frame.size() != 32 + blocks * (kBlobBlockBytes + kBlobSumBytes)) return false;
  const uint8_t* data = &frame[32];
  const uint8_t* sum = data + blocks * kBlobBlockBytes;
  uint8_t expected[kBlobBlockBytes];
  for (const BlockRange& range : ranges) {
    for (uint32_t block = range.block; block < range.end(); ++block, data += sizeof expected, sum += kBlobSumBytes) {
      FillBlock(expected, range.blob, block);
      if (std::memcmp(data, expected, sizeof expected) != 0) return false;
      if (Load<uint32_t>(sum) != Crc32c(expected, sizeof expected)) return false;
    }
  }
  return true;
}

}  // namespace scriptorium::test

#endif  // SCRIPTORIUM_TEST_BLOBS_H_
