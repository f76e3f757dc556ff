// Implements the planning of reads, the check of their blocks, and the assembly of replies (disk_reads.h).
#include "reads/disk_reads.h"

#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium {
namespace {

// The checksums of a place are read in groups, each for this many blocks. A DiskRead stays within one group.
constexpr uint32_t kSumGroupBlocks = 1024;

// Returns the first block of the group that holds the checksum of `block`.
uint32_t SumGroupOf(const BlobPlace& place, uint32_t block) { return block - (block - place.block) % kSumGroupBlocks; }

uint32_t SumGroupEnd(const BlobPlace& place, uint32_t block) {
  return std::min(SumGroupOf(place, block) + kSumGroupBlocks, place.end());
}

// The whole parts of a run that have any of the blob's bytes from `start` up to `end`. Offsets count from the run's
// start.
struct Parts {
  Parts(const BlobRun& run, uint32_t start, uint32_t end)
      : from(static_cast<uint32_t>(RoundDown(std::max(start, run.offset) - run.offset, kBlobBlockBytes))),
        to(static_cast<uint32_t>(std::min<uint64_t>(run.length, RoundUp(end - run.offset, kBlobBlockBytes)))),
        sums_position(uint64_t{run.position} + run.length + from / kBlobBlockBytes * kBlobSumBytes),
        sums_bytes(RoundUp(to - from, kBlobBlockBytes) / kBlobBlockBytes * kBlobSumBytes) {}
  const uint32_t from;
  const uint32_t to;
  const uint64_t sums_position;
  const size_t sums_bytes;
};

// Sorts the ranges, and joins those that touch or overlap.
std::vector<BlockRange> JoinRanges(std::vector<BlockRange> ranges) {
  std::sort(ranges.begin(), ranges.end(), [](const BlockRange& one, const BlockRange& other) {
    return std::pair(one.blob, one.block) < std::pair(other.blob, other.block);
  });
  std::vector<BlockRange> joined;
  for (const BlockRange& range : ranges) {
    if (joined.empty() || joined.back().blob != range.blob || joined.back().end() < range.block) {
      joined.push_back(range);
    } else {
      joined.back().blocks = std::max(joined.back().end(), range.end()) - joined.back().block;
    }
  }
  return joined;
}

}  // namespace

std::span<const uint8_t> BlobFile::StoredSums(uint64_t position, size_t bytes) {
  const std::pair key(position, bytes);
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = sums_.find(key); found != sums_.end()) return found->second;
  }
  alignas(kBlobReadAlignment) uint8_t padded[2 * kBlobReadAlignment];
  const size_t start = position % kBlobReadAlignment;
  SCRIPTORIUM_ASSERT(start + bytes <= sizeof padded, "one group of checksums is read at a time");
  if (ReadAt(position - start, {padded, RoundUp(start + bytes, kBlobReadAlignment)}) < start + bytes) return {};
  const std::lock_guard lock(mutex_);
  return sums_.try_emplace(key, padded + start, padded + start + bytes).first->second;
}

DiskRead::DiskRead(const BlobPlace& place, const BlockRange& range)
    : place_(place), range_(range), position_(place.position + uint64_t{range.block - place.block} * kBlobBlockBytes) {
  if (!place.runs.empty()) {
    SCRIPTORIUM_ASSERT(range.block == place.block && range.end() <= place.end(), "a gathered read begins its place");
    const uint32_t start = range.block * kBlobBlockBytes;
    const uint32_t end = range.end() * kBlobBlockBytes;
    position_ = uint64_t{place.runs[0].position} + Parts(place.runs[0], start, end).from;
    for (const BlobRun& run : place.runs) {
      if (run.offset >= end) break;
      const Parts parts(run, start, end);
      end_position_ =
          parts.to == run.length ? parts.sums_position + parts.sums_bytes : uint64_t{run.position} + parts.to;
    }
    return;
  }
  const uint32_t group = SumGroupOf(place, range.block);
  const uint32_t group_end = SumGroupEnd(place, range.block);
  SCRIPTORIUM_ASSERT(range.block >= place.block && range.end() <= group_end && range.blocks <= kMaxBlocks,
                     "a read lies within one group of blocks of its place");
  sums_position_ = place.position + uint64_t{place.blocks} * kBlobBlockBytes + (group - place.block) * kBlobSumBytes;
  sums_bytes_ = (group_end - group) * kBlobSumBytes;
  end_position_ = position_ + uint64_t{range.blocks} * kBlobBlockBytes;
  if (end_position_ == sums_position_) end_position_ += sums_bytes_;
}

