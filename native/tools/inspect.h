// Inspects a journal's directory without writing to it, even while a process has the journal open. Reads all blocks and
// lists every damaged batch. Opening a journal reads less, so opening can succeed although a block is damaged.
#ifndef SCRIPTORIUM_INSPECT_H_
#define SCRIPTORIUM_INSPECT_H_

#include <optional>
#include <string>
#include <vector>

#include "recovery/recovery.h"

namespace scriptorium {

// A log holds the entries after `start`, up to `tail`. Earlier entries were dropped.
struct InspectedLog {
  uint64_t sublog;
  IndexTerm start;
  IndexTerm tail;
  uint64_t bytes;
  std::vector<uint8_t> value;
};

struct Inspection {
  std::optional<Identity> identity;
  std::vector<SegmentHeader> segments;
  std::vector<InspectedLog> logs;    // By sublog; empty if the directory cannot be opened.
  std::vector<BlockSummary> blocks;  // The newest blocks. The caller limits how many are listed.
  RecoveryReport report;
  Status verdict;                    // OK if the journal can be opened, else the error of opening it.
  std::vector<DamagedRange> damage;  // Damaged batches in the logs; empty if the directory cannot be opened.
};

Inspection InspectDirectory(FileSystem& files, const std::string& directory, size_t max_blocks);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_INSPECT_H_
