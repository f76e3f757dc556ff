// Lists the data after the last valid block of a journal that cannot be opened. A repair would cut off this data.
// Damaged records are missing from the list, and listed records may never have been acknowledged.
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
  struct Range {
    uint64_t from;
    uint64_t to;
  };
  uint64_t bytes = 0;
  uint64_t blocks = 0;
  std::map<uint64_t, Range> lost;  // sublog → range of log indexes that a repair would cut off.
  bool votes = false;              // True if a repair would cut off a saved term or vote.
  std::set<uint64_t> values;       // Sublogs whose value would go back.
  std::set<uint64_t> cuts;         // Sublogs that would get entries back which were cut off their tail.
  std::vector<uint64_t> segments;
};

Result<TrailingData> ScanTrailingData(FileSystem& files, const std::string& directory, const Identity& identity,
                                      const Volume& volume, Position end);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_TRAILING_DATA_H_
