// Copies segment files, whole or up to an offset (segment_copy.h).
#include "format/segment_copy.h"

#include <algorithm>
#include <cstring>

#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium {
namespace {

constexpr size_t kCopyChunkBytes = 1 << 20;

}  // namespace

Status CopyFile(File& from, File& to) {
  AlignedBuffer chunk(kCopyChunkBytes, kMaxAlignment);
  for (uint64_t offset = 0;; offset += chunk.size()) {
    Result<size_t> read = from.ReadAt(chunk.data(), chunk.size(), offset);
    if (!read.ok()) return read.status();
    if (Status status = WriteFully(to, chunk.data(), read.value(), offset, 1); !status.ok()) return status;
    if (read.value() < chunk.size()) return to.Sync();
  }
}

Status CopySegmentUpTo(File& from, SegmentHeader header, uint32_t end, File& to) {
  if (Status status = to.Allocate(header.segment_bytes); !status.ok()) return status;
  // The headers, and behind them the table of prior content, are written last.
  std::vector<uint8_t> front(2 * kSegmentHeaderBytes + PriorTableBytes(header.segment_bytes));
  uint8_t* const table = front.data() + 2 * kSegmentHeaderBytes;
  AlignedBuffer chunk(kCopyChunkBytes, kMaxAlignment);
  for (uint64_t offset = 0; offset < header.segment_bytes; offset += chunk.size()) {
    const size_t bytes = std::min<uint64_t>(chunk.size(), header.segment_bytes - offset);
    const size_t kept = std::clamp<uint64_t>(end, offset, offset + bytes) - offset;
    if (Status status = ReadFully(from, chunk.data(), kept == 0 ? 0 : bytes, offset); !status.ok()) return status;
    std::memset(chunk.data() + kept, 0, bytes - kept);
    if (header.used_before) NotePriorContent({chunk.data(), bytes}, offset, table);
    if (Status status = WriteFully(to, chunk.data(), bytes, offset, 1); !status.ok()) return status;
  }
  if (header.used_before) {
    // The file was reused, so it has a table with a checksum of what each sector held before (prior_content.h).
    // Recovery treats a sector that matches its checksum as unwritten. The zeroed sectors must look unwritten, and the
    // kept sectors must look written. The table was computed from the new content, which makes every sector match. So
    // invert the checksums of the kept sectors.
    for (uint8_t* crc = table; crc < table + PriorTableBytes(end); crc += sizeof(uint32_t)) {
      Store<uint32_t>(crc, ~Load<uint32_t>(crc));
    }
    header.prior_crc = Crc32c(table, PriorTableBytes(header.segment_bytes));
  }
  EncodeSegmentHeader(header, front.data());
  EncodeSegmentHeader(header, front.data() + kSegmentHeaderBytes);
  const Status status = WriteFully(to, front.data(), front.size(), 0, 1);
  return status.ok() ? to.Sync() : status;
}

}  // namespace scriptorium
