// A free segment is a file that holds disk space for a future segment. Most free segments are former segments that the
// journal no longer needs. Reusing such a file is cheaper than allocating a new one, but its old content stays in it.
//
// Two measures keep recovery from being misled by the old content. The file gets headers with a new random nonce, which
// makes all old blocks invalid. It also gets a table with a checksum of each old sector, from which recovery can see
// which sectors a crash left unwritten (prior_content.h).
//
// A "prepared" free segment has never been a segment. It gets its name only once it durably reads as zeros, and only
// zeros are written to it afterwards. So it can become a segment at any time, however many of its holes were filled.
#ifndef SCRIPTORIUM_FREE_SEGMENT_H_
#define SCRIPTORIUM_FREE_SEGMENT_H_

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>

#include "format/segment.h"
#include "io/file.h"

namespace scriptorium {

// A former segment keeps its number when it becomes free. Newly allocated free segments get numbers from this value up.
inline constexpr uint64_t kFirstNewFreeSegment = uint64_t{1} << 63;
// Prepared free segments get numbers from this value up. A build that does not know them takes them for former
// segments, which is safe whatever they hold.
inline constexpr uint64_t kFirstPreparedFreeSegment = uint64_t{1} << 62;

constexpr bool IsPreparedFreeSegment(uint64_t number) {
  return number >= kFirstPreparedFreeSegment && number < kFirstNewFreeSegment;
}

std::string FreeSegmentName(uint64_t number);
std::optional<uint64_t> ParseFreeSegmentName(const std::string& name);

// A segment that is ready for its first block.
struct MadeSegment {
  SegmentHeader header;
  PriorContent prior;  // What the file held before it became this segment.
};

// Returns OK if the free segment can become a segment of this size without more disk space.
Status CheckFreeSegment(FileSystem& files, const std::string& directory, uint64_t free_segment, uint64_t bytes,
                        bool direct);
// Creates the prepared free segment `number`, as one hole of `bytes` bytes. Until the file is durable, it has the name
// of the new free segment `temporary`. Fails on a file system that does not report holes.
Status CreatePreparedFreeSegment(FileSystem& files, const std::string& directory, uint64_t temporary, uint64_t number,
                                 uint64_t bytes, bool direct);
// Turns the free segment with the number `free_segment` into the segment that `header` describes. On success, the
// file's content and new name are durable. Another thread may set `*abandon` to make the call stop and return CLOSED.
Result<MadeSegment> UseFreeSegment(FileSystem& files, const std::string& directory, uint64_t free_segment,
                                   SegmentHeader header, bool direct, const std::atomic<bool>* abandon);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FREE_SEGMENT_H_
