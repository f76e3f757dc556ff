// Blocks and records, the units in which the journal writes. docs/internals/disk-format.md has the layouts.
//
// This folder defines the journal's files. A journal is a directory of segment files (segment.h). A segment holds
// blocks, which are numbered consecutively across all segments. One group commit writes one block. A block holds
// records, such as a batch of log entries (batch.h), a vote or a truncation. The rest of the folder describes:
//   base_record.h    the records at the start of a segment, which repeat the state of all sublogs
//   footer.h         the list of records at the end of a full segment; trailer.h says where that list is
//   free_segment.h   the reuse of old segment files, helped by prior_content.h and sector_sums.h
//   identity.h       the file that says which scribe and cluster own the directory
//   superblock.h     the file that names a block known to be durable
//
// A block header holds the block's offset, the random nonce of its segment, and the checksum of the previous block's
// header. So a block is valid only in the place for which it was written.
//
// The header also says which earlier blocks were already durable when the write of this block began. If recovery finds
// one of those blocks invalid, that block cannot be a write that a crash interrupted: it was damaged later (R29).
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
// The unit in which a disk is assumed to write atomically.
inline constexpr size_t kSectorBytes = 512;
// Maximum block size in bytes. This limit bounds the memory for recovery. The largest batch fits in one block.
inline constexpr size_t kMaxBlockBytes = 8 << 20;

// A place in the journal: the number of a segment, and a byte offset in that segment's file.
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
  uint64_t sequence = 0;         // Number of the block in the journal: 1, 2, 3 … across all segments.
  uint64_t nonce = 0;            // The random number from the header of the block's segment.
  uint64_t durable_through = 0;  // All blocks up to this sequence were durable when this block was submitted.
  uint32_t offset = 0;           // Offset of the block in its segment, in bytes.
  uint32_t content_bytes = 0;    // Size of all records in bytes, without the padding of the block.
  uint32_t block_bytes = 0;      // Size of the whole block in bytes: header, records and padding.
  uint32_t record_count = 0;
  uint32_t content_crc = 0;
  uint32_t previous_crc = 0;  // Header checksum of the previous block; 0 for the first block of a journal.
  // The number of sectors in this block whose new content happens to equal the file's old content. They look like
  // sectors that a crash left unwritten. So recovery takes unwritten-looking sectors as a sign of an interrupted write
  // only if there are more of them than this number.
  uint32_t same_sectors = 0;
  uint32_t header_crc = 0;
};

// Decodes the 64-byte block header at `bytes`. Returns false if the header is invalid. Does not check the records.
bool ParseBlockHeader(const uint8_t* bytes, BlockHeader* header);

// Writes the 64 bytes of the header to `to`, and stores the resulting checksum in `header->header_crc`.
void EncodeBlockHeader(BlockHeader* header, uint8_t* to);

enum class RecordType : uint8_t {
  kBatch = 1,           // Appends a batch of log entries.
  kHardState = 2,       // Saves a term and a vote.
  kTruncateSuffix = 3,  // Drops the entries from an index on.
  kTruncatePrefix = 4,  // Drops the entries up to an index.
  kCommitHint = 5,      // Says up to which index entries are known to be committed.
  // Type 6 is reserved for snapshots.
  kSeal = 7,         // Empty. Written after a pause, so that a new block header says that earlier blocks are durable.
  kFooter = 8,       // Lists the records of a full segment (footer.h).
  kRelease = 9,      // Says that the segments below a number are no longer needed.
  kBase = 10,        // Repeats the state of a sublog at the start of a segment (base_record.h).
  kMovedBatch = 11,  // Replaces an earlier batch by a copy, for compaction or repair.
  kValue = 12,       // Replaces the opaque bytes that a sublog's user stores beside the entries.
};

constexpr bool HoldsBatch(RecordType type) { return type == RecordType::kBatch || type == RecordType::kMovedBatch; }

inline constexpr size_t kRecordHeaderBytes = 24;
// Payload sizes of the record types whose size is fixed.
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

// Calls `visit` for each record of a block, and stops at the first error. Returns CORRUPT if the lengths do not add up,
// and UNSUPPORTED_FORMAT for an unknown type or flag. Verifies no checksum, but never reads outside `block`.
Status WalkRecords(std::span<const uint8_t> block, const BlockHeader& header,
                   const std::function<Status(const Record&)>& visit);

// Returns the space that a record takes in a block, including its header and padding.
constexpr size_t RecordBytes(size_t payload_bytes) { return kRecordHeaderBytes + RoundUp(payload_bytes, 8); }

class PriorContent;
class SectorSums;

// Collects records in memory until they are written to disk as one block. The write uses this memory without a copy.
class BlockBuffer {
 public:
  explicit BlockBuffer(BlockMemory bytes) : bytes_(std::move(bytes)) {}

  // Starts an empty block that may grow to `limit` bytes, and that will be padded to a multiple of `alignment`.
  void Begin(Position position, uint64_t sequence, size_t limit, size_t alignment);
  bool Fits(size_t payload_bytes) const { return used_ + RecordBytes(payload_bytes) <= limit_; }
  // Adds a record, and returns the offset of its payload in the block. The caller must first check Fits().
  // The copy of a batch is stamped with `sublog` (see SetSublog()), so that it always agrees with its record.
  uint32_t Append(RecordType type, uint64_t sublog, uint64_t ordinal, std::span<const uint8_t> payload);
  // Pads the block and writes its header, after which data() is ready for the disk. `prior` describes the old content
  // of the file, and is needed for BlockHeader::same_sectors. Adds each sector's checksum to `sums`, if not null.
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
  std::vector<uint32_t> crcs_;  // The checksum of each sector of the block.
  Position position_;
  uint64_t sequence_ = 0;
  uint64_t last_ordinal_ = 0;
  size_t used_ = kBlockHeaderBytes;  // Offset at which the next record goes.
  // Offset of the next sector whose checksum must be added to `crcs_`. The first sector is skipped, because it holds
  // the header, which only Finish() writes.
  size_t summed_ = kSectorBytes;
  size_t limit_ = 0;
  size_t alignment_ = 1;
  uint32_t record_count_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOCK_H_
