// The requests for blocks of data blobs that the addon answers itself, and the head of its reply.
// src/wire/blob-protocol.ts defines the messages `readRanges`, `readBlob` and `blobPiece`.
// test/node/scribe/native-reads.test.ts checks that this file agrees with it.
#ifndef SCRIPTORIUM_BLOB_REQUEST_H_
#define SCRIPTORIUM_BLOB_REQUEST_H_

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

namespace scriptorium {

// A blob consists of blocks of this size. Each block has a checksum of kBlobSumBytes.
inline constexpr uint32_t kBlobBlockBytes = 4096;
inline constexpr uint32_t kBlobSumBytes = 4;
// The most blocks in one request (3 MiB), and in one data blob (64 MiB).
inline constexpr uint32_t kMaxRequestBlocks = 768;
inline constexpr uint32_t kMaxBlobBlocks = 16384;

// Consecutive blocks of a data blob.
struct BlockRange {
  uint64_t blob;
  uint32_t block;
  uint32_t blocks;
  uint32_t unneeded_bytes = 0;  // How many bytes at the end of the last block the reader does not need.
  uint32_t end() const { return block + blocks; }
};

struct BlobRequest {
  uint64_t number;                 // The reply repeats this number.
  std::vector<BlockRange> ranges;  // There is at least one range, and no range is empty.
  uint32_t blocks;                 // The blocks of all ranges together.
};

// The requests that a caller's certificate allows (src/net/links/permission.ts).
struct ReadRights {
  bool with_token;     // `readRanges`, which carries the MAC of a read token.
  bool without_token;  // `readBlob`.
};

// Returns true if `mac` was made for exactly the encoded `ranges`, with a key that is still accepted.
using TokenCheck = std::function<bool(std::span<const uint8_t> ranges, std::span<const uint8_t> mac)>;

// Returns the request in `frame` if the frame is intact, asks for blocks of data blobs, and its sender has the right to
// every range. Returns nullopt for any other frame, which the event loop must then answer or refuse.
std::optional<BlobRequest> ParseBlobRequest(std::span<const uint8_t> frame, ReadRights rights, const TokenCheck& check);

// The start of the reply to a request. The blocks follow it, and then their checksums.
using PieceHead = std::array<uint8_t, 32>;
PieceHead EncodePieceHead(const BlobRequest& request);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOB_REQUEST_H_
