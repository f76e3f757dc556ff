// Lists the data after the last valid block of a journal that cannot be opened. A repair would cut off this data.
// Damaged records are missing from the list, and listed records may never have been acknowledged.
#ifndef SCRIPTORIUM_BEHIND_END_H_
#define SCRIPTORIUM_BEHIND_END_H_

#include <cstdint>
#include <map>
#include <vector>

#include "io/file.h"
#include "format/segment.h"

namespace scriptorium {

struct BehindEnd {
  struct Range {
    uint64_t from;
    uint64_t to;
  };
  uint64_t bytes = 0;
  uint64_t blocks = 0;
  std::map<uint64_t, Range> lost;  // Raft group → range of log indexes that a repair would cut off.
  bool votes = false;              // True if a repair would cut off a saved term or vote.
  std::vector<uint64_t> segments;
};

Result<BehindEnd> LookBehindEnd(FileSystem& files, const std::string& directory, const Identity& identity,
                                const Volume& volume, Position end);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BEHIND_END_H_
