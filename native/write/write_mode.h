// Chooses how a journal makes its blocks durable. The write modes are, in order of preference: a synchronous write
// through io_uring, an ordinary synchronous write, and a write followed by fdatasync. The first two are chosen only if
// synchronous writes are known to be durable on the directory's file system, and if a test write succeeds.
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

// Makes a direct write and a sync in `directory`, and returns false if the file system refuses them. A file system that
// the journal does not know may open a file for direct I/O, and refuse only the write.
bool TakesDirectWrites(FileSystem& files, const std::string& directory, const Volume& volume);

// Returns BAD_OPTION if writes in `mode` may be less durable on `volume` than a write followed by fdatasync. A test
// write cannot replace this check: on FUSE, for example, a synchronous write may succeed without being synced.
Status CheckSynced(const Volume& volume, WriteMode mode);

// Creates the queue for the write mode `wanted`, or for the best mode if `wanted` is empty. Returns BAD_OPTION if
// `directory` does not support `wanted`. `depth` is the number of concurrent writes with io_uring. The other modes make
// one write at a time.
Result<ChosenQueue> ChooseQueue(FileSystem& files, const std::string& directory, const Volume& volume,
                                std::optional<WriteMode> wanted, uint32_t depth);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WRITE_MODE_H_
