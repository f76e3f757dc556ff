// Reads the blocks of one segment file for recovery and for the repair tools. The scanner reads large pieces into a
// buffer, so it is fastest when the file is read from front to back. The bytes that a method returns point into that
// buffer, and are valid only until the next call.
#ifndef SCRIPTORIUM_SEGMENT_SCANNER_H_
#define SCRIPTORIUM_SEGMENT_SCANNER_H_

#include <algorithm>
#include <cstdint>
#include <span>

#include "format/block.h"
#include "format/segment.h"
#include "io/file.h"

namespace scriptorium {

// What the scanner found at an offset.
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

  // Looks for a block of this segment at `offset`. Does not check that the block continues the previous block. The
  // caller must do that, with `sequence` and `previous_crc` in the block's header.
  Result<Found> BlockAt(uint32_t offset);
  // Decodes the block header at `offset`. Returns false unless it is valid and was written for this segment and offset.
  Result<bool> HeaderAt(uint32_t offset, BlockHeader* header);
  // Returns a range of the file's bytes. Returns CORRUPT if the range extends beyond the segment, or is longer than the
  // largest possible block.
  Result<std::span<const uint8_t>> View(uint32_t offset, uint32_t bytes);
  // Discards the buffer, so that the next call reads from the disk again. This lets a caller rule out a faulty read.
  void Forget() { window_bytes_ = 0; }

  const SegmentHeader& header() const { return header_; }
  File& file() { return file_; }

 private:
  File& file_;
  SegmentHeader header_;
  size_t alignment_;
  AlignedBuffer window_;
  uint64_t window_offset_ = 0;  // Offset in the file of the first byte in `window_`.
  size_t window_bytes_ = 0;     // Number of valid bytes in `window_`.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_SCANNER_H_
