// Stores a checksum for each sector of a full segment file. When the file is reused for a new segment, recovery
// compares its sectors with these checksums, to see which sectors have been overwritten.
#ifndef SCRIPTORIUM_SECTOR_SUMS_H_
#define SCRIPTORIUM_SECTOR_SUMS_H_

#include <cstdint>
#include <span>

#include "base/aligned_buffer.h"
#include "format/segment.h"
#include "format/trailer.h"

namespace scriptorium {

constexpr uint64_t SectorSumsBytes(uint64_t blocks_end, uint32_t alignment) {
  return RoundUp(PriorTableBytes(blocks_end), alignment);
}

class SectorSums {
 public:
  explicit SectorSums(uint64_t segment_bytes) : table_(PriorTableBytes(segment_bytes), kMaxAlignment) {}

  // Records the checksums of sectors that are submitted to the disk. `offset` is their place in the segment.
  void Note(std::span<const uint32_t> crcs, uint32_t offset);
  // Adds the sector checksums to the segment file if it has room, and records this in `trailer`. Does not sync.
  Status Write(File& file, const SegmentHeader& header, Trailer* trailer) const;

 private:
  AlignedBuffer table_;  // Little-endian checksum of each sector, from the segment's first sector on.
};

// Returns false if the segment has no valid checksums. The caller must then compute them from the whole file
// (free_segment.h).
Result<bool> LoadSectorSums(File& file, const SegmentHeader& header, uint8_t* table);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SECTOR_SUMS_H_
