// Scans the data that an offline repair would cut off, to show the operator what would be lost (trailing_data.h).
#include "tools/trailing_data.h"

#include <algorithm>

#include "format/batch.h"
#include "recovery/segment_scanner.h"

namespace scriptorium {
namespace {

// Widens the range of lost indexes of the batch's sublog, so that it includes the batch.
void NoteBatch(const BatchHeader& batch, TrailingData* trailing) {
  const uint64_t last = batch.last_index();
  const auto [at, fresh] = trailing->lost.try_emplace(batch.sublog, TrailingData::Range{batch.first_index, last});
  if (fresh) return;
  at->second.from = std::min(at->second.from, batch.first_index);
  at->second.to = std::max(at->second.to, last);
}

// Adds the records of a block to the summary, as far as they can be decoded. The block's content may be damaged.
void NoteBlock(std::span<const uint8_t> block, const BlockHeader& header, TrailingData* trailing) {
  ++trailing->blocks;
  (void)WalkRecords(block, header, [&](const Record& record) {
    if (record.type == RecordType::kHardState) trailing->votes = true;
    if (record.type == RecordType::kValue) trailing->values.insert(record.sublog);
    if (record.type == RecordType::kTruncateSuffix) trailing->cuts.insert(record.sublog);
    if (record.type != RecordType::kBatch) return Status();
    Result<BatchHeader> batch = ParseBatchHeader(record.payload);
    if (batch.ok()) NoteBatch(batch.value(), trailing);
    return Status();
  });
}

Status ScanSegment(SegmentScanner& scanner, uint32_t from, TrailingData* trailing) {
  const SegmentHeader& header = scanner.header();
  // A reused segment file still contains data from its previous use, which must not count as lost. The segment's table
  // of prior content lets us recognize that data. If the table is damaged, all non-zero data counts as lost, which may
  // overstate the loss.
  Result<PriorContent> loaded = LoadPriorContent(scanner.file(), header);
  if (!loaded.ok() && loaded.status().code() != Code::kCorrupt) return loaded.status();
  const PriorContent prior = loaded.ok() ? loaded.value() : PriorContent();
  uint32_t written_end = from;
  uint32_t block_end = from;
  for (uint32_t offset = from; offset < header.blocks_end(); offset += header.alignment) {
    Result<std::span<const uint8_t>> bytes = scanner.View(offset, header.alignment);
    if (!bytes.ok()) return bytes.status();
    if (!prior.AllUnwritten(bytes.value(), offset)) written_end = offset + header.alignment;
    if (offset < block_end) continue;
    BlockHeader block;
    Result<bool> is_header = scanner.HeaderAt(offset, &block);
    if (!is_header.ok()) return is_header.status();
    if (!is_header.value()) continue;
    Result<std::span<const uint8_t>> whole = scanner.View(offset, block.block_bytes);
    if (!whole.ok()) return whole.status();
    NoteBlock(whole.value(), block, trailing);
    block_end = offset + block.block_bytes;
  }
  trailing->bytes += written_end - from;
  if (written_end > from) trailing->segments.push_back(header.number);
  return Status();
}

}  // namespace

Result<TrailingData> ScanTrailingData(FileSystem& files, const std::string& directory, const Identity& identity,
                                      const Volume& volume, Position end) {
  Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return names.status();
  TrailingData trailing;
  for (const uint64_t number : SegmentNumbers(names.value())) {
    if (number < end.segment) continue;
    const std::string path = JoinPath(directory, SegmentName(number));
    Result<std::unique_ptr<File>> file = files.Open(path, OpenMode::kRead, volume.direct);
    if (!file.ok()) return file.status();
    Result<uint64_t> size = file.value()->Size();
    if (!size.ok()) return size.status();
    Result<ReadSegmentHeader> header = Status(Code::kCorrupt, path);
    if (size.value() >= kMinSegmentBytes) header = LoadSegmentHeader(*file.value(), number, identity);
    if (header.ok() && header.value().header.segment_bytes <= size.value()) {
      SegmentScanner scanner(*file.value(), header.value().header, volume.alignment);
      const uint32_t begin = header.value().header.blocks_begin();
      const uint32_t from = number == end.segment ? std::max(end.offset, begin) : begin;
      if (Status status = ScanSegment(scanner, from, &trailing); !status.ok()) return status;
    } else if (header.ok() || header.status().code() == Code::kCorrupt) {
      // The file has no valid header or is too short, so a repair would remove all of it.
      trailing.bytes += size.value();
      trailing.segments.push_back(number);
    } else {
      return header.status();
    }
  }
  return trailing;
}

}  // namespace scriptorium
