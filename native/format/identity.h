// The identity of a journal directory. A scribe with a new disk is a new member of the cluster, even if it keeps its
// name (R26). Each segment repeats the ids, to detect segments of other directories.
#ifndef SCRIPTORIUM_IDENTITY_H_
#define SCRIPTORIUM_IDENTITY_H_

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "io/file.h"

namespace scriptorium {

inline constexpr uint32_t kFormatVersion = 2;
// The version in the identity of a directory that may have values, cuts inside batches and small segments. A build that
// knows none of these would take them for damage, and offer to cut them off.
inline constexpr uint32_t kExtendedFormatVersion = 3;
inline constexpr size_t kIdentityBytes = 128;
inline constexpr size_t kMaxScribeIdBytes = 64;

// A 128-bit id of a cluster, of a scribe's storage, or of one run of a worker process.
using Id128 = std::array<uint8_t, 16>;

std::string ToHex(const Id128& id);

struct Identity {
  Id128 cluster_id{};
  std::string scribe_id;
  Id128 storage_uuid{};
  uint64_t created_millis = 0;
  bool is_extended = false;
};

struct ExpectedIdentity {
  std::optional<Id128> cluster_id;
  std::optional<std::string> scribe_id;
  std::optional<Id128> storage_uuid;
};

// Returns UNSUPPORTED_FORMAT for every version but kFormatVersion.
Status CheckFormatVersion(uint32_t version, const std::string& path);

std::array<uint8_t, kIdentityBytes> EncodeIdentity(const Identity& identity);
// Decodes an identity file. Returns UNSUPPORTED_FORMAT for another format, and CORRUPT if it is damaged.
Result<Identity> DecodeIdentity(std::span<const uint8_t> bytes, const std::string& path);

struct LoadedIdentity {
  Identity identity;
  bool damaged = false;  // The identity file is damaged or missing, and must be written again.
};

// Reads an identity file. If a single bit has flipped, the checksum shows which one, and the bit is corrected.
Result<LoadedIdentity> ReadIdentity(FileSystem& files, const std::string& path);
// Writes the identity file and syncs its content. The caller must sync the directory to make the file name durable.
Status WriteIdentity(FileSystem& files, const std::string& path, const Identity& identity);
Status CheckIdentity(const Identity& found, const ExpectedIdentity& expected, const std::string& directory);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_IDENTITY_H_
