// Inspects a journal's directory without writing to it. Inspection reads all blocks and lists every damaged batch. It
// can find damage that opening the journal misses, because opening reads only the footer of each full segment. Another
// process may be writing to the journal. Inspection then covers at least what was acknowledged when it began.
//
// This folder holds the native parts of the operator's commands. Its other files repair a directory (offline_repair.h,
// trailing_data.h) and measure a disk (probe_disk.h).
#ifndef SCRIPTORIUM_INSPECT_H_
#define SCRIPTORIUM_INSPECT_H_

#include <optional>
#include <string>
#include <vector>

#include "recovery/recovery.h"

namespace scriptorium {

// Describes one sublog. It holds the entries after `start`, up to and including `tail`.
struct InspectedLog {
  uint64_t sublog;
  IndexTerm start;
  IndexTerm tail;
  uint64_t bytes;              // Total size of the sublog's batches.
  std::vector<uint8_t> value;  // Opaque bytes that the sublog's user stores beside the entries.
};

struct Inspection {
  std::optional<Identity> identity;     // Not set if the directory has no readable identity.
  std::vector<SegmentHeader> segments;  // The segments whose header is readable, oldest first.
  std::vector<InspectedLog> logs;       // Ordered by sublog number. Empty if the directory cannot be opened.
  std::vector<BlockSummary> blocks;     // The newest blocks. The caller limits how many are listed.
  RecoveryReport report;
  Status verdict;                    // OK if the journal can be opened, else the error of opening it.
  std::vector<DamagedRange> damage;  // Damaged batches in the logs; empty if the directory cannot be opened.
  std::vector<DamagedRange> lost;    // The placeholders of a DurableLog (MakePlaceholder() in format/batch.h).
};

// Inspects `directory`, and lists at most `max_blocks` of its newest blocks. Errors are reported in `verdict`.
// OVERLOADED there says nothing about the directory: a writer has replaced segments faster than they could be read.
Inspection InspectDirectory(FileSystem& files, const std::string& directory, size_t max_blocks);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_INSPECT_H_
