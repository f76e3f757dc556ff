// Free segments: disk space for the next segments. Most were segments that are no longer needed. New headers with a new
// random number make the old blocks in such a file invalid. Checksums of the old sectors show after a crash which
// sectors were not overwritten yet.
#ifndef SCRIPTORIUM_FREE_SEGMENT_H_
#define SCRIPTORIUM_FREE_SEGMENT_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "format/segment.h"
#include "io/file.h"

namespace scriptorium {

// A free segment has the number of the segment that it was. Numbers from this one on are for files that were none.
inline constexpr uint64_t kFirstNewFreeSegment = uint64_t{1} << 63;

std::string FreeSegmentName(uint64_t number);
std::optional<uint64_t> ParseFreeSegmentName(const std::string& name);

struct MadeSegment {
  SegmentHeader header;
  PriorContent prior;
};

// Returns OK if the free segment can become a segment of this size without more disk space.
Status CheckFreeSegment(FileSystem& files, const std::string& directory, uint64_t free_segment, uint64_t bytes,
                        bool direct);
// Makes free segment number `free_segment` a new segment. Stops and returns CLOSED if `*abandon` becomes true.
Result<MadeSegment> UseFreeSegment(FileSystem& files, const std::string& directory, uint64_t free_segment,
                                   SegmentHeader header, bool direct, const std::atomic<bool>* abandon);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FREE_SEGMENT_H_