size_t DiskRead::memory_bytes() const {
  const uint64_t blocks_end = position_ + uint64_t{range_.blocks} * kBlobBlockBytes;
  return RoundUp(std::max(end_position_, blocks_end), kBlobReadAlignment) - RoundDown(position_, kBlobReadAlignment);
}

bool DiskRead::Run(BlobFile& file) {
  const uint64_t start = RoundDown(position_, kBlobReadAlignment);
  const size_t bytes = RoundUp(end_position_, kBlobReadAlignment) - start;
  if (file.ReadAt(start, {memory.get(), bytes}) < end_position_ - start) return false;
  sums_.resize(range_.blocks * kBlobSumBytes);
  return place_.runs.empty() ? CheckBlocks(file) : GatherBlocks(file);
}

bool DiskRead::CheckBlocks(BlobFile& file) {
  const uint64_t start = RoundDown(position_, kBlobReadAlignment);
  const std::span<const uint8_t> stored = end_position_ > sums_position_
                                              ? std::span(memory.get() + (sums_position_ - start), sums_bytes_)
                                              : file.StoredSums(sums_position_, sums_bytes_);
  if (stored.empty()) return false;
  const uint32_t group = SumGroupOf(place_, range_.block);
  for (uint32_t block = range_.block; block < range_.end(); ++block) {
    const uint32_t sum = Load<uint32_t>(&stored[(block - group) * kBlobSumBytes]) ^ place_.salt ^ block;
    if (Crc32c(Blocks(block, 1).data(), kBlobBlockBytes) != sum) return false;
    Store<uint32_t>(&sums_[(block - range_.block) * kBlobSumBytes], sum);
  }
  return true;
}

// Checks the parts of each run, moves their bytes to the front of the memory, and sums the blocks that they form there.
// A move never reaches the run's checksums or a later run, because they lie behind its source.
bool DiskRead::GatherBlocks(BlobFile& file) {
  const auto at = [&](uint64_t position) {
    return memory.get() + (position - RoundDown(position_, kBlobReadAlignment));
  };
  const uint32_t start = range_.block * kBlobBlockBytes;
  const uint32_t end = range_.end() * kBlobBlockBytes;
  uint8_t* const blocks = at(position_);
  uint32_t filled = start;
  for (const BlobRun& run : place_.runs) {
    if (run.offset >= end) break;
    const Parts parts(run, start, end);
    const std::span<const uint8_t> stored = parts.to == run.length
                                                ? std::span(at(parts.sums_position), parts.sums_bytes)
                                                : file.StoredSums(parts.sums_position, parts.sums_bytes);
    if (stored.empty()) return false;
    // The salt of a part is as toggleSaltOfParts() in src/wire/blob.ts computes it.
    const uint32_t salt = place_.salt ^ (run.offset % kBlobBlockBytes << 16);
    for (uint32_t part = parts.from; part < parts.to; part += kBlobBlockBytes) {
      const uint32_t sum = Load<uint32_t>(&stored[(part - parts.from) / kBlobBlockBytes * kBlobSumBytes]);
      const uint32_t found =
          Crc32c(at(uint64_t{run.position} + part), std::min<uint32_t>(kBlobBlockBytes, parts.to - part));
      if (found != (sum ^ salt ^ ((run.offset + part) / kBlobBlockBytes))) return false;
    }
    const uint32_t next = std::min(end, run.end());
    std::memmove(blocks + (filled - start), at(uint64_t{run.position} + (filled - run.offset)), next - filled);
    filled = next;
  }
  std::memset(blocks + (filled - start), 0, end - filled);
  for (uint32_t block = 0; block < range_.blocks; ++block) {
    Store<uint32_t>(&sums_[block * kBlobSumBytes], Crc32c(blocks + size_t{block} * kBlobBlockBytes, kBlobBlockBytes));
  }
  return true;
}

