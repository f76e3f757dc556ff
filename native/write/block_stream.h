// Arranges journal records in blocks, and blocks in segment files. GroupCommit then writes the blocks to disk. Each
// block has its place on disk from the start, so the position of an appended record is known at once. Not thread-safe:
// callers must hold a lock.
//
// Each segment can be read by itself. It begins with the state of all sublogs and ends with a footer, which lists
// its records. Room for the footer and one seal record (group_commit.h) always stays free. Until the disk space of the
// next segment is reserved, batches of log entries must also leave room for small records, such as votes and
// truncations. A segment starts only with its first record, so an idle journal needs no new one.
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

// Returns the state of all sublogs. Called while the journal is locked, so it must not lock the journal again.
using BaseSource = std::function<std::vector<BasePayload>()>;

struct NewRecord {
  RecordType type;
  uint64_t sublog;
  std::span<const uint8_t> payload;
};

// The space that a record needs, or several that must share a block.
struct Footprint {
  Footprint(RecordType type, size_t payload_bytes)
      : type(type), payload_bytes(payload_bytes), footer_bytes(HoldsBatch(type) ? 0 : payload_bytes) {}
  // At most one of the records may be a batch.
  explicit Footprint(std::span<const NewRecord> records);

  RecordType type;       // Decides how much of a segment's reserve may be used.
  size_t payload_bytes;  // All but the header of the first record.
  size_t footer_bytes;   // What the footer repeats.
};

class BlockStream {
 public:
  using Block = std::unique_ptr<BlockBuffer>;
  // Where to continue writing after recovery.
  struct Start {
    Position position;
    uint64_t next_sequence;
    uint64_t next_ordinal;
    SegmentProgress segment;
  };
  struct Appended {
    uint64_t write_sequence;   // Number of the record. The journal reports this number when the record is durable.
    Position payload;  // Position of the record's payload on disk.
    size_t bytes;      // Size of the record, plus any records that were added first to begin a new segment.
  };

  // Only a block with a single large record can exceed `max_block_bytes`.
  BlockStream(size_t max_block_bytes, const Start& start, SegmentStore& segments, BaseSource base);

  // Holds for the blocks that are opened from now on.
  void LimitBlocks(size_t max_block_bytes) {
    if (max_block_bytes != max_block_bytes_) unused_blocks_.clear();
    max_block_bytes_ = max_block_bytes;
  }

  // Returns TOO_LARGE if no segment can hold the record, or NO_SPACE if the disk is full and no space was `promised`.
  Status Admit(const Footprint& wanted, bool promised);
  // Returns NO_SPACE if the disk may lack room for this number of batches. `record_bytes` is their total size.
  Status AdmitBatches(size_t batches, size_t record_bytes);
  Status AdmitSmall() { return Admit({RecordType::kCommitHint, size_t{kFewBlocks} * geometry_.alignment}, false); }
  // Returns how many bytes of batches can be moved from older segments to the current segment.
  uint64_t SpaceForMoves();
  // Size of the sublog states in this segment. 0 (unknown) if the segment began before the journal was opened.
  size_t base_bytes() const { return base_bytes_; }
  bool NearEnd() const;
  // Appends records to one block, and tells of the last. The caller must first check with Admit() that there is room.
  Appended Append(std::span<const NewRecord> records, const Footprint& wanted);
  // Appends the state of all sublogs if the current segment is empty. Returns the number of bytes added.
  size_t BeginSegment();
  bool begun() const { return begun_; }

  bool empty() const { return closed_.empty() && open_->empty(); }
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
  void Recycle(Block block);
  void Clear();
  // If block number `sequence` is the last of a segment, returns the summary of the segment, without checksums.
  std::optional<Trailer> TakeTrailer(uint64_t sequence);

 private:
  Appended Place(RecordType type, uint64_t sublog, std::span<const uint8_t> payload);
  int64_t SpaceBehind(const Footprint& wanted) const;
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

  size_t max_block_bytes_;
  SegmentStore& segments_;
  const BaseSource base_;
  Block open_;
  Geometry geometry_;         // Byte range of the current segment in which blocks can be written.
  std::deque<Block> closed_;  // Blocks that wait to be written, oldest first.
  BlockSlabs slabs_;
  std::vector<Block> unused_blocks_;
  uint64_t next_ordinal_;
  size_t waiting_bytes_ = 0;
  size_t base_bytes_ = 0;
  bool begun_;
  bool at_hand_ = false;  // True once the file of the current segment is known to exist.
  SegmentProgress segment_;
  std::deque<Trailer> trailers_;  // Trailers (summaries of full segments) that are not written yet, oldest first.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOCK_STREAM_H_
