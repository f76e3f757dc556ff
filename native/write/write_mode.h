// Chooses how a journal makes its blocks durable: with io_uring, with a synchronous write, or with a write followed by
// fdatasync. It takes the first of these that is known to sync on the directory's file system and passes a test write.
#ifndef SCRIPTORIUM_WRITE_MODE_H_
#define SCRIPTORIUM_WRITE_MODE_H_

#include <memory>
#include <optional>
#include <string>

#include "io/file.h"

namespace scriptorium {

// Upper limit for the number of concurrent block writes. An io_uring is always created with this many entries, so that
// the option blocksInFlight can be raised while the journal is open. A smaller ring would save no memory.
inline constexpr uint32_t kMaxBlocksInFlight = 64;

struct ChosenQueue {
  WriteMode mode = WriteMode::kSync;
  std::unique_ptr<WriteQueue> queue;
  uint32_t depth = 1;  // Maximum number of concurrent writes.
};

// Returns BAD_OPTION unless writes in `mode` are known to be synced on this file system. A test write cannot replace
// this check: on FUSE, for example, the write may succeed without being synced.
Status CheckSynced(const Volume& volume, WriteMode mode);

// Creates the queue for the write mode `wanted`, or for the best mode if `wanted` is empty. Returns BAD_OPTION if
// `directory` does not support `wanted`.
Result<ChosenQueue> ChooseQueue(FileSystem& files, const std::string& directory, const Volume& volume,
                                std::optional<WriteMode> wanted, uint32_t depth);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WRITE_MODE_H_
