// Checks the records of one segment and applies them to the index. The segment must start with the state of all
// sublogs, as it was after all earlier records. Other records follow, then possibly a footer that lists exactly these
// records.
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
  SegmentWalk(const SegmentHeader& header, uint64_t next_sequence, uint64_t next_ordinal, uint32_t previous_crc)
      : header_(header), progress_{next_sequence, next_ordinal, previous_crc, {}} {}

  Status Take(const Record& record, Position block, LogIndex* index);
  // Must be called after the last record of each block.
  void EndBlock(const BlockHeader& header);

  bool based() const { return base_ == Base::kWhole; }
  // True if the segment can take more records.
  bool open() const { return based() && footer_.empty(); }
  // Number of the oldest segment that is still needed; 0 if unknown. The journal records it before deleting older ones.
  uint64_t released() const { return released_; }
  const SegmentProgress& progress() const { return progress_; }
  // Returns the trailer to write at the segment's end, or nothing if the segment is not full.
  std::optional<Trailer> Finished() const;

 private:
  enum class Base { kNone, kPart, kWhole };

  Status TakeBase(const Record& record, LogIndex* index);

  SegmentHeader header_;
  SegmentProgress progress_;
  Base base_ = Base::kNone;
  uint64_t base_sublogs_left_ = 0;
  uint64_t released_ = 0;
  std::vector<std::vector<uint8_t>> footer_;
  uint32_t footer_offset_ = 0;
  uint64_t next_ordinal_ = 0;
  BlockHeader last_;
};

// Loads the state of all sublogs from a segment's start into an empty index. Returns nothing if this state is invalid.
class SegmentScanner;
Result<std::optional<SegmentProgress>> AdoptBase(SegmentScanner& scanner, LogIndex* index);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_WALK_H_
