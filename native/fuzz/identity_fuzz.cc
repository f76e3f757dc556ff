// Fuzzes the decoders of the file IDENTITY and of the superblock. An input that is too long for an identity is decoded
// as a superblock. If the first byte of the input is odd, the remaining bytes are given a correct checksum, so that the
// fuzzer gets past the checksum test.
#include "format/superblock.h"
#include "fuzz/fuzz.h"

using namespace scriptorium;
using namespace scriptorium::fuzz;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Input input(data, size);
  const bool fix_checksums = input.Take<uint8_t>() % 2 == 1;
  std::vector<uint8_t> bytes = input.Rest();
  if (bytes.size() > kIdentityBytes) {
    bytes.resize(kSuperblockSlotBytes);
    if (fix_checksums) StoreChecksum(&bytes, kSuperblockSlotBytes - 4);
    const std::optional<Superblock> superblock = DecodeSuperblock(bytes);
    if (!superblock) return 0;
    std::vector<uint8_t> again(kSuperblockSlotBytes);
    EncodeSuperblock(*superblock, again.data());
    const std::optional<Superblock> same = DecodeSuperblock(again);
    REQUIRE(same && same->sequence == superblock->sequence && same->write_count == superblock->write_count);
    return 0;
  }
  if (fix_checksums) StoreChecksum(&bytes, kIdentityBytes - 4);
  const Result<Identity> identity = DecodeIdentity(bytes, "IDENTITY");
  if (!identity.ok()) return 0;
  REQUIRE(!identity.value().scribe_id.empty() && identity.value().scribe_id.size() <= kMaxScribeIdBytes);
  const auto again = EncodeIdentity(identity.value());
  const Result<Identity> same = DecodeIdentity(again, "IDENTITY");
  REQUIRE(same.ok() && same.value().scribe_id == identity.value().scribe_id);
  REQUIRE(same.value().cluster_id == identity.value().cluster_id);
  REQUIRE(same.value().storage_uuid == identity.value().storage_uuid);
  return 0;
}
