// The file WITNESS stores a copy of the journal's identity, and the last block known to be durable. If a segment is
// missing, cut or replaced by an old copy, the stream ends before that block, and recovery reports the loss (S18). The
// file has two slots, written in turn, so a torn write leaves the older one. Only offline repair lowers the value.
#ifndef SCRIPTORIUM_WITNESS_H_
#define SCRIPTORIUM_WITNESS_H_

#include <optional>
#include <span>
#include <string>

#include "format/identity.h"

namespace scriptorium {

inline constexpr char kWitnessName[] = "WITNESS";
inline constexpr size_t kWitnessSlotBytes = 512;
inline constexpr uint64_t kWitnessSlots[] = {0, 4096};

struct Witness {
  Identity identity;
  uint64_t sequence = 0;    // Last block known to be durable; 0 if there is none.
  uint64_t generation = 0;  // Counts the writes to the file; the slot with the higher number is newer.
};

// Returns nothing if the file is missing or invalid. The only error is RESOURCE_EXHAUSTED.
Result<std::optional<Witness>> ReadWitness(FileSystem& files, const std::string& directory);
// All blocks up to `sequence` must already be durable, or a crash could make recovery report them as lost.
Status WriteWitness(FileSystem& files, const std::string& directory, const Identity& identity, uint64_t sequence);

void EncodeWitness(const Witness& witness, uint8_t* to);
std::optional<Witness> DecodeWitness(std::span<const uint8_t> slot);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WITNESS_H_
