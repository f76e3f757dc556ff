// Verifies the content of damaged blocks, so that one damaged batch does not make the whole journal unusable (R29).
//
// A batch's header stores the checksum of the batch's content. So if only the content is damaged, the block's checksum
// can be calculated as if the content were intact. If the result equals the stored checksum, everything else in the
// block is verified. A lost block header is rebuilt from the block's records, and verified by its checksum in the next
// block.
#ifndef SCRIPTORIUM_CHECKSUM_RECONSTRUCTION_H_
#define SCRIPTORIUM_CHECKSUM_RECONSTRUCTION_H_

#include <optional>
#include <vector>

#include "format/prior_content.h"
#include "recovery/segment_scanner.h"

namespace scriptorium {

// A damaged block. Checksums show that all of its content is correct, except the contents of some batches.
struct VerifiedBlock {
  BlockHeader header;
  bool rebuilt = false;  // The header was lost on disk and rebuilt from the records.
  std::vector<uint8_t> bytes;
  std::vector<uint32_t> damaged;  // Offsets, in the block, of the batches with damaged contents.
};

struct ExpectedBlock {
  uint64_t sequence;
  uint64_t first_ordinal;
  uint32_t previous_crc;
};

// Returns the damaged block at `offset` if checksums show that only the content of batches is damaged. Returns nothing
// if a crash may have left the block partly written. `successor`: first block of the next segment, if any.
Result<std::optional<VerifiedBlock>> VerifyBlock(SegmentScanner& scanner, uint32_t offset, const ExpectedBlock& expected,
                                              const PriorContent& prior, const std::optional<BlockHeader>& successor);

// Returns the block of a valid `header` if only its batches are damaged. Works even if the previous block was deleted.
Result<std::optional<VerifiedBlock>> VerifyByItself(SegmentScanner& scanner, const BlockHeader& header);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_CHECKSUM_RECONSTRUCTION_H_
