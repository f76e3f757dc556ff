// The file IDENTITY says which cluster and which scribe own a journal directory. It also holds the storage uuid, a
// random id of the directory itself. A scribe with a new disk has forgotten its votes, so the cluster must treat it as
// a new member even if it keeps its name (R26). The cluster recognizes a new disk by its new storage uuid.
//
// Each segment header repeats the cluster id and the storage uuid, so that a segment of another journal is detected.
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
// The version in the identity of a DurableLog's directory. Such a directory may use three newer features: value
// records, truncations inside a batch, and small segments. Older builds would mistake these features for damage, and
// offer a repair that removes data. The higher version makes those builds refuse the directory instead.
inline constexpr uint32_t kExtendedFormatVersion = 3;
inline constexpr size_t kIdentityBytes = 128;
inline constexpr size_t kMaxScribeIdBytes = 64;

// A 128-bit id of a cluster, of a scribe's storage, or of a worker's incarnation.
using Id128 = std::array<uint8_t, 16>;

std::string ToHex(const Id128& id);

struct Identity {
  Id128 cluster_id{};
  std::string scribe_id;
  Id128 storage_uuid{};
  uint64_t created_millis = 0;
  bool is_extended = false;  // True if the directory has kExtendedFormatVersion.
};

// The owner that the caller expects a directory to have. A field that is not set matches any value.
struct ExpectedIdentity {
  std::optional<Id128> cluster_id;
  std::optional<std::string> scribe_id;
  std::optional<Id128> storage_uuid;
};

// Returns UNSUPPORTED_FORMAT unless `version` is kFormatVersion. kExtendedFormatVersion is valid only in an identity
// file, so DecodeIdentity allows it separately.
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
// Returns WRONG_IDENTITY if `found` differs from `expected`. `directory` is used only in the error message.
Status CheckIdentity(const Identity& found, const ExpectedIdentity& expected, const std::string& directory);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_IDENTITY_H_
