// The superblock stores a copy of the journal's identity, and the last block known to be durable. If a segment is
// missing, cut or replaced by an old copy, the stream ends before that block, and recovery reports the loss (S18). The
// file has two slots, written in turn, so a torn write leaves the older one. Only offline repair lowers the value.
#ifndef SCRIPTORIUM_SUPERBLOCK_H_
#define SCRIPTORIUM_SUPERBLOCK_H_

#include <optional>
#include <span>
#include <string>

#include "format/identity.h"

namespace scriptorium {

inline constexpr char kSuperblockName[] = "WITNESS";  // The name on disk is part of the format.
inline constexpr size_t kSuperblockSlotBytes = 512;
inline constexpr uint64_t kSuperblockSlots[] = {0, 4096};

struct Superblock {
  Identity identity;
  uint64_t sequence = 0;    // Last block known to be durable; 0 if there is none.
  uint64_t write_count = 0;  // Counts the writes to the file; the slot with the higher number is newer.
};

// Returns nothing if the file is missing or invalid. The only error is RESOURCE_EXHAUSTED.
Result<std::optional<Superblock>> ReadSuperblock(FileSystem& files, const std::string& directory);
// All blocks up to `sequence` must already be durable, or a crash could make recovery report them as lost.
Status WriteSuperblock(FileSystem& files, const std::string& directory, const Identity& identity, uint64_t sequence);

void EncodeSuperblock(const Superblock& superblock, uint8_t* to);
std::optional<Superblock> DecodeSuperblock(std::span<const uint8_t> slot);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SUPERBLOCK_H_
