// The trailer is the last 4096 bytes of a full segment. It says which blocks and records the segment holds, and where
// the segment's footer is (footer.h). With the trailer and the footer, recovery need not read the segment's blocks.
// The trailer is written after the footer is durable. If the trailer is missing or invalid, recovery reads the blocks.
#ifndef SCRIPTORIUM_TRAILER_H_
#define SCRIPTORIUM_TRAILER_H_

#include <cstdint>

#include "format/segment.h"

namespace scriptorium {

struct Trailer {
  uint64_t number = 0;          // Number of the segment.
  uint64_t nonce = 0;           // The random number from the segment's header.
  uint64_t first_sequence = 0;  // Sequence number of the segment's first block.
  uint64_t last_sequence = 0;   // Sequence number of the segment's last block.
  uint64_t first_ordinal = 0;   // Ordinal of the segment's first record.
  uint64_t next_ordinal = 0;    // Ordinal of the first record after the segment.
  uint32_t previous_crc = 0;    // Header checksum of the block before the segment's first block.
  uint32_t last_crc = 0;        // Header checksum of the segment's last block.
  uint32_t footer_offset = 0;   // Offset of the footer, which lists the segment's records.
  uint32_t footer_end = 0;      // Offset at which the footer's last block ends.
  bool has_sums = false;        // True if checksums of all sectors follow the footer (sector_sums.h).
  uint32_t sums_crc = 0;        // Detects damage to the stored sector checksums.
};

// Encodes the trailer. `to` must have room for 4096 bytes.
void EncodeTrailer(const Trailer& trailer, uint8_t* to);
// Decodes a trailer. Returns false if the trailer is invalid, or is left over from an earlier use of the segment file.
bool DecodeTrailer(const uint8_t* at, const SegmentHeader& header, Trailer* trailer);

// Returns true if the trailer can be written safely to a disk that writes in units of `alignment` bytes. Returns false
// if the segment was laid out for a smaller alignment. The trailer and the last block could then lie in the same unit,
// and writing the trailer could damage that block.
bool CanWriteTrailer(const SegmentHeader& header, uint32_t alignment);
// Writes the trailer and syncs the file. Requires CanWriteTrailer().
Status WriteTrailer(File& file, const SegmentHeader& header, const Trailer& trailer);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_TRAILER_H_
