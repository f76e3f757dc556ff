// Verifies the content of damaged blocks, so that one damaged batch does not make the whole journal unusable (R29).
//
// A block has one checksum over all its records. If that checksum fails, recovery cannot trust any record in the block,
// not even a vote. But the header of each batch stores a checksum of the batch's own content. From those batch
// checksums, recovery can calculate the checksum that the block would have if all batch contents were intact. If the
// result equals the block's stored checksum, the rest of the block is correct, and only damaged batches need repair.
//
// If the header of a block is lost, it is rebuilt from the block's records. Each block stores the checksum of the
// previous block's header, so the following block verifies the rebuilt header.
#ifndef SCRIPTORIUM_CHECKSUM_RECONSTRUCTION_H_
#define SCRIPTORIUM_CHECKSUM_RECONSTRUCTION_H_

#include <optional>
#include <vector>

#include "format/prior_content.h"
#include "recovery/segment_scanner.h"

namespace scriptorium {

// A block that fails its checksum, but whose damage is known to lie only in the contents of some batches.
struct VerifiedBlock {
  BlockHeader header;
  bool rebuilt = false;  // The header was lost on disk and rebuilt from the records.
  std::vector<uint8_t> bytes;
  std::vector<uint32_t> damaged;  // Offsets, in the block, of the batches with damaged contents.
};

// The values that a block's header must have in order to continue the preceding blocks.
struct ExpectedBlock {
  uint64_t sequence;       // The number of the block itself.
  uint64_t first_ordinal;  // The write sequence number of the block's first record.
  uint32_t previous_crc;   // The checksum of the previous block's header.
};

// Returns the damaged block at `offset` if checksums show that only the content of batches is damaged. Returns nothing
// if other parts may be damaged too, or if a crash may have left the block partly written.
//
// `prior` describes what the file held before it became this segment, which reveals sectors that were never written.
// `successor` is the header of the next segment's first block, if any. If the damaged block is the last of its segment,
// that header can show that the block was durable.
Result<std::optional<VerifiedBlock>> VerifyBlock(SegmentScanner& scanner, uint32_t offset,
                                                 const ExpectedBlock& expected, const PriorContent& prior,
                                                 const std::optional<BlockHeader>& successor);

// Like VerifyBlock, for a block whose `header` is valid, but without comparing the block with its neighbours. Recovery
// uses this at the start of the oldest segment, where the preceding blocks have been deleted.
Result<std::optional<VerifiedBlock>> VerifyByItself(SegmentScanner& scanner, const BlockHeader& header);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_CHECKSUM_RECONSTRUCTION_H_
