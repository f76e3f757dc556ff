// Arranges journal records in blocks, and blocks in segment files. GroupCommit then writes the blocks to disk. A block
// gets its position on disk when it is opened, so the position of an appended record is known at once. Not thread-safe:
// callers must hold a lock.
//
// Each segment can be read on its own. It begins with base records, which hold the state of all sublogs, and ends with
// a footer, which lists its records. The base records are added only when a segment receives its first record, so an
// idle journal needs no new segment.
//
// A segment always keeps room for the footer and one seal record (group_commit.h). The last bytes before that room are
// the segment's reserve. Until the next segment has its disk space, new batches may not use the reserve. Small records,
// such as votes and truncations, may use all of it, and batches that compaction moves may use half.
#ifndef SCRIPTORIUM_BLOCK_STREAM_H_
#define SCRIPTORIUM_BLOCK_STREAM_H_

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "format/base_record.h"
#include "format/block.h"
#include "format/footer.h"
#include "format/trailer.h"
#include "write/segment_store.h"

namespace scriptorium {

// Returns the base records for a new segment. It is called under the journal's mutex, so it must not lock that mutex.
using BaseSource = std::function<std::vector<BasePayload>()>;

struct NewRecord {
  RecordType type;
  uint64_t sublog;
  std::span<const uint8_t> payload;
};

// The space needed by one record, or by a group of records that must be written in the same block.
struct Footprint {
  Footprint(RecordType type, size_t payload_bytes)
      : type(type), payload_bytes(payload_bytes), footer_bytes(HoldsBatch(type) ? 0 : payload_bytes) {}
  explicit Footprint(std::span<const NewRecord> records);

  RecordType type;       // Decides how much of a segment's reserve may be used.
  size_t payload_bytes;  // Size of the payload. For a group: the total size of its records, minus one record header.
  size_t footer_bytes;   // What the segment's footer needs for the records, beyond the entry for one batch.
};

class BlockStream {
 public:
  using Block = std::unique_ptr<BlockBuffer>;
  // Where to continue writing after recovery.
  struct Start {
    Position position;
    uint64_t next_sequence;   // Sequence number of the next block.
    uint64_t next_ordinal;    // Write sequence number of the next record. The disk format calls it the ordinal.
    SegmentProgress segment;  // What the footer and trailer must say about the records already in this segment.
  };
  struct Appended {
    uint64_t write_sequence;  // Number of the record. The journal reports this number when the record is durable.
    Position payload;         // Position of the record's payload on disk.
    size_t bytes;             // Size of the record, plus any records that were added first to begin a new segment.
  };

  // Only a block that begins with a large record, or with a large group of records, can exceed `max_block_bytes`.
  BlockStream(size_t max_block_bytes, const Start& start, SegmentStore& segments, BaseSource base);

  // Checks that there is room for `wanted`. Returns TOO_LARGE if no segment can hold it, and NO_SPACE if the disk is
  // full. Pass `promised` as true if AdmitBatches() has already accepted the record. NO_SPACE is then never returned.
  Status Admit(const Footprint& wanted, bool promised);
  // Checks several batches in advance: `batches` is their number, and `record_bytes` the total size of their records.
  // Returns NO_SPACE if the disk may lack room for them.
  Status AdmitBatches(size_t batches, size_t record_bytes);
  // Returns NO_SPACE unless there is room for a few blocks of small records, such as votes and truncations.
  Status AdmitSmall() { return Admit({RecordType::kCommitHint, size_t{kFewBlocks} * geometry_.alignment}, false); }
  // Returns how many bytes journal compaction may copy into the current segment.
  uint64_t SpaceForMoves();
  // Returns the number of the segment that the journal will be writing after `bytes` more bytes of batches.
  uint64_t SegmentAfter(uint64_t bytes) const;
  // Returns the size of the current segment's base records, or 0 if they were written before the journal was opened.
  size_t base_bytes() const { return base_bytes_; }
  // True if a large batch would reach into the reserve of the current segment. "Large" means kMaxBatchBytes, or a
  // quarter of the segment if that is less.
  bool NearEnd() const;
  // Appends records to one block, and returns the number and position of the last record. The caller must first check
  // with Admit() that there is room.
  Appended Append(std::span<const NewRecord> records, const Footprint& wanted);
  // Appends the base records if the current segment is still empty. Returns the number of bytes added.
  size_t BeginSegment();
  // True if the current segment has its base records.
  bool begun() const { return begun_; }

  bool empty() const { return closed_.empty() && open_->empty(); }
  // Returns the segment of the block that Take() would return.
  uint32_t front_segment() const { return (closed_.empty() ? open_ : closed_.front())->position().segment; }
  // Returns where the block that Take() would return ends.
  Position front_end() const {
    const BlockBuffer& front = *(closed_.empty() ? open_ : closed_.front());
    return {front.position().segment, front.position().offset + static_cast<uint32_t>(front.block_bytes())};
  }
  uint64_t open_sequence() const { return open_->sequence(); }
  uint32_t open_segment() const { return open_->position().segment; }
  uint64_t next_ordinal() const { return next_ordinal_; }
  size_t waiting_bytes() const { return waiting_bytes_; }
  bool has_full_block() const { return !closed_.empty(); }

  // Completes and returns the oldest block that waits to be written. At least one record must be waiting.
  Block Take();
  // Takes back a block that is no longer needed, to reuse its buffer.
  void Recycle(Block block);
  // Discards the full blocks that wait to be written. Only a journal that has failed calls this.
  void Clear();
  // Returns a segment's trailer if block number `sequence` is that segment's last block. The caller must still fill in
  // the trailer's nonce and checksums.
  std::optional<Trailer> TakeTrailer(uint64_t sequence);

 private:
  Appended Place(RecordType type, uint64_t sublog, std::span<const uint8_t> payload);
  int64_t SpaceAfter(const Footprint& wanted) const;
  int64_t BatchReserve() const;
  int64_t ReserveFrom(RecordType type) const;
  Status SpaceLeft();
  // Number of the first segment that has no record yet.
  uint64_t Next() const { return uint64_t{open_->position().segment} + (begun_ ? 1 : 0); }
  void FinishSegment();
  void EnsureSpace(size_t payload_bytes);
  void CloseBlock(size_t next_payload_bytes);
  void OpenBlock(Position position, uint64_t sequence, size_t payload_bytes);

  static constexpr size_t kMaxUnusedBlocks = 8;
  static constexpr uint32_t kFewBlocks = 4;

  const size_t max_block_bytes_;
  SegmentStore& segments_;
  const BaseSource base_;
  Block open_;                // The block that receives new records.
  Geometry geometry_;         // Byte range of the current segment in which blocks can be written.
  std::deque<Block> closed_;  // Blocks that wait to be written, oldest first.
  BlockSlabs slabs_;
  std::vector<Block> unused_blocks_;
  uint64_t next_ordinal_;
  size_t waiting_bytes_ = 0;  // Size of the records in `closed_` and `open_`.
  size_t base_bytes_ = 0;
  bool begun_;
  bool segment_exists_ = false;  // True once the file of the current segment is known to exist.
  SegmentProgress segment_;
  std::deque<Trailer> trailers_;  // Trailers of full segments that wait for TakeTrailer(), oldest first.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOCK_STREAM_H_
