// Implements the parsing of requests for blocks of data blobs, and the head of their reply (blob_request.h).
#include "reads/blob_request.h"

#include "format/batch.h"
#include "link/append_layout.h"

namespace scriptorium {
namespace {

constexpr uint32_t kReadRangesType = 101;
constexpr uint32_t kReadBlobType = 107;
constexpr uint32_t kBlobPieceType = 108;
// The offsets of the request's number, and of the fields that follow the number.
constexpr size_t kRequestNumber = 24;
constexpr size_t kRequestFields = 32;

// The fields of `readRanges` are: u16 count, the ranges, u8 length of the MAC, the MAC.
// A range is: u64 data blob, u32 offset in bytes, u32 length in bytes.
bool ParseReadRanges(std::span<const uint8_t> fields, const TokenCheck& check, BlobRequest* request) {
  constexpr size_t kCountBytes = 2;
  constexpr size_t kRangeBytes = 16;
  constexpr size_t kMacBytes = 32;
  if (fields.size() < kCountBytes) return false;
  const size_t count = Load<uint16_t>(fields.data());
  const size_t ranges_end = kCountBytes + count * kRangeBytes;
  if (count == 0 || fields.size() != ranges_end + 1 + kMacBytes || fields[ranges_end] != kMacBytes) return false;
  for (size_t at = kCountBytes; at < ranges_end; at += kRangeBytes) {
    const uint64_t blob = Load<uint64_t>(&fields[at]);
    const uint64_t offset = Load<uint32_t>(&fields[at + 8]);
    const uint64_t length = Load<uint32_t>(&fields[at + 12]);
    const uint64_t block = offset / kBlobBlockBytes;
    const uint64_t end = RoundUp(offset + length, kBlobBlockBytes) / kBlobBlockBytes;
    if (blob > kMaxInteger || length == 0 || end > kMaxBlobBlocks) return false;
    request->ranges.push_back({blob, static_cast<uint32_t>(block), static_cast<uint32_t>(end - block),
                               static_cast<uint32_t>(end * kBlobBlockBytes - offset - length)});
    request->blocks += request->ranges.back().blocks;
    if (request->blocks > kMaxRequestBlocks) return false;
  }
  return check(fields.first(ranges_end), fields.last(kMacBytes));
}

// The fields of `readBlob` for a data blob are: u8 0, u64 data blob, u32 first block, u32 number of blocks, and
// optionally u16 unneeded bytes. A request for a snapshot or a bundle begins with 1. It is left to the event loop,
// which keeps the object from being dropped.
bool ParseReadBlob(std::span<const uint8_t> fields, BlobRequest* request) {
  if ((fields.size() != 17 && fields.size() != 19) || fields[0] != 0) return false;
  const BlockRange range{Load<uint64_t>(&fields[1]), Load<uint32_t>(&fields[9]), Load<uint32_t>(&fields[13]),
                         fields.size() == 19 ? Load<uint16_t>(&fields[17]) : 0u};
  if (range.unneeded_bytes >= kBlobBlockBytes) return false;
  if (range.blob > kMaxInteger || range.blocks == 0 || range.blocks > kMaxRequestBlocks) return false;
  if (range.block > kMaxBlobBlocks - range.blocks) return false;
  request->ranges.push_back(range);
  request->blocks = range.blocks;
  return true;
}

}  // namespace

std::optional<BlobRequest> ParseBlobRequest(std::span<const uint8_t> frame, ReadRights rights,
                                            const TokenCheck& check) {
  if (frame.size() < kRequestFields) return std::nullopt;
  BlobRequest request{Load<uint64_t>(&frame[kRequestNumber]), {}, 0};
  if (request.number > kMaxInteger) return std::nullopt;
  const std::span<const uint8_t> fields = frame.subspan(kRequestFields);
  if (rights.with_token && layout::HasHead(frame, kReadRangesType, frame.size())) {
    if (ParseReadRanges(fields, check, &request)) return request;
  } else if (rights.without_token && layout::HasHead(frame, kReadBlobType, frame.size())) {
    if (ParseReadBlob(fields, &request)) return request;
  }
  return std::nullopt;
}

PieceHead EncodePieceHead(const BlobRequest& request) {
  PieceHead head{};
  Store<uint32_t>(&head[layout::kHeadBytes], head.size());
  Store<uint32_t>(&head[layout::kType], kBlobPieceType);
  Store<uint32_t>(&head[layout::kFrameBytes], head.size() + request.blocks * (kBlobBlockBytes + kBlobSumBytes));
  Store<uint64_t>(&head[kRequestNumber], request.number);
  Store<uint32_t>(head.data(), layout::HeadChecksum(head.data(), head.size()));
  return head;
}

}  // namespace scriptorium
