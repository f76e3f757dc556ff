// Chooses how a journal makes its blocks durable: with io_uring, with a synchronous write, or with a write followed by
// fdatasync. The first mode wins that is known to sync on the directory's file system and that passes a test write.
#ifndef SCRIPTORIUM_WRITE_MODE_H_
#define SCRIPTORIUM_WRITE_MODE_H_

#include <memory>
#include <optional>
#include <string>

#include "io/file.h"

namespace scriptorium {

// Upper limit for the number of concurrent block writes. An io_uring is always created with this many entries, so that
// an open journal's limit can be raised. A smaller ring would save no memory.
inline constexpr uint32_t kMaxBlocksInFlight = 64;

struct ChosenQueue {
  WriteMode mode = WriteMode::kSync;
  std::unique_ptr<WriteQueue> queue;
  uint32_t depth = 1;  // Maximum number of concurrent writes.
};

// Returns BAD_OPTION if the file system might not sync in this mode. No test write shows this, for example on FUSE.
Status CheckSynced(const Volume& volume, WriteMode mode);

// Returns BAD_OPTION if `directory` does not support the write mode `wanted`. An empty `wanted` selects the best mode.
Result<ChosenQueue> ChooseQueue(FileSystem& files, const std::string& directory, const Volume& volume,
                                std::optional<WriteMode> wanted, uint32_t depth);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WRITE_MODE_H_
