// The trailer is the last 4096 bytes of a full segment. It says where the footer is and which part of the stream the
// segment holds, so that opening the journal need not read all blocks.
#ifndef SCRIPTORIUM_TRAILER_H_
#define SCRIPTORIUM_TRAILER_H_

#include <cstdint>

#include "format/segment.h"

namespace scriptorium {

struct Trailer {
  uint64_t number = 0;
  uint64_t nonce = 0;
  uint64_t first_sequence = 0;
  uint64_t last_sequence = 0;
  uint64_t first_ordinal = 0;
  uint64_t next_ordinal = 0;   // Ordinal of the first record after the segment.
  uint32_t previous_crc = 0;   // Header checksum of the block before the segment's first block.
  uint32_t last_crc = 0;       // Header checksum of the segment's last block.
  uint32_t footer_offset = 0;  // Offset of the footer, which lists the segment's records.
  uint32_t footer_end = 0;
  bool has_sums = false;  // True if checksums of all sectors follow the footer (sector_sums.h).
  uint32_t sums_crc = 0;  // Detects damage to the stored sector checksums.
};

// Encodes the trailer. `to` must have room for 4096 bytes.
void EncodeTrailer(const Trailer& trailer, uint8_t* to);
// Decodes a trailer. Returns false if it is invalid or is left from an earlier use of the segment file.
bool DecodeTrailer(const uint8_t* at, const SegmentHeader& header, Trailer* trailer);

// False if the disk writes in units so large that writing the segment's trailer could overwrite the block before it.
bool CanWriteTrailer(const SegmentHeader& header, uint32_t alignment);
Status WriteTrailer(File& file, const SegmentHeader& header, const Trailer& trailer);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_TRAILER_H_
