// Journal recovery (recovery/recovery.h) must distinguish a block whose write was interrupted by a crash from a block
// that was damaged later. An interrupted write leaves some 512-byte sectors with their prior content: the bytes that
// the file held before it became a segment.
//
// PriorContent recognizes such sectors. The prior content of a new file is all zeros. The prior content of a reused
// file is old data, so the segment stores a table with the checksum of each old sector.
#ifndef SCRIPTORIUM_PRIOR_CONTENT_H_
#define SCRIPTORIUM_PRIOR_CONTENT_H_

#include <cstdint>
#include <memory>
#include <span>

#include "base/aligned_buffer.h"
#include "format/block.h"

namespace scriptorium {

// Returns the size in bytes of the table for a segment whose size is `segment_bytes`.
constexpr uint64_t PriorTableBytes(uint64_t segment_bytes) { return segment_bytes / kSectorBytes * sizeof(uint32_t); }

class PriorContent {
 public:
  // Describes a new file, which held only zeros.
  PriorContent() = default;
  // Describes a reused file. `table` has the checksum of each old sector, from the start of the file.
  explicit PriorContent(std::shared_ptr<const AlignedBuffer> table) : table_(std::move(table)) {}

  // Returns true if `sector`, which belongs at `offset` in the file, equals the prior content there.
  bool Unwritten(const uint8_t* sector, uint32_t offset) const;
  // Returns how many sectors of `bytes`, which belong at `offset` in the file, equal the prior content.
  uint32_t CountUnwritten(std::span<const uint8_t> bytes, uint32_t offset) const;
  // Like the overload above, but takes the checksums of the sectors instead of their bytes. Requires in_table().
  uint32_t CountUnwritten(std::span<const uint32_t> crcs, uint32_t offset) const;
  // Returns true for a reused file, and false for a new file.
  bool in_table() const { return table_ != nullptr; }
  bool AllUnwritten(std::span<const uint8_t> bytes, uint32_t offset) const {
    return CountUnwritten(bytes, offset) == bytes.size() / kSectorBytes;
  }
  // Returns true if a crash has left some of the records of `block` unwritten. `header` is the block's valid header.
  bool IsTorn(std::span<const uint8_t> block, const BlockHeader& header) const;

 private:
  std::shared_ptr<const AlignedBuffer> table_;  // Checksums of a reused file's old data. Null if the file is new.
};

// Stores the checksum of each sector of `bytes` in `table`. `offset` is the place of `bytes` in the segment.
void NotePriorContent(std::span<const uint8_t> bytes, uint64_t offset, uint8_t* table);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_PRIOR_CONTENT_H_
