// Says where on this disk each block of a data blob lies. src/storage/blobs/blob-files.ts owns that knowledge, explains
// the places, and reports every change to this copy.
//
// A place may be outdated by the time that it is read, because a blob can be dropped or replaced at any moment. That is
// harmless. The content of a block never changes, and its stored checksum is salted with the blob's id and the block's
// number. So a read from an outdated place either yields the right bytes, or fails its check.
//
// The salt does not include the shard, and the blobs of two shards can have the same id. Their own files are in
// different folders, but a segment that was reused may hold another shard's blocks. So a read from a segment counts
// only if its place is still current after the read (see IsCurrent()).
//
// Not thread-safe.
#ifndef SCRIPTORIUM_BLOB_PLACES_H_
#define SCRIPTORIUM_BLOB_PLACES_H_

#include <array>
#include <map>

#include "reads/blob_request.h"

namespace scriptorium {

// Names a file that holds blocks: a segment of the journal, or a blob's own file.
struct BlobFileId {
  bool is_segment;
  uint64_t number;  // The number of the segment, or the id of the blob.
  uint64_t shard;   // The shard whose folder holds the blob's own file. 0 for a segment, which all shards share.
  bool operator==(const BlobFileId&) const = default;
};

// Bytes of a blob that have arrived in one batch, and lie in a segment of the journal. They are followed by a checksum
// for each *part* of 4 KiB, counted from the run's start (src/wire/batch/body.ts).
struct BlobRun {
  uint32_t offset;  // In the blob.
  uint32_t length;
  uint32_t segment;
  uint32_t position;  // In the segment.
  uint32_t end() const { return offset + length; }
  bool is_whole_blocks() const { return (offset | length) % kBlobBlockBytes == 0; }
  bool operator==(const BlobRun&) const = default;
};

// Consecutive blocks of a blob that one read of one file yields. Unless `runs` says otherwise, they lie side by side,
// and their checksums directly follow the last block.
struct BlobPlace {
  BlobFileId file;
  uint64_t position;  // The byte offset of the first block in the file.
  uint32_t block;
  uint32_t blocks;
  uint32_t salt;  // The stored checksum of block number N is its CRC32C XOR `salt` XOR N.
  // Set if the blocks must be gathered from runs that begin or end inside a block. The last run may end inside the last
  // block. `position` is then that of the first run.
  std::vector<BlobRun> runs = {};
  uint32_t end() const { return block + blocks; }
};

// The places of one shard.
class BlobPlaces {
 public:
  // A run that begins or ends inside a block has a place only if it is this long. The event loop serves shorter ones.
  // Runs are gathered only across gaps of at most this size, so that most of what is read is also used.
  static constexpr uint32_t kMinGatheredBytes = 16 << 10;
  // The most blocks in a place that is gathered. With the gaps, they then take less than 1 MiB in their file.
  static constexpr uint32_t kMaxGatheredBlocks = 112;

  explicit BlobPlaces(const std::array<uint8_t, 16>& cluster_id, uint64_t shard = 0)
      : cluster_id_(cluster_id), shard_(shard) {}

  // Forgets all runs of `blob`, and records that its first `own_bytes` lie in its own file.
  void Reset(uint64_t blob, uint32_t own_bytes);
  void Clear() { copies_.clear(); }
  // Records a run, which replaces the runs that it overlaps. Reset() and Add() ignore a place that no data blob can
  // have, because the numbers come from the disk.
  void Add(uint64_t blob, const BlobRun& run);

  std::optional<BlobPlace> Find(uint64_t blob, uint32_t block) const;
  // True if `place`, which Find() has returned for `blob`, is still where its blocks lie.
  bool IsCurrent(uint64_t blob, const BlobPlace& place) const;
  // True if every block of `request` has a place, and that place has all bytes that the reader needs.
  bool Has(const BlobRequest& request) const;

 private:
  struct Copy {
    uint32_t own_bytes = 0;
    std::vector<BlobRun> runs;  // Sorted by their offsets. They do not overlap.
  };

  uint32_t SaltOf(uint64_t blob, bool is_in_segment) const;

  const std::array<uint8_t, 16> cluster_id_;
  const uint64_t shard_;
  std::map<uint64_t, Copy> copies_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOB_PLACES_H_
