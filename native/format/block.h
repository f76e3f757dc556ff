// Blocks and records on disk (docs/internals/disk-format.md). The block header holds the position of the block and a
// random number of the segment, so a block is valid only in its own place. The header also holds the checksum of the
// previous block's header, and says which blocks were durable when this block was submitted. Recovery uses this to tell
// an unfinished write from damaged data (R29).
#ifndef SCRIPTORIUM_BLOCK_H_
#define SCRIPTORIUM_BLOCK_H_

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "base/block_memory.h"
#include "base/status.h"

namespace scriptorium {

inline constexpr uint32_t kBlockMagic = 0x4b4c4253;  // The letters "SBLK", which start every block.
inline constexpr uint8_t kBlockVersion = 1;
inline constexpr size_t kBlockHeaderBytes = 64;
inline constexpr size_t kSectorBytes = 512;
// Maximum block size in bytes. This limit bounds the memory for recovery. The largest batch fits in one block.
inline constexpr size_t kMaxBlockBytes = 8 << 20;

struct Position {
  uint32_t segment = 0;
  uint32_t offset = 0;

  uint64_t Encode() const { return (uint64_t{segment} << 32) | offset; }
  static Position Decode(uint64_t encoded) {
    return {static_cast<uint32_t>(encoded >> 32), static_cast<uint32_t>(encoded)};
  }
  auto operator<=>(const Position&) const = default;
};

struct BlockHeader {
  uint64_t sequence = 0;
  uint64_t nonce = 0;
  uint64_t durable_through = 0;
  uint32_t offset = 0;         // Offset of the block in its segment, in bytes.
  uint32_t content_bytes = 0;  // Size of all records in bytes, without the padding of the block.
  uint32_t block_bytes = 0;    // Size of the whole block in bytes: header, records and padding.
  uint32_t record_count = 0;
  uint32_t content_crc = 0;
  uint32_t previous_crc = 0;  // Header checksum of the previous block; 0 for the first block of a journal.
  // Number of 512-byte sectors whose new data equals the old. If more sectors hold old data, the write was cut short.
  uint32_t same_sectors = 0;
  uint32_t header_crc = 0;
};

// `bytes` must hold at least 64 bytes. Returns false if the header is invalid. Does not check the records.
bool ParseBlockHeader(const uint8_t* bytes, BlockHeader* header);

void EncodeBlockHeader(BlockHeader* header, uint8_t* to);

enum class RecordType : uint8_t {
  kBatch = 1,
  kHardState = 2,
  kTruncateSuffix = 3,
  kTruncatePrefix = 4,
  kCommitHint = 5,
  kSeal = 7,
  kFooter = 8,
  kRelease = 9,
  kBase = 10,
  kMovedBatch = 11,
  kValue = 12,
  // Record type 6 is reserved for snapshots, see docs/internals/disk-format.md.
};

constexpr bool HoldsBatch(RecordType type) { return type == RecordType::kBatch || type == RecordType::kMovedBatch; }

inline constexpr size_t kRecordHeaderBytes = 24;
inline constexpr size_t kHardStateBytes = 24;
inline constexpr size_t kTruncateSuffixBytes = 8;
inline constexpr size_t kTruncatePrefixBytes = 16;
inline constexpr size_t kCommitHintBytes = 16;
inline constexpr size_t kReleaseBytes = 8;

struct Record {
  RecordType type;
  uint64_t sublog;
  uint64_t ordinal;  // Number of the record in its journal: 1, 2, 3 … without gaps.
  std::span<const uint8_t> payload;
  uint32_t offset;  // Offset of the payload from the start of the block.
};

// The caller must have checked the block's checksums. Never reads outside `block`, even if a length field is wrong.
Status WalkRecords(std::span<const uint8_t> block, const BlockHeader& header,
                   const std::function<Status(const Record&)>& visit);

constexpr size_t RecordBytes(size_t payload_bytes) { return kRecordHeaderBytes + RoundUp(payload_bytes, 8); }

class PriorContent;
class SectorSums;

// Collects records in memory until they are written to disk as one block. The disk reads directly from this memory.
class BlockBuffer {
 public:
  explicit BlockBuffer(BlockMemory bytes) : bytes_(std::move(bytes)) {}

  void Begin(Position position, uint64_t sequence, size_t limit, size_t alignment);
  bool Fits(size_t payload_bytes) const { return used_ + RecordBytes(payload_bytes) <= limit_; }
  // The caller must check that the record fits. Returns the offset of the payload in the block.
  uint32_t Append(RecordType type, uint64_t sublog, uint64_t ordinal, std::span<const uint8_t> payload);
  // Adds the block header, which counts the sectors that equal `prior`, the old data in the file. Recovery must not
  // take these for unwritten sectors. `sums` receives the checksum of each sector, unless it is null.
  BlockHeader Finish(uint64_t nonce, uint64_t durable_through, uint32_t previous_crc, const PriorContent& prior,
                     SectorSums* sums);

  bool empty() const { return record_count_ == 0; }
  Position position() const { return position_; }
  uint64_t sequence() const { return sequence_; }
  uint32_t record_count() const { return record_count_; }
  uint64_t last_ordinal() const { return last_ordinal_; }
  size_t content_bytes() const { return used_ - kBlockHeaderBytes; }
  uint32_t block_bytes() const { return static_cast<uint32_t>(RoundUp(used_, alignment_)); }
  size_t capacity() const { return bytes_.size(); }
  const uint8_t* data() const { return bytes_.data(); }

 private:
  void SumSectors(size_t end);
  uint32_t ContentCrc(size_t content_bytes) const;

  // Copy payloads in pieces of this size, so that each piece is still in the processor cache for its checksum.
  static constexpr size_t kCopyBytes = 12 << 10;

  BlockMemory bytes_;
  std::vector<uint32_t> crcs_;
  Position position_;
  uint64_t sequence_ = 0;
  uint64_t last_ordinal_ = 0;
  size_t used_ = kBlockHeaderBytes;
  size_t summed_ = kSectorBytes;
  size_t limit_ = 0;
  size_t alignment_ = 1;
  uint32_t record_count_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOCK_H_
