// Reads and writes the superblock, which records how far the journal was durable (superblock.h).
#include "format/superblock.h"

#include <array>
#include <cstring>

#include "base/crc32c.h"
#include "base/little_endian.h"
#include "format/segment.h"

namespace scriptorium {
namespace {

constexpr uint64_t kSuperblockMagic = 0x5353454e54495753;  // Part of the format on disk: the text "SWITNESS".
constexpr uint32_t kSuperblockVersion = 1;
constexpr size_t kIdentityOffset = 32;
constexpr size_t kChecksumOffset = kSuperblockSlotBytes - 4;

// The state of the file's two slots. Writes alternate between the slots, so a torn write leaves the other slot valid.
struct Slots {
  std::optional<Superblock> last;  // The content of the newest valid slot, or nothing if neither slot is valid.
  size_t next = 0;                 // The slot that the next write must overwrite.
};

// Reads both slots. A slot that cannot be read counts as invalid.
Slots Inspect(File& file) {
  Slots found;
  for (size_t slot = 0; slot < std::size(kSuperblockSlots); ++slot) {
    std::array<uint8_t, kSuperblockSlotBytes> bytes{};
    if (!ReadFully(file, bytes.data(), bytes.size(), kSuperblockSlots[slot]).ok()) continue;
    std::optional<Superblock> superblock = DecodeSuperblock(bytes);
    if (!superblock || (found.last && found.last->write_count >= superblock->write_count)) continue;
    found.last = std::move(superblock);
    found.next = 1 - slot;
  }
  return found;
}

// Atomically creates or replaces the whole file, with `superblock` in both slots.
Status Replace(FileSystem& files, const std::string& directory, const Superblock& superblock) {
  const std::string temporary = JoinPath(directory, kPrepareName);
  {
    Result<std::unique_ptr<File>> file = files.Open(temporary, OpenMode::kCreateOrReplace, false);
    if (!file.ok()) return file.status();
    std::array<uint8_t, kSuperblockSlots[1] + kSuperblockSlotBytes> bytes{};
    for (const uint64_t offset : kSuperblockSlots) EncodeSuperblock(superblock, bytes.data() + offset);
    if (Status status = WriteFully(*file.value(), bytes.data(), bytes.size(), 0, 1); !status.ok()) return status;
    if (Status status = file.value()->Sync(); !status.ok()) return status;
  }
  Status status = files.Rename(temporary, JoinPath(directory, kSuperblockName));
  return status.ok() ? files.SyncDirectory(directory) : status;
}

}  // namespace

void EncodeSuperblock(const Superblock& superblock, uint8_t* to) {
  std::memset(to, 0, kSuperblockSlotBytes);
  Store<uint64_t>(to, kSuperblockMagic);
  Store<uint32_t>(to + 8, kSuperblockVersion);
  Store<uint64_t>(to + 16, superblock.write_count);
  Store<uint64_t>(to + 24, superblock.sequence);
  const auto identity = EncodeIdentity(superblock.identity);
  std::memcpy(to + kIdentityOffset, identity.data(), identity.size());
  Store<uint32_t>(to + kChecksumOffset, Crc32c(to, kChecksumOffset));
}

std::optional<Superblock> DecodeSuperblock(std::span<const uint8_t> slot) {
  const uint8_t* at = slot.data();
  if (slot.size() != kSuperblockSlotBytes || Load<uint64_t>(at) != kSuperblockMagic) return std::nullopt;
  if (Load<uint32_t>(at + kChecksumOffset) != Crc32c(at, kChecksumOffset)) return std::nullopt;
  if (Load<uint32_t>(at + 8) != kSuperblockVersion) return std::nullopt;
  Result<Identity> identity = DecodeIdentity(slot.subspan(kIdentityOffset, kIdentityBytes), kSuperblockName);
  if (!identity.ok()) return std::nullopt;
  return Superblock{std::move(identity.value()), Load<uint64_t>(at + 24), Load<uint64_t>(at + 16)};
}

Result<std::optional<Superblock>> ReadSuperblock(FileSystem& files, const std::string& directory) {
  Result<std::unique_ptr<File>> file = files.Open(JoinPath(directory, kSuperblockName), OpenMode::kRead, false);
  if (file.status().is_short()) return file.status();
  return file.ok() ? Inspect(*file.value()).last : std::optional<Superblock>();
}

Status WriteSuperblock(FileSystem& files, const std::string& directory, const Identity& identity, uint64_t sequence) {
  Superblock superblock{identity, sequence, 1};
  Result<std::unique_ptr<File>> file = files.Open(JoinPath(directory, kSuperblockName), OpenMode::kReadWrite, false);
  if (file.status().is_short()) return file.status();
  const Slots found = file.ok() ? Inspect(*file.value()) : Slots();
  if (!found.last) return Replace(files, directory, superblock);
  superblock.write_count = found.last->write_count + 1;
  std::array<uint8_t, kSuperblockSlotBytes> bytes;
  EncodeSuperblock(superblock, bytes.data());
  if (Status status = WriteFully(*file.value(), bytes.data(), bytes.size(), kSuperblockSlots[found.next], 1);
      !status.ok()) {
    return status;
  }
  return file.value()->DataSync();
}

}  // namespace scriptorium
