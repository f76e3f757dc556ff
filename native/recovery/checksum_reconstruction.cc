// Uses the redundancy among checksums to verify the intact parts of a damaged block. checksum_reconstruction.h explains
// the method.
#include "recovery/checksum_reconstruction.h"

#include <array>

#include "base/crc32c.h"
#include "base/little_endian.h"
#include "format/batch.h"

namespace scriptorium {
namespace {

// A block's header holds the block's number (`sequence`), and the number of the last block that was durable when this
// one was submitted (`durable_through`). They differ by at most 64, because at most 64 blocks are in flight.
constexpr uint64_t kMaxLag = 64;

// Returns the checksum of two concatenated pieces of data, given the checksum of each and the length of the second.
// The data itself is not needed, because a CRC is linear.
uint32_t JoinCrc(uint32_t first, uint32_t second, size_t second_bytes) {
  static constexpr std::array<uint8_t, 4096> kZeros{};
  uint32_t moved = first;
  uint32_t zeros = 0;
  for (size_t left = second_bytes; left > 0;) {
    const size_t bytes = std::min(left, kZeros.size());
    moved = Crc32c(kZeros.data(), bytes, moved);
    zeros = Crc32c(kZeros.data(), bytes, zeros);
    left -= bytes;
  }
  return second ^ moved ^ zeros;
}

// Returns the content checksum that the block would have if the contents of all its batches were intact. For a damaged
// batch, it uses the checksum from the batch's header in place of the content, and adds the offset to `damaged`.
// Returns nothing if the records cannot be decoded, or if their ordinals (write sequence numbers) do not count up from
// `first_ordinal`.
std::optional<uint32_t> ContentCrc(std::span<const uint8_t> block, const BlockHeader& header, uint64_t first_ordinal,
                                   std::vector<uint32_t>* damaged) {
  uint32_t crc = 0;
  size_t covered = kBlockHeaderBytes;
  uint64_t ordinal = first_ordinal;
  const Status walked = WalkRecords(block, header, [&](const Record& record) {
    if (record.ordinal != ordinal++) return Status(Code::kCorrupt, "a record is out of order");
    if (!HoldsBatch(record.type)) return Status();
    Result<BatchHeader> batch = ParseBatchHeader(record.payload);
    if (!batch.ok()) return batch.status();
    if (batch.value().bytes() != record.payload.size()) return Status(Code::kCorrupt, "a batch has the wrong length");
    const std::span<const uint8_t> content = record.payload.subspan(kBatchHeaderBytes);
    if (Crc32c(content.data(), content.size()) == batch.value().written_crc()) return Status();
    damaged->push_back(record.offset);
    const size_t begin = record.offset + kBatchHeaderBytes;
    crc = Crc32c(block.data() + covered, begin - covered, crc);
    crc = JoinCrc(crc, batch.value().written_crc(), content.size());
    covered = begin + content.size();
    return Status();
  });
  if (!walked.ok()) return std::nullopt;
  return Crc32c(block.data() + covered, kBlockHeaderBytes + header.content_bytes - covered, crc);
}

// What the later blocks of the same segment reveal about a damaged block.
struct LaterBlocks {
  bool durable = false;             // True if a later block records that the damaged block was durable.
  std::optional<BlockHeader> next;  // The header of the directly following block, if that header is valid.
};

Result<LaterBlocks> FindLaterBlocks(SegmentScanner& scanner, uint32_t offset, uint64_t sequence) {
  LaterBlocks found;
  const SegmentHeader& segment = scanner.header();
  for (uint32_t at = offset + segment.alignment; at < segment.blocks_end() && !found.durable; at += segment.alignment) {
    BlockHeader block;
    Result<bool> is_header = scanner.HeaderAt(at, &block);
    if (!is_header.ok()) return is_header.status();
    if (!is_header.value()) continue;
    if (block.sequence == sequence + 1 && !found.next) found.next = block;
    found.durable = block.durable_through >= sequence;
  }
  return found;
}

// Rebuilds the lost header of the block at the start of `bytes` from the block's records. `next_crc` is the checksum of
// the lost header, taken from the next block's `previous_crc`. Returns nothing if the rebuilt header does not have that
// checksum.
std::optional<BlockHeader> RebuildHeader(std::span<const uint8_t> bytes, uint32_t next_crc,
                                         const ExpectedBlock& expected, uint32_t offset, const SegmentHeader& segment,
                                         const PriorContent& prior, std::vector<uint32_t>* damaged) {
  BlockHeader header;
  header.sequence = expected.sequence;
  header.nonce = segment.nonce;
  header.offset = offset;
  header.previous_crc = expected.previous_crc;
  // Find the end of the records: they have consecutive numbers, and only padding follows the last one.
  size_t end = kBlockHeaderBytes;
  while (bytes.size() - end >= kRecordHeaderBytes &&
         Load<uint64_t>(bytes.data() + end + 16) == expected.first_ordinal + header.record_count) {
    const uint64_t record_bytes = RecordBytes(Load<uint32_t>(bytes.data() + end + 4));
    if (record_bytes > bytes.size() - end) return std::nullopt;
    end += record_bytes;
    ++header.record_count;
  }
  header.content_bytes = static_cast<uint32_t>(end - kBlockHeaderBytes);
  header.block_bytes = static_cast<uint32_t>(RoundUp(end, segment.alignment));
  if (header.block_bytes > bytes.size()) return std::nullopt;
  const std::span<const uint8_t> block = bytes.first(header.block_bytes);
  if (!AllZero(block.data() + end, block.size() - end)) return std::nullopt;
  const std::optional<uint32_t> content_crc = ContentCrc(block, header, expected.first_ordinal, damaged);
  if (!content_crc) return std::nullopt;
  header.content_crc = *content_crc;
  header.same_sectors = prior.CountUnwritten(block.subspan(kSectorBytes), offset + static_cast<uint32_t>(kSectorBytes));
  // `durable_through` is the only field that cannot be derived, so try each value that it can have.
  for (uint64_t lag = 1; lag <= std::min(kMaxLag, expected.sequence); ++lag) {
    std::array<uint8_t, kBlockHeaderBytes> encoded{};
    header.durable_through = expected.sequence - lag;
    EncodeBlockHeader(&header, encoded.data());
    if (header.header_crc == next_crc) return header;
  }
  return std::nullopt;
}

// Verifies a block whose header is valid but whose content fails its checksum. Returns the block if the damage is
// confined to the contents of batches, and nothing otherwise.
Result<std::optional<VerifiedBlock>> VerifyContent(SegmentScanner& scanner, const BlockHeader& header,
                                                   std::optional<uint64_t> first_ordinal) {
  Result<std::span<const uint8_t>> block = scanner.View(header.offset, header.block_bytes);
  if (!block.ok()) return block.status();
  VerifiedBlock verified;
  verified.header = header;
  const uint64_t ordinal = first_ordinal.value_or(Load<uint64_t>(block.value().data() + kBlockHeaderBytes + 16));
  const std::optional<uint32_t> content_crc = ContentCrc(block.value(), header, ordinal, &verified.damaged);
  if (content_crc != header.content_crc) return std::optional<VerifiedBlock>();
  verified.bytes.assign(block.value().begin(), block.value().end());
  return std::optional<VerifiedBlock>(std::move(verified));
}

// Returns the damaged block at `offset` if checksums verify all of it except the contents of batches. If the block's
// header is lost, it is rebuilt with the help of `next`, the header of the following block.
Result<std::optional<VerifiedBlock>> Reconstruct(SegmentScanner& scanner, uint32_t offset,
                                                 const ExpectedBlock& expected, const PriorContent& prior,
                                                 const std::optional<BlockHeader>& next) {
  const std::optional<VerifiedBlock> unverified;
  Result<Found> found = scanner.BlockAt(offset);
  if (!found.ok()) return found.status();
  if (found.value().kind == Found::Kind::kDamagedContent) {
    const BlockHeader& header = found.value().header;
    const bool is_expected = header.sequence == expected.sequence && header.previous_crc == expected.previous_crc;
    return is_expected ? VerifyContent(scanner, header, expected.first_ordinal) : unverified;
  }
  if (found.value().kind != Found::Kind::kNothing || !next) return unverified;
  const bool same_segment = next->nonce == scanner.header().nonce;
  const uint32_t end = same_segment ? next->offset : scanner.header().blocks_end();
  Result<std::span<const uint8_t>> bytes =
      scanner.View(offset, std::min<uint32_t>(end - offset, static_cast<uint32_t>(kMaxBlockBytes)));
  if (!bytes.ok()) return bytes.status();
  VerifiedBlock verified;
  const std::optional<BlockHeader> header =
      RebuildHeader(bytes.value(), next->previous_crc, expected, offset, scanner.header(), prior, &verified.damaged);
  if (!header || (same_segment && offset + header->block_bytes != end)) return unverified;
  verified.header = *header;
  verified.rebuilt = true;
  verified.bytes.assign(bytes.value().begin(), bytes.value().begin() + header->block_bytes);
  return std::optional<VerifiedBlock>(std::move(verified));
}

}  // namespace

Result<std::optional<VerifiedBlock>> VerifyByItself(SegmentScanner& scanner, const BlockHeader& header) {
  return VerifyContent(scanner, header, std::nullopt);
}

Result<std::optional<VerifiedBlock>> VerifyBlock(SegmentScanner& scanner, uint32_t offset,
                                                 const ExpectedBlock& expected, const PriorContent& prior,
                                                 const std::optional<BlockHeader>& successor) {
  const std::optional<VerifiedBlock> unverified;
  if (offset >= scanner.header().blocks_end()) return unverified;
  Result<LaterBlocks> later = FindLaterBlocks(scanner, offset, expected.sequence);
  if (!later.ok()) return later.status();
  const bool follows = successor && successor->sequence == expected.sequence + 1;
  // Reject a block that an earlier recovery has dropped as torn. Such a block shows two signs:
  // 1. No later block in the same segment records the block as durable.
  // 2. The next segment exists, but its first block (`successor`) does not have the next block number.
  if (!later.value().durable && successor && !follows) return unverified;
  std::optional<BlockHeader> next = later.value().next;
  if (!next && follows) next = successor;
  Result<std::optional<VerifiedBlock>> verified = Reconstruct(scanner, offset, expected, prior, next);
  if (!verified.ok() || !verified.value() || later.value().durable) return verified;
  const BlockHeader& header = verified.value()->header;
  // The writer puts a block into a segment only when all blocks of earlier segments are durable. So this block was
  // durable if the next segment's first block continues it. The mere existence of the next segment proves nothing.
  if (follows && successor->previous_crc == header.header_crc) return verified;
  // Nothing shows that the block was durable, so it may be torn: some of its sectors may never have been written.
  if (prior.IsTorn(verified.value()->bytes, header)) return unverified;
  return verified;
}

}  // namespace scriptorium
