// Implements BlobPlaces (blob_places.h).
#include "reads/blob_places.h"

#include <algorithm>

#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium {
namespace {

// True if `next` continues `run` in the blob, and lies closely behind the checksums of `run` in the same segment.
bool IsGatheredWith(const BlobRun& run, const BlobRun& next) {
  const uint64_t data_end = uint64_t{run.position} + run.length;
  const uint64_t sums_end = data_end + (run.length + kBlobBlockBytes - 1) / kBlobBlockBytes * kBlobSumBytes;
  return next.offset == run.end() && next.segment == run.segment && next.length >= BlobPlaces::kMinGatheredBytes &&
         next.position >= sums_end && next.position - data_end <= BlobPlaces::kMinGatheredBytes;
}

}  // namespace

void BlobPlaces::Reset(uint64_t blob, uint32_t own_bytes) {
  copies_.erase(blob);
  if (own_bytes > 0 && own_bytes <= kMaxBlobBlocks * kBlobBlockBytes) copies_[blob].own_bytes = own_bytes;
}

void BlobPlaces::Add(uint64_t blob, const BlobRun& run) {
  constexpr uint32_t kMaxBytes = kMaxBlobBlocks * kBlobBlockBytes;
  if (run.length == 0 || run.length > kMaxBytes || run.offset > kMaxBytes - run.length) return;
  if (!run.is_whole_blocks() && run.length < kMinGatheredBytes) return;
  std::vector<BlobRun>& runs = copies_[blob].runs;
  const auto is_before = [&](const BlobRun& old) { return old.end() <= run.offset; };
  const auto overlaps = [&](const BlobRun& old) { return old.offset < run.end(); };
  const auto first = std::partition_point(runs.begin(), runs.end(), is_before);
  runs.insert(runs.erase(first, std::partition_point(first, runs.end(), overlaps)), run);
}

std::optional<BlobPlace> BlobPlaces::Find(uint64_t blob, uint32_t block) const {
  const auto found = copies_.find(blob);
  if (found == copies_.end()) return std::nullopt;
  const auto& [own_bytes, runs] = found->second;
  const uint32_t own_blocks = (own_bytes + kBlobBlockBytes - 1) / kBlobBlockBytes;
  if (block < own_blocks) return BlobPlace{{false, blob, shard_}, 0, 0, own_blocks, SaltOf(blob, false)};
  const uint32_t start = block * kBlobBlockBytes;
  auto run = std::partition_point(runs.begin(), runs.end(), [&](const BlobRun& it) { return it.end() <= start; });
  if (run == runs.end() || run->offset > start) return std::nullopt;
  const BlobFileId file{true, run->segment, 0};
  const uint32_t salt = SaltOf(blob, true);
  if (run->is_whole_blocks()) {
    return BlobPlace{file, run->position, run->offset / kBlobBlockBytes, run->length / kBlobBlockBytes, salt};
  }
  BlobPlace place{file, run->position, block, 0, salt, {*run}};
  const uint32_t limit = start + kMaxGatheredBlocks * kBlobBlockBytes;
  while (place.runs.back().end() < limit && ++run != runs.end() && IsGatheredWith(place.runs.back(), *run)) {
    place.runs.push_back(*run);
  }
  place.blocks = (std::min(limit, place.runs.back().end()) - start + kBlobBlockBytes - 1) / kBlobBlockBytes;
  return place;
}

bool BlobPlaces::IsCurrent(uint64_t blob, const BlobPlace& place) const {
  const std::optional<BlobPlace> now = Find(blob, place.block);
  return now && now->file == place.file && now->position == place.position && now->runs.size() >= place.runs.size() &&
         std::equal(place.runs.begin(), place.runs.end(), now->runs.begin());
}

bool BlobPlaces::Has(const BlobRequest& request) const {
  for (const BlockRange& range : request.ranges) {
    for (uint32_t block = range.block; block < range.end();) {
      const std::optional<BlobPlace> place = Find(range.blob, block);
      if (!place) return false;
      block = place->end();
      // The last block of a place may be padded with zeros, in place of bytes that have arrived later.
      const uint32_t needed_end =
          std::min(block * kBlobBlockBytes, range.end() * kBlobBlockBytes - range.unneeded_bytes);
      if (!place->file.is_segment && needed_end > copies_.at(range.blob).own_bytes) return false;
      if (!place->runs.empty() && needed_end > place->runs.back().end()) return false;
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
