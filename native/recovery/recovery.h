// Recovery runs when a journal is opened. It finds out from the directory's bytes alone which records are durable,
// builds the in-memory index of the logs, and says where the next block goes. Recovery never changes or deletes a file,
// so a crash during recovery is harmless. format/block.h introduces segments, blocks and records.
//
// The other files of this folder list the segment files (segment_set.h), read their blocks (segment_scanner.h), and
// apply their records (segment_walk.h, footer_walk.h). Before recovery begins, late_writes.h waits for any writes that
// a killed process has left in flight. live_recovery.h recovers a journal while another process writes to it.
//
// Normal case. Recovery reads all blocks in order. It checks that each block has valid checksums, is in the right place
// and follows the previous block. Each record must pass the same checks as when it was appended (index/log_index.h).
// Finally, recovery calls fsync, so that a power failure cannot remove data that it has read (R30).
//
// Invalid blocks. Each block says which earlier blocks were durable when it was written. Let s be the block that
// recovery expects next. If s is missing or invalid, there are three cases (R29):
//   torn       Some sectors of s still have the content that they had before s was written, and no later block says
//              that s was durable. So a crash interrupted the write, and s was never acknowledged. Recovery drops s and
//              the later blocks, which were being written at the same time. The journal continues in the next unused
//              segment, so that the remains of dropped blocks cannot be mistaken for new data.
//   corrupt    A later block says that s was durable, so the disk has lost or damaged s. If the checksums prove that
//              only the contents of some batches are affected (checksum_reconstruction.h), recovery keeps s and marks
//              those batches as damaged. Otherwise recovery refuses the directory, and reports the file and offset.
//   uncertain  No later block says that s was durable, but all sectors of s were written. So s is not torn: it may have
//              been acknowledged, and damaged afterwards. Recovery handles s as in the corrupt case.
// An invalid block is read again before it is classified, because one bad read is not conclusive.
//
// Full segments. A full segment ends with a footer, which lists its records (footer.h). If the footer is valid,
// recovery reads only the footer, and skips the segment's blocks.
//
// Deleted segments. Compaction copies the entries that are still needed from old segments to the end of the journal,
// so that the old segments can be deleted. The oldest records may therefore be missing, and recovery starts from the
// "base" of the first remaining segment. A base is a run of records, at the start of a segment, that repeat the state
// of every sublog. It says which entries the sublogs have, but does not hold the entries' content. For each of these
// entries, recovery must later find either a copy or a truncation that drops it. Otherwise it refuses the directory.
//
// The newest segment. If the newest segment was deleted, emptied or replaced with an older copy, the remaining data
// still looks like a complete log. The superblock (format/superblock.h) is a small file that names a durable block. If
// that block is missing, recovery knows that data was lost.
#ifndef SCRIPTORIUM_RECOVERY_H_
#define SCRIPTORIUM_RECOVERY_H_

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "format/segment.h"
#include "format/trailer.h"
#include "index/log_index.h"
#include "io/file.h"
#include "recovery/segment_walk.h"

namespace scriptorium {

// What recovery found, for statistics and for the tools that inspect a directory.
struct RecoveryReport {
  uint64_t segments = 0;
  uint64_t blocks = 0;
  uint64_t records = 0;
  uint64_t batches = 0;
  uint64_t bytes = 0;           // Total size of all valid blocks.
  uint64_t last_sequence = 0;   // Number of the last valid block. Blocks are numbered across all segments.
  Position end;                 // Segment and offset where the last valid block ends; both 0 if no segment exists.
  bool finished = false;        // True if the last segment is full: it ends with a complete footer.
  bool torn = false;            // True if data after the last valid block was dropped.
  uint64_t torn_bytes = 0;      // Bytes from the end of the last valid block to the last byte written.
  uint64_t dropped_blocks = 0;  // Number of blocks that were dropped because an earlier block is invalid.
  bool sealed = false;  // True if the last block has only seal, base or footer records, so losing it loses no data.
  uint64_t damaged_blocks = 0;      // Number of damaged blocks that were kept; checksums show which parts are intact.
  uint64_t rebuilt_blocks = 0;      // Number of damaged blocks whose lost header was rebuilt from their records.
  uint64_t header_copies_used = 0;  // A segment has two identical headers. Counts the segments that needed the second.
  uint64_t footers = 0;             // Number of segments of which only the footer was read.
};

struct BlockSummary {
  uint64_t segment;
  BlockHeader header;
};

struct RecoveryOptions {
  bool direct = true;              // Read with O_DIRECT.
  uint32_t alignment = 4096;       // The alignment in bytes that the disk needs for direct I/O.
  uint32_t read_alignment = 4096;  // The same for small reads (see Volume::read_alignment).
  bool make_durable = true;        // Sync the files at the end.
  bool use_footers = true;         // Read only the footer of a full segment. If false, every block is read and checked.
  // RecoverLive() sets this, because another process may be writing. A block may then look invalid only because its
  // write is under way. So before recovery reports damage, it checks whether the block has been completed meanwhile.
  bool beside_writer = false;
  // If set, recovery ignores all data after this position. This shows what would remain if that data were removed
  // (offline_repair.h).
  std::optional<Position> end_at;
  // If set, called for each accepted block. It is not called for a segment if recovery reads only the footer.
  std::function<void(const BlockSummary&)> on_block;
};

struct Recovered {
  RecoveryReport report;
  LogIndex index;
  std::vector<SegmentHeader> segments;  // All segments that are in use, in order and without gaps.
  // Position of the next block to write. Its segment may not exist yet, and the offset is then 0.
  Position resume;
  // What has been read of the segment with the last valid block. Empty if only its footer was read.
  std::optional<SegmentWalk> walk;
  std::vector<uint64_t> based;                  // Numbers of the segments that begin with a base (see above).
  std::optional<uint64_t> superblock_sequence;  // Number of the block that the superblock names as durable, if any.
  uint64_t released = 0;                        // The journal has recorded that it needs no segment below this number.
  std::vector<Trailer> missing_trailers;        // Trailers missing from full segments. The journal writes them later.
  std::vector<uint64_t> dead;                   // Numbers of leftover segment files that precede the recovered log.
  std::vector<uint64_t> free_segments;          // Numbers of free segments, which can become new segments.
  std::optional<uint64_t> first_damaged_segment;  // The oldest segment with a block that counts in `damaged_blocks`.
  uint32_t previous_crc = 0;  // Header checksum of the last valid block, which the next block must repeat.
  uint64_t next_ordinal = 1;  // Write sequence number of the next record.

  const SegmentHeader& HeaderOf(uint64_t segment) const { return segments[segment - segments.front().number]; }
};

// Recovers a directory. `partial` is optional and receives the report even if recovery refuses the directory.
Result<Recovered> Recover(FileSystem& files, const std::string& directory, const Identity& identity,
                          const RecoveryOptions& options, RecoveryReport* partial = nullptr);

// Brings `recovered` up to date with the blocks that another process has written since, and reads little else. Unlike
// Recover(), this does not search the rest of the segment for later blocks. So it takes an invalid block for one that
// is still being written, unless the block behind it or the superblock says that it was durable.
//
// Returns RANGE_GONE if the segment with the last valid block is gone. After a shortage, the call may be repeated.
// After any other error, `recovered` must not be continued.
Status RecoverMore(FileSystem& files, const std::string& directory, const Identity& identity,
                   const RecoveryOptions& options, Recovered* recovered);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_RECOVERY_H_
