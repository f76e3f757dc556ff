// Waits until the disk writes of a killed process have ended. late_writes.h explains why.
#include "recovery/late_writes.h"

#include <chrono>
#include <thread>

#include "format/free_segment.h"
#include "format/segment.h"

namespace scriptorium {
namespace {

constexpr int kPolls = 20;
constexpr std::chrono::milliseconds kBetweenPolls{5};

bool HoldsBlocks(const std::string& name) {
  return ParseSegmentName(name) || ParseFreeSegmentName(name) || name == kPrepareName;
}

}  // namespace

Status AwaitLateWrites(FileSystem& files, const std::string& directory) {
  Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return names.status();
  int polls = 0;
  for (const std::string& name : names.value()) {
    const std::string path = JoinPath(directory, name);
    while (HoldsBlocks(name)) {
      Result<bool> written = files.BeingWritten(path);
      if (!written.ok()) return written.status();
      if (!written.value()) break;
      if (++polls == kPolls) {
        return Status(Code::kStillWritten,
                      path + ": a process that has exited still has disk writes in progress on this file");
      }
      std::this_thread::sleep_for(kBetweenPolls);
    }
  }
  return Status();
}

}  // namespace scriptorium
