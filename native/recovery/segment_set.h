// Finds the segment files of a directory: the newest one, and all older ones down to the first gap in their numbers.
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
  bool from_copy = false;
};

class SegmentSet {
 public:
  SegmentSet(FileSystem& files, const std::string& directory, const Identity& identity, bool direct)
      : files_(files), directory_(directory), identity_(identity), direct_(direct) {}

  // Lists the segment files of the directory. Returns CORRUPT if there is none.
  Status List();
  // Segments before a gap in the numbers are unused. Of 1, 2, 5 and 6, numbers() has 5 and 6, left_over() has 1 and 2.
  const std::vector<uint64_t>& numbers() const { return numbers_; }
  const std::vector<uint64_t>& left_over() const { return left_over_; }
  const std::vector<uint64_t>& free_segments() const { return free_segments_; }
  // Opens a segment file. Returns none if it is the newest and empty: then it counts as missing and is replaced (S17).
  Result<OpenedSegment> Open(uint64_t number) const;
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
