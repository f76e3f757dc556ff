// Reads one segment from front to back. Returned data lies in the scanner's buffer and is valid until the next call.
#ifndef SCRIPTORIUM_SEGMENT_SCANNER_H_
#define SCRIPTORIUM_SEGMENT_SCANNER_H_

#include <algorithm>
#include <cstdint>
#include <span>

#include "format/block.h"
#include "format/segment.h"
#include "io/file.h"

namespace scriptorium {

struct Found {
  enum class Kind {
    kBlock,           // header and content are valid; `block` holds the whole block
    kDamagedContent,  // the header is valid, but the content does not match its checksum
    kNothing,         // no valid header of this segment: zeros, data from an earlier use of the file, or damage
    kEnd,             // the position is past the part of the segment that can hold blocks
  };
  Kind kind = Kind::kEnd;
  BlockHeader header;
  std::span<const uint8_t> block;
};

class SegmentScanner {
 public:
  static constexpr size_t kWindowBytes = 1 << 20;

  // Reads `window_bytes` at a time, or more if a block is longer.
  SegmentScanner(File& file, const SegmentHeader& header, uint32_t alignment, size_t window_bytes = kWindowBytes)
      : file_(file),
        header_(header),
        alignment_(std::max(alignment, header.alignment)),
        window_(std::min<uint64_t>(window_bytes, header.segment_bytes), alignment_) {}

  // Looks for a block of this segment at `offset`. The caller must check the block's sequence and checksum chain.
  Result<Found> BlockAt(uint32_t offset);
  Result<bool> HeaderAt(uint32_t offset, BlockHeader* header);
  Result<std::span<const uint8_t>> View(uint32_t offset, uint32_t bytes);
  // Discards the buffer, so that the next call reads from the disk again: one bad read is not conclusive.
  void Forget() { window_bytes_ = 0; }

  const SegmentHeader& header() const { return header_; }
  File& file() { return file_; }

 private:
  File& file_;
  SegmentHeader header_;
  size_t alignment_;
  AlignedBuffer window_;
  uint64_t window_offset_ = 0;
  size_t window_bytes_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_SCANNER_H_
