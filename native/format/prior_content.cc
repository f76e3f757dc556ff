// Recognizes unwritten sectors by comparing them with what the file held before it became a segment (prior_content.h).
#include "format/prior_content.h"

#include <vector>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium {

bool PriorContent::Unwritten(const uint8_t* sector, uint32_t offset) const {
  if (table_ == nullptr) return AllZero(sector, kSectorBytes);
  const size_t at = offset / kSectorBytes * sizeof(uint32_t);
  if (at + sizeof(uint32_t) > table_->size()) return false;
  return Crc32c(sector, kSectorBytes) == Load<uint32_t>(table_->data() + at);
}

uint32_t PriorContent::CountUnwritten(std::span<const uint8_t> bytes, uint32_t offset) const {
  const size_t sectors = bytes.size() / kSectorBytes;
  if (table_ != nullptr) {
    std::vector<uint32_t> crcs(sectors);
    Crc32cSectors(bytes.data(), sectors, crcs.data());
    return CountUnwritten(crcs, offset);
  }
  uint32_t count = 0;
  for (size_t at = 0; at < sectors; ++at) count += AllZero(bytes.data() + at * kSectorBytes, kSectorBytes) ? 1 : 0;
  return count;
}

uint32_t PriorContent::CountUnwritten(std::span<const uint32_t> crcs, uint32_t offset) const {
  SCRIPTORIUM_ASSERT(table_ != nullptr, "checksums are compared only for a reused segment file");
  const size_t first = offset / kSectorBytes;
  uint32_t count = 0;
  for (size_t at = 0; at < crcs.size() && (first + at + 1) * sizeof(uint32_t) <= table_->size(); ++at) {
    count += crcs[at] == Load<uint32_t>(table_->data() + (first + at) * sizeof(uint32_t)) ? 1 : 0;
  }
  return count;
}

// A written sector can equal the prior content by coincidence. `same_sectors` counts these coincidences, so only a
// higher count shows a torn block.
//
// Recovery keeps an intact block whose padding was never written, and that block may rot later. It must not look torn
// then. So the padding is counted as the zeros that the writer meant, whatever the disk holds there.
bool PriorContent::IsTorn(std::span<const uint8_t> block, const BlockHeader& header) const {
  const auto used = static_cast<uint32_t>(RoundUp(kBlockHeaderBytes + header.content_bytes, kSectorBytes));
  const std::vector<uint8_t> padding(header.block_bytes - used);
  return CountUnwritten(block.first(used), header.offset) + CountUnwritten(padding, header.offset + used) >
         header.same_sectors;
}

void NotePriorContent(std::span<const uint8_t> bytes, uint64_t offset, uint8_t* table) {
  std::vector<uint32_t> crcs(bytes.size() / kSectorBytes);
  Crc32cSectors(bytes.data(), crcs.size(), crcs.data());
  for (size_t at = 0; at < crcs.size(); ++at) {
    Store<uint32_t>(table + (offset / kSectorBytes + at) * sizeof(uint32_t), crcs[at]);
  }
}

}  // namespace scriptorium