std::span<const uint8_t> DiskRead::Blocks(uint32_t block, uint32_t blocks) const {
  SCRIPTORIUM_ASSERT(block >= range_.block && block + blocks <= range_.end(), "only blocks that were read are used");
  const uint8_t* first = memory.get() + position_ % kBlobReadAlignment;
  return {first + size_t{block - range_.block} * kBlobBlockBytes, size_t{blocks} * kBlobBlockBytes};
}

std::span<const uint8_t> DiskRead::Sums(uint32_t block, uint32_t blocks) const {
  return std::span(sums_).subspan((block - range_.block) * kBlobSumBytes, blocks * kBlobSumBytes);
}

DiskRead::Outcome BlobReply::outcome() const {
  using Outcome = DiskRead::Outcome;
  Outcome worst = slices_.empty() ? Outcome::kFailed : Outcome::kIntact;
  for (const Slice& slice : slices_) {
    if (slice.read->outcome == Outcome::kFailed) return Outcome::kFailed;
    if (slice.read->outcome == Outcome::kPending) worst = Outcome::kPending;
  }
  return worst;
}

std::vector<std::span<const uint8_t>> BlobReply::Frame() {
  SCRIPTORIUM_ASSERT(outcome() == DiskRead::Outcome::kIntact, "only blocks that have passed their check are sent");
  std::vector<std::span<const uint8_t>> parts{head_};
  sums_.clear();
  for (const auto& [read, block, blocks] : slices_) {
    parts.push_back(read->Blocks(block, blocks));
    const std::span<const uint8_t> sums = read->Sums(block, blocks);
    sums_.insert(sums_.end(), sums.begin(), sums.end());
  }
  parts.push_back(sums_);
  return parts;
}

std::vector<std::shared_ptr<DiskRead>> PlanDiskReads(std::span<BlobReply* const> replies, const BlobPlaces& places,
                                                     uint32_t max_blocks) {
  max_blocks = std::clamp<uint32_t>(max_blocks, 1, DiskRead::kMaxBlocks);
  std::vector<BlobReply*> placed;
  std::vector<BlockRange> wanted;
  for (BlobReply* reply : replies) {
    if (!places.Has(reply->request())) continue;
    placed.push_back(reply);
    wanted.insert(wanted.end(), reply->request().ranges.begin(), reply->request().ranges.end());
  }

  // The reads are made in the order of blob and block, so that the last loop can search them.
  std::vector<std::shared_ptr<DiskRead>> reads;
  for (const BlockRange& range : JoinRanges(std::move(wanted))) {
    for (uint32_t block = range.block; block < range.end();) {
      const std::optional<BlobPlace> place = places.Find(range.blob, block);
      SCRIPTORIUM_ASSERT(place.has_value(), "every planned block has a place");
      const uint32_t end = std::min({range.end(), SumGroupEnd(*place, block), block + max_blocks});
      reads.push_back(std::make_shared<DiskRead>(*place, BlockRange{range.blob, block, end - block}));
      block = end;
    }
  }

  for (BlobReply* reply : placed) {
    for (const BlockRange& range : reply->request().ranges) {
      auto read = std::partition_point(reads.begin(), reads.end(), [&](const std::shared_ptr<DiskRead>& earlier) {
        return std::pair(earlier->range().blob, earlier->range().end()) <= std::pair(range.blob, range.block);
      });
      for (uint32_t block = range.block; block < range.end(); ++read) {
        const uint32_t end = std::min(range.end(), (*read)->range().end());
        reply->slices_.push_back({*read, block, end - block});
        block = end;
      }
    }
  }
  return reads;
}

}  // namespace scriptorium
