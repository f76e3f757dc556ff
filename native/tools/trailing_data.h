// Summarizes the data after the last valid block of a journal that cannot be opened. An offline repair would cut off
// this data (offline_repair.h), so the operator sees the summary first. The summary is an estimate: it omits records
// that are too damaged to decode, and it includes records that may never have been acknowledged.
#ifndef SCRIPTORIUM_TRAILING_DATA_H_
#define SCRIPTORIUM_TRAILING_DATA_H_

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "format/segment.h"
#include "io/file.h"

namespace scriptorium {

struct TrailingData {
  // Log indexes from `from` to `to`, both included.
  struct Range {
    uint64_t from;
    uint64_t to;
  };
  uint64_t bytes = 0;              // Size of the data.
  uint64_t blocks = 0;             // Number of blocks in the data that have a valid header.
  std::map<uint64_t, Range> lost;  // For each sublog, the log indexes that a repair would cut off.
  bool votes = false;              // True if a repair would cut off a saved term or vote.
  std::set<uint64_t> values;       // Sublogs whose stored value (RecordType::kValue) would revert to an older one.
  std::set<uint64_t> cuts;  // Sublogs for which a repair would undo a truncation, so that dropped entries reappear.
  std::vector<uint64_t> segments;  // Numbers of the segments that hold some of the data, in ascending order.
};

// Scans the journal's segment files from the position `end` on. Writes nothing.
Result<TrailingData> ScanTrailingData(FileSystem& files, const std::string& directory, const Identity& identity,
                                      const Volume& volume, Position end);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_TRAILING_DATA_H_
