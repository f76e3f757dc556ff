// Turns requests for blocks into reads from the disk, and those reads into replies.
//
// Records that were appended to different logs at the same time lie side by side in a data blob. So readers of many
// logs ask for small ranges that touch each other, and a disk needs nearly as long for a small read as for a large one.
// PlanDiskReads() therefore takes several requests at once, and reads blocks that are adjacent, or wanted twice, with
// one DiskRead. Each reply then consists of slices of the shared reads. No block is read that nobody has asked for.
//
// This file has no thread, clock or I/O of its own, so the fuzzer runs it too.
#ifndef SCRIPTORIUM_DISK_READS_H_
#define SCRIPTORIUM_DISK_READS_H_

#include <map>
#include <memory>
#include <mutex>

#include "reads/blob_places.h"

namespace scriptorium {

// Offsets, lengths and memory of reads are multiples of this size, as direct I/O requires.
inline constexpr size_t kBlobReadAlignment = 4096;

// An open file that holds blocks. Thread-safe.
class BlobFile {
 public:
  virtual ~BlobFile() = default;
  // Reads at an aligned position into aligned memory. Returns the number of bytes read, which is too small after an
  // error or at the end of the file.
  virtual size_t ReadAt(uint64_t position, std::span<uint8_t> into) = 0;
  // Returns up to 4096 bytes of stored checksums, or no bytes if they cannot be read. Many reads need the same
  // checksums, so they are cached. The result is valid for as long as this object.
  std::span<const uint8_t> StoredSums(uint64_t position, size_t bytes);

 private:
  std::mutex mutex_;
  std::map<std::pair<uint64_t, size_t>, std::vector<uint8_t>> sums_;  // By position and length.
};

// One read of consecutive blocks from one place.
class DiskRead {
 public:
  // The most blocks in one read. With the padding for alignment and the checksums, they need at most 1 MiB of memory.
  static constexpr uint32_t kMaxBlocks = 254;

  DiskRead(const BlobPlace& place, const BlockRange& range);

  const BlockRange& range() const { return range_; }
  const BlobPlace& place() const { return place_; }
  const BlobFileId& file() const { return place_.file; }
  // How much aligned memory Run() needs in `memory`.
  size_t memory_bytes() const;
  // Reads the blocks, and checks each against its stored checksum. Returns true if all are intact.
  bool Run(BlobFile& file);
  // After a successful Run(), these return a part of the range: its blocks, and their checksums without the salt.
  std::span<const uint8_t> Blocks(uint32_t block, uint32_t blocks) const;
  std::span<const uint8_t> Sums(uint32_t block, uint32_t blocks) const;

  enum class Outcome : uint8_t { kPending, kIntact, kFailed };
  // The owner of the read sets these two fields.
  std::shared_ptr<uint8_t> memory;
  Outcome outcome = Outcome::kPending;

 private:
  bool CheckBlocks(BlobFile& file);
  bool GatherBlocks(BlobFile& file);

  const BlobPlace place_;
  const BlockRange range_;
  // These three fields are byte offsets in the file. `sums_position_` is that of the group of checksums that covers
  // the range. The read includes that group if it directly follows the range. A gathered read has no such group.
  uint64_t position_;
  uint64_t sums_position_ = 0;
  uint64_t end_position_;
  size_t sums_bytes_ = 0;
  std::vector<uint8_t> sums_;
};

// The reply to one request. It keeps the memory of its reads alive.
class BlobReply {
 public:
  explicit BlobReply(BlobRequest request) : request_(std::move(request)), head_(EncodePieceHead(request_)) {}

  const BlobRequest& request() const { return request_; }
  // kFailed if a read has failed, or a block has no place. Otherwise kPending until all reads have ended.
  DiskRead::Outcome outcome() const;
  // Returns the frame of an intact reply as consecutive parts, which are valid for as long as this object.
  std::vector<std::span<const uint8_t>> Frame();

 private:
  friend std::vector<std::shared_ptr<DiskRead>> PlanDiskReads(std::span<BlobReply* const>, const BlobPlaces&, uint32_t);
  struct Slice {
    std::shared_ptr<const DiskRead> read;
    uint32_t block;
    uint32_t blocks;
  };

  const BlobRequest request_;
  const PieceHead head_;
  std::vector<Slice> slices_;
  std::vector<uint8_t> sums_;
};

// Returns the reads that `replies` need, each of at most `max_blocks`, and gives each reply its slices of them.
std::vector<std::shared_ptr<DiskRead>> PlanDiskReads(std::span<BlobReply* const> replies, const BlobPlaces& places,
                                                     uint32_t max_blocks);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_DISK_READS_H_
