// Before a segment file is reused, the journal needs a checksum of each of its old sectors, so that recovery can later
// tell which sectors were never overwritten (prior_content.h). Computing the checksums at the time of reuse would mean
// reading the whole file. So the writer collects them while it fills a segment, and stores them after the footer.
#ifndef SCRIPTORIUM_SECTOR_SUMS_H_
#define SCRIPTORIUM_SECTOR_SUMS_H_

#include <cstdint>
#include <span>

#include "base/aligned_buffer.h"
#include "format/segment.h"
#include "format/trailer.h"

namespace scriptorium {

// Returns the space on disk for the checksums of all sectors before the offset `blocks_end`.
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

// Fills `table` with the checksum of each sector of a full segment, reading only the end of the file. Returns false if
// the segment has no valid stored checksums. The caller must then compute them from the whole file.
Result<bool> LoadSectorSums(File& file, const SegmentHeader& header, uint8_t* table);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SECTOR_SUMS_H_
