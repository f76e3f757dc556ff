// Recovery passes the records of one segment to a SegmentWalk, which checks them and applies them to the journal's
// in-memory index (LogIndex).
//
// A valid segment has up to three parts, in this order:
//   1. The base: records that repeat the state of all sublogs (format/base_record.h). They must agree with the earlier
//      segments.
//   2. Ordinary records.
//   3. If the segment is full, a footer that lists its records (format/footer.h).
#ifndef SCRIPTORIUM_SEGMENT_WALK_H_
#define SCRIPTORIUM_SEGMENT_WALK_H_

#include <optional>
#include <vector>

#include "format/footer.h"
#include "format/segment.h"
#include "format/trailer.h"
#include "index/log_index.h"

namespace scriptorium {

class SegmentWalk {
 public:
  // `next_sequence` is the number of the segment's first block, and `next_ordinal` is the number of its first record.
  // `previous_crc` is the header checksum of the last block in the previous segment.
  SegmentWalk(const SegmentHeader& header, uint64_t next_sequence, uint64_t next_ordinal, uint32_t previous_crc)
      : header_(header), progress_{next_sequence, next_ordinal, previous_crc, {}} {}

  // Checks the next record and applies it to `index`. `block` is the position of the block that contains the record.
  Status Take(const Record& record, Position block, LogIndex* index);
  // Must be called after the last record of each block.
  void EndBlock(const BlockHeader& header);

  // True if all base records of the segment have been read.
  bool based() const { return base_ == Base::kWhole; }
  // True if the journal may append records to this segment: its base is complete, and its footer has not begun.
  bool open() const { return based() && footer_.empty(); }
  // Returns the highest segment number in this segment's release records, or 0 if there are no such records. A release
  // record with the number N says that all segments below N may be deleted.
  uint64_t released() const { return released_; }
  const SegmentProgress& progress() const { return progress_; }
  // Returns the trailer that belongs at the segment's end. Returns nothing unless the segment has a complete footer
  // that matches its records.
  std::optional<Trailer> Finished() const;

 private:
  enum class Base { kNone, kPart, kWhole };  // How much of the base has been read.

  Status TakeBase(const Record& record, LogIndex* index);

  SegmentHeader header_;
  SegmentProgress progress_;
  Base base_ = Base::kNone;
  uint64_t base_sublogs_left_ = 0;
  uint64_t released_ = 0;
  std::vector<std::vector<uint8_t>> footer_;  // Payloads of the footer records that have been read.
  uint32_t footer_offset_ = 0;
  uint64_t next_ordinal_ = 0;
  BlockHeader last_;
};

class SegmentScanner;

// Loads the base of a segment into an empty index, so that recovery can start at that segment after older segments were
// deleted. The result holds the numbers of the segment's first block (`first_sequence`) and of its first record
// (`first_ordinal`). Returns nothing if the base is incomplete or invalid.
Result<std::optional<SegmentProgress>> AdoptBase(SegmentScanner& scanner, LogIndex* index);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_WALK_H_
