// Repairs a journal that no process has open. There are two kinds of repair:
//   - Each segment stores its header twice. A damaged copy is always replaced with the intact copy.
//   - If a damaged block prevents opening the journal, all data from that block on can be removed. This is called a
//     cut. A cut may lose acknowledged log entries and votes, so the caller must request it explicitly. The removed
//     data is saved in files named segment-N.log.corrupt. After a crash during a cut, the journal is either repaired
//     or still refuses to open.
#ifndef SCRIPTORIUM_OFFLINE_REPAIR_H_
#define SCRIPTORIUM_OFFLINE_REPAIR_H_

#include <optional>
#include <string>
#include <vector>

#include "tools/inspect.h"
#include "tools/trailing_data.h"

namespace scriptorium {

// Describes what remains and what is lost if all data after the position `at` is removed.
struct Cut {
  Position at;
  uint64_t last_sequence = 0;  // Number of the last block that the repair keeps. All data after it is removed.
  struct Kept {
    uint64_t sublog;
    IndexTerm tail;
  };
  std::vector<Kept> keeps;  // The last entry of each sublog after the cut.
  TrailingData loses;       // The data that the cut removes.
};

struct RepairPlan {
  Inspection inspection;
  std::vector<uint64_t> headers;  // Segments in which one of the two header copies is damaged.
  std::optional<Cut> cut;         // Set if the journal can be opened only after its last data is removed.
};

// Looks for possible repairs and writes nothing. Returns an error if the directory cannot be read.
Result<RepairPlan> PlanRepair(FileSystem& files, const std::string& directory);

struct Repaired {
  std::vector<uint64_t> headers;       // Segments whose damaged header copy was replaced.
  std::vector<std::string> set_aside;  // Files that now hold the data removed from the journal.
};

// Replaces damaged header copies. If `cut` is given, also removes all data after that position. Returns BAD_OPTION if
// `cut` is not the position that PlanRepair proposes, and LOCKED if a process has the directory open. After either of
// these errors, the journal is unchanged.
Result<Repaired> RepairDirectory(FileSystem& files, const std::string& directory, std::optional<Position> cut);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_OFFLINE_REPAIR_H_
