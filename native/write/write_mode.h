// Chooses the first write mode that is known to sync on a directory's file system and that passes a test write.
#ifndef SCRIPTORIUM_WRITE_MODE_H_
#define SCRIPTORIUM_WRITE_MODE_H_

#include <memory>
#include <optional>
#include <string>

#include "io/file.h"

namespace scriptorium {

// A ring always has room for so many writes, so that the limit can be raised later. That takes no further page.
inline constexpr uint32_t kMaxBlocksInFlight = 64;

struct ChosenQueue {
  WriteMode mode = WriteMode::kSync;
  std::unique_ptr<WriteQueue> queue;
  uint32_t depth = 1;
};

// Returns BAD_OPTION if the file system might not sync in this mode. No test write shows this, for example on FUSE.
Status CheckSynced(const Volume& volume, WriteMode mode);

// Returns BAD_OPTION if `directory` does not support the write mode `wanted`. An empty `wanted` selects the best mode.
Result<ChosenQueue> ChooseQueue(FileSystem& files, const std::string& directory, const Volume& volume,
                                std::optional<WriteMode> wanted, uint32_t depth);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WRITE_MODE_H_
