// A segment is one file of the journal, and has a fixed size. From front to back, it contains:
//   - two identical headers, in case one gets damaged;
//   - room for a table of checksums, which describes the old content of a reused file (prior_content.h);
//   - the blocks, which hold the journal's records (block.h);
//   - a trailer, which is written when the segment is full (trailer.h).
//
// Before the first block is written, the whole file has a known, durable content: zeros in a new file, and the old data
// in a reused file. Recovery recognizes unwritten sectors by this content. The zeros need not have been written,
// because space that is only allocated also reads as zeros (write/zero_filler.h).
#ifndef SCRIPTORIUM_SEGMENT_H_
#define SCRIPTORIUM_SEGMENT_H_

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "format/block.h"
#include "format/identity.h"
#include "format/prior_content.h"
#include "io/file.h"

namespace scriptorium {

inline constexpr size_t kSegmentHeaderBytes = 4096;
// Space at the end of a segment that is reserved for its trailer.
inline constexpr size_t kSegmentTrailerBytes = 4096;
inline constexpr uint64_t kDefaultSegmentBytes = 64 << 20;
inline constexpr uint64_t kMaxSegmentBytes = 1 << 30;
// Minimum size of a segment, enough for headers at any alignment. The Node.js addon has a higher minimum.
inline constexpr uint64_t kMinSegmentBytes = kMaxAlignment;
// An embedded log starts with small segments, so that a new log takes less than 1 MiB. This is the size of the first.
inline constexpr uint64_t kSmallSegmentBytes = 896 << 10;
// Size of a log's second segment, if the first is small. Later segments double in size, up to the full size.
// The second segment must have room for both of these:
//   - the largest batch;
//   - one base record (base_record.h) per sublog, even if the first segment is filled with new sublogs.
inline constexpr uint64_t kSecondSegmentBytes = 8 << 20;

// The name under which a file is written before it is renamed to its final name.
inline constexpr char kPrepareName[] = "prepare.tmp";

struct SegmentHeader {
  Id128 cluster_id{};
  Id128 storage_uuid{};
  uint64_t number = 0;
  uint64_t nonce = 0;  // A random number, new for each use of the file. Every block of the segment repeats it.
  uint64_t segment_bytes = 0;
  uint32_t alignment = 0;  // The offset and size of each block are multiples of this number of bytes.
  uint64_t created_millis = 0;
  bool used_before = false;  // True if the file was reused, so it may still contain data of an older segment.
  uint32_t prior_crc = 0;    // Checksum of the table of prior content, which only a reused file has.
  uint64_t grown_bytes = 0;  // In a log's first, small segments: the size of a full-sized segment. Otherwise 0.

  bool is_small() const { return grown_bytes != 0; }
  uint64_t full_bytes() const { return is_small() ? grown_bytes : segment_bytes; }
  // Returns the offset of the first block. A new file also leaves room for the table of prior content, because the
  // writer assigns positions to blocks before it knows whether their file will be new or reused.
  uint32_t blocks_begin() const {
    return static_cast<uint32_t>(RoundUp(2 * kSegmentHeaderBytes + PriorTableBytes(segment_bytes), alignment));
  }
  uint32_t blocks_end() const {
    return static_cast<uint32_t>(RoundDown(segment_bytes - kSegmentTrailerBytes, alignment));
  }
};

// File names hold a number as exactly 16 lower-case hex digits. ParseNumberedName returns nothing for other names.
std::string HexNumber(uint64_t number);
std::optional<uint64_t> ParseNumberedName(const std::string& name, const std::string& prefix,
                                          const std::string& suffix);
std::string SegmentName(uint64_t number);
// Returns the name "kept-N.log". To keep segment N for its out-of-line values, the journal's owner creates an empty
// file with this name (src/storage/blobs/kept-segments.ts). If that file exists when the journal no longer needs the
// segment, the journal renames the segment to this name instead of reusing or deleting it.
std::string KeptSegmentName(uint64_t number);
std::optional<uint64_t> ParseSegmentName(const std::string& name);
// Returns the numbers of the segments among these file names, in ascending order.
std::vector<uint64_t> SegmentNumbers(const std::vector<std::string>& names);
std::string JoinPath(const std::string& directory, const std::string& name);

// Writes one copy of the header. `to` must have room for kSegmentHeaderBytes.
void EncodeSegmentHeader(const SegmentHeader& header, uint8_t* to);

struct ReadSegmentHeader {
  SegmentHeader header;
  bool from_copy = false;      // The first header copy was damaged, so the second was used.
  bool copies_differ = false;  // The two header copies differ, so one of them is damaged.
};

// Reads a segment's header. Errors: CORRUPT, UNSUPPORTED_FORMAT, and WRONG_IDENTITY for a segment of another directory.
Result<ReadSegmentHeader> LoadSegmentHeader(File& file, uint64_t number, const Identity& identity);

// Returns true if the file's first header still has the nonce of `header`. This reads only one unit of `alignment`
// bytes, and checks nothing else. So after false, ask LoadSegmentHeader().
bool HasNonceOf(File& file, const SegmentHeader& header, uint32_t alignment);

// Loads the checksums of the data that the file contained before its reuse. Returns CORRUPT if they are damaged.
Result<PriorContent> LoadPriorContent(File& file, const SegmentHeader& header);

// Creates or replaces a file and reserves its disk space. If the disk is full, removes the file and returns NO_SPACE.
Result<std::unique_ptr<File>> EnsureSpace(FileSystem& files, const std::string& path, uint64_t bytes, bool direct);
// Writes a new segment's headers, fills the file with zeros up to offset `end`, and syncs it. Stops with CLOSED if
// `*abandon` becomes true.
Status FillSegment(File& file, const SegmentHeader& header, uint64_t end, const std::atomic<bool>* abandon);
// Creates the first segment of a directory. Returns NO_SPACE if the disk is full; the call may be repeated.
// With `defers_zeros`, only the beginning of the file is filled with zeros, if the file system reports holes.
Status PrepareSegment(FileSystem& files, const std::string& directory, const SegmentHeader& header, bool direct,
                      bool defers_zeros = false);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_H_
