#include "format/witness.h"

#include <array>
#include <cstring>

#include "base/crc32c.h"
#include "base/little_endian.h"
#include "format/segment.h"

namespace scriptorium {
namespace {

constexpr uint64_t kWitnessMagic = 0x5353454e54495753;  // Magic number of the file WITNESS: the text "SWITNESS".
constexpr uint32_t kWitnessVersion = 1;
constexpr size_t kIdentityOffset = 32;
constexpr size_t kChecksumOffset = kWitnessSlotBytes - 4;

// The file WITNESS names the last durable block. It has two slots, written in turn; `next` is the slot to overwrite.
struct Slots {
  std::optional<Witness> last;
  size_t next = 0;
};

Slots Inspect(File& file) {
  Slots found;
  for (size_t slot = 0; slot < std::size(kWitnessSlots); ++slot) {
    std::array<uint8_t, kWitnessSlotBytes> bytes{};
    if (!ReadFully(file, bytes.data(), bytes.size(), kWitnessSlots[slot]).ok()) continue;
    std::optional<Witness> witness = DecodeWitness(bytes);
    if (!witness || (found.last && found.last->generation >= witness->generation)) continue;
    found.last = std::move(witness);
    found.next = 1 - slot;
  }
  return found;
}

Status Replace(FileSystem& files, const std::string& directory, const Witness& witness) {
  const std::string temporary = JoinPath(directory, kPrepareName);
  {
    Result<std::unique_ptr<File>> file = files.Open(temporary, OpenMode::kCreateOrReplace, false);
    if (!file.ok()) return file.status();
    std::array<uint8_t, kWitnessSlots[1] + kWitnessSlotBytes> bytes{};
    for (const uint64_t offset : kWitnessSlots) EncodeWitness(witness, bytes.data() + offset);
    if (Status status = WriteFully(*file.value(), bytes.data(), bytes.size(), 0, 1); !status.ok()) return status;
    if (Status status = file.value()->Sync(); !status.ok()) return status;
  }
  Status status = files.Rename(temporary, JoinPath(directory, kWitnessName));
  return status.ok() ? files.SyncDirectory(directory) : status;
}

}  // namespace

void EncodeWitness(const Witness& witness, uint8_t* to) {
  std::memset(to, 0, kWitnessSlotBytes);
  Store<uint64_t>(to, kWitnessMagic);
  Store<uint32_t>(to + 8, kWitnessVersion);
  Store<uint64_t>(to + 16, witness.generation);
  Store<uint64_t>(to + 24, witness.sequence);
  const auto identity = EncodeIdentity(witness.identity);
  std::memcpy(to + kIdentityOffset, identity.data(), identity.size());
  Store<uint32_t>(to + kChecksumOffset, Crc32c(to, kChecksumOffset));
}

std::optional<Witness> DecodeWitness(std::span<const uint8_t> slot) {
  const uint8_t* at = slot.data();
  if (slot.size() != kWitnessSlotBytes || Load<uint64_t>(at) != kWitnessMagic) return std::nullopt;
  if (Load<uint32_t>(at + kChecksumOffset) != Crc32c(at, kChecksumOffset)) return std::nullopt;
  if (Load<uint32_t>(at + 8) != kWitnessVersion) return std::nullopt;
  Result<Identity> identity = DecodeIdentity(slot.subspan(kIdentityOffset, kIdentityBytes), kWitnessName);
  if (!identity.ok()) return std::nullopt;
  return Witness{std::move(identity.value()), Load<uint64_t>(at + 24), Load<uint64_t>(at + 16)};
}

Result<std::optional<Witness>> ReadWitness(FileSystem& files, const std::string& directory) {
  Result<std::unique_ptr<File>> file = files.Open(JoinPath(directory, kWitnessName), OpenMode::kRead, false);
  if (file.status().is_short()) return file.status();
  return file.ok() ? Inspect(*file.value()).last : std::optional<Witness>();
}

Status WriteWitness(FileSystem& files, const std::string& directory, const Identity& identity, uint64_t sequence) {
  Witness witness{identity, sequence, 1};
  Result<std::unique_ptr<File>> file = files.Open(JoinPath(directory, kWitnessName), OpenMode::kReadWrite, false);
  if (file.status().is_short()) return file.status();
  const Slots found = file.ok() ? Inspect(*file.value()) : Slots();
  if (!found.last) return Replace(files, directory, witness);
  witness.generation = found.last->generation + 1;
  std::array<uint8_t, kWitnessSlotBytes> bytes;
  EncodeWitness(witness, bytes.data());
  if (Status status = WriteFully(*file.value(), bytes.data(), bytes.size(), kWitnessSlots[found.next], 1);
      !status.ok()) {
    return status;
  }
  return file.value()->DataSync();
}

}  // namespace scriptorium
