// Lists and opens the segment files of a directory for recovery. The segments in use have consecutive numbers. If the
// file numbers have gaps, the set therefore begins after the last gap. Earlier files are assumed to be left over from
// an interrupted deletion. If they turn out to be needed, a later step of recovery reports corruption.
#ifndef SCRIPTORIUM_SEGMENT_SET_H_
#define SCRIPTORIUM_SEGMENT_SET_H_

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "format/segment.h"
#include "io/file.h"

namespace scriptorium {

struct OpenedSegment {
  SegmentHeader header;
  std::unique_ptr<File> file;
  bool from_copy = false;  // A segment stores its header twice. True if the first was damaged and the second was used.
};

class SegmentSet {
 public:
  SegmentSet(FileSystem& files, const std::string& directory, const Identity& identity, bool direct)
      : files_(files), directory_(directory), identity_(identity), direct_(direct) {}

  // Lists the segment files of the directory. Returns CORRUPT if there is none.
  Status List();
  // numbers() returns the segments after the last gap, and left_over() those before it. Given the files 1, 2, 5 and 6,
  // numbers() returns 5 and 6, and left_over() returns 1 and 2.
  const std::vector<uint64_t>& numbers() const { return numbers_; }
  const std::vector<uint64_t>& left_over() const { return left_over_; }
  const std::vector<uint64_t>& free_segments() const { return free_segments_; }
  // Opens a segment file and checks its header and size. If the newest file is empty and is not segment 1, the result
  // has a null `file`. Recovery treats such a segment as not yet created, and the journal replaces it (S17).
  Result<OpenedSegment> Open(uint64_t number) const;
  // Returns the header of a segment's first block, or nothing if the segment or that header is missing or invalid.
  Result<std::optional<BlockHeader>> FirstBlockOf(uint64_t number, uint32_t alignment) const;
  std::string PathOf(uint64_t number) const { return JoinPath(directory_, SegmentName(number)); }

 private:
  FileSystem& files_;
  const std::string& directory_;
  const Identity& identity_;
  bool direct_;
  std::vector<uint64_t> numbers_;
  std::vector<uint64_t> left_over_;
  std::vector<uint64_t> free_segments_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_SET_H_
