// Remembers what each 512-byte sector of a segment file held before the segment was made: zeros in a new file, data
// with a known checksum in a reused file. A sector with unchanged content was not written since. So recovery can tell a
// torn write from later damage (recovery.h).
#ifndef SCRIPTORIUM_PRIOR_CONTENT_H_
#define SCRIPTORIUM_PRIOR_CONTENT_H_

#include <cstdint>
#include <memory>
#include <span>

#include "base/aligned_buffer.h"
#include "format/block.h"

namespace scriptorium {

constexpr uint64_t PriorTableBytes(uint64_t segment_bytes) { return segment_bytes / kSectorBytes * sizeof(uint32_t); }

class PriorContent {
 public:
  PriorContent() = default;
  explicit PriorContent(std::shared_ptr<const AlignedBuffer> table) : table_(std::move(table)) {}

  // True if the sector was not written since the segment file was created or reused. `offset` is its place in the file.
  bool Unwritten(const uint8_t* sector, uint32_t offset) const;
  uint32_t CountUnwritten(std::span<const uint8_t> bytes, uint32_t offset) const;
  // Counts sectors whose checksums still match the old data of a reused segment file. Do not call this for a new file.
  uint32_t CountUnwritten(std::span<const uint32_t> crcs, uint32_t offset) const;
  bool in_table() const { return table_ != nullptr; }
  bool AllUnwritten(std::span<const uint8_t> bytes, uint32_t offset) const {
    return CountUnwritten(bytes, offset) == bytes.size() / kSectorBytes;
  }

 private:
  std::shared_ptr<const AlignedBuffer> table_;  // Checksums of a reused file's old data. Null if the file is new.
};

// Stores the checksum of each sector of `bytes` in `table`. `offset` is the place of `bytes` in the segment.
void NotePriorContent(std::span<const uint8_t> bytes, uint64_t offset, uint8_t* table);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_PRIOR_CONTENT_H_
