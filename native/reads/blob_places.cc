// Implements BlobPlaces (blob_places.h).
#include "reads/blob_places.h"

#include <algorithm>

#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium {

void BlobPlaces::Reset(uint64_t blob, uint32_t own_bytes) {
  copies_.erase(blob);
  if (own_bytes > 0 && own_bytes <= kMaxBlobBlocks * kBlobBlockBytes) copies_[blob].own_bytes = own_bytes;
}

void BlobPlaces::Add(uint64_t blob, const Run& run) {
  if (run.blocks == 0 || run.blocks > kMaxBlobBlocks || run.block > kMaxBlobBlocks - run.blocks) return;
  std::vector<Run>& runs = copies_[blob].runs;
  const auto is_before = [&](const Run& old) { return old.block + old.blocks <= run.block; };
  const auto overlaps = [&](const Run& old) { return old.block < run.block + run.blocks; };
  const auto first = std::partition_point(runs.begin(), runs.end(), is_before);
  runs.insert(runs.erase(first, std::partition_point(first, runs.end(), overlaps)), run);
}

std::optional<BlobPlace> BlobPlaces::Find(uint64_t blob, uint32_t block) const {
  const auto found = copies_.find(blob);
  if (found == copies_.end()) return std::nullopt;
  const auto& [own_bytes, runs] = found->second;
  const uint32_t own_blocks = (own_bytes + kBlobBlockBytes - 1) / kBlobBlockBytes;
  if (block < own_blocks) return BlobPlace{{false, blob, shard_}, 0, 0, own_blocks, SaltOf(blob, false)};
  const auto after = std::partition_point(runs.begin(), runs.end(), [&](const Run& run) { return run.block <= block; });
  if (after == runs.begin()) return std::nullopt;
  const Run& run = *std::prev(after);
  if (block - run.block >= run.blocks) return std::nullopt;
  return BlobPlace{{true, run.segment, 0}, run.position, run.block, run.blocks, SaltOf(blob, true)};
}

bool BlobPlaces::IsCurrent(uint64_t blob, const BlobPlace& place) const {
  const std::optional<BlobPlace> now = Find(blob, place.block);
  return now && now->file == place.file && now->position == place.position;
}

bool BlobPlaces::Has(const BlobRequest& request) const {
  for (const BlockRange& range : request.ranges) {
    for (uint32_t block = range.block; block < range.end();) {
      const std::optional<BlobPlace> place = Find(range.blob, block);
      if (!place) return false;
      block = place->end();
      // The last block of the blob's own file may be padded with zeros, in place of bytes that have arrived later.
      const uint32_t needed_end =
          std::min(block * kBlobBlockBytes, range.end() * kBlobBlockBytes - range.unneeded_bytes);
      if (!place->file.is_segment && needed_end > copies_.at(range.blob).own_bytes) return false;
    }
  }
  return true;
}

// Computes the salt as toggleSalt() in src/wire/blob.ts does: the checksum of a zero byte, the blob's id and, for a
// blob's own file only, the cluster's id.
uint32_t BlobPlaces::SaltOf(uint64_t blob, bool is_in_segment) const {
  uint8_t name[1 + sizeof blob] = {};
  Store<uint64_t>(name + 1, blob);
  const uint32_t salt = Crc32c(name, sizeof name);
  return is_in_segment ? salt : Crc32c(cluster_id_.data(), cluster_id_.size(), salt);
}

}  // namespace scriptorium
