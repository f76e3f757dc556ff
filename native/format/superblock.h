// If a journal's newest segment is deleted, emptied or replaced by an old copy, the remaining files still look like a
// complete log. The superblock reveals such a loss. It is a small file with the sequence number of a block that is
// known to be durable, and recovery refuses a journal that ends before that block (S18). Only offline repair ever
// lowers that number.
//
// The superblock also holds a backup of the journal's identity. The file has two slots, which are written in turn, so
// that one slot stays valid if a crash interrupts a write.
#ifndef SCRIPTORIUM_SUPERBLOCK_H_
#define SCRIPTORIUM_SUPERBLOCK_H_

#include <optional>
#include <span>
#include <string>

#include "format/identity.h"

namespace scriptorium {

inline constexpr char kSuperblockName[] = "WITNESS";  // The name on disk is part of the format.
inline constexpr size_t kSuperblockSlotBytes = 512;
inline constexpr uint64_t kSuperblockSlots[] = {0, 4096};  // Byte offsets of the slots in the file.

struct Superblock {
  Identity identity;
  uint64_t sequence = 0;     // Sequence number of the last block known to be durable; 0 if there is none.
  uint64_t write_count = 0;  // Counts the writes to the file; the slot with the higher number is newer.
};

// Returns the newest valid slot, or nothing if the file is missing or invalid. Returns an error only if the process has
// run out of a resource, such as file descriptors. Such a failure says nothing about the file, which may well be valid.
Result<std::optional<Superblock>> ReadSuperblock(FileSystem& files, const std::string& directory);
// Durably records that all blocks up to `sequence` are durable. Call it only after those blocks are durable. Otherwise
// recovery could report them as lost after a crash.
Status WriteSuperblock(FileSystem& files, const std::string& directory, const Identity& identity, uint64_t sequence);

void EncodeSuperblock(const Superblock& superblock, uint8_t* to);
std::optional<Superblock> DecodeSuperblock(std::span<const uint8_t> slot);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SUPERBLOCK_H_
