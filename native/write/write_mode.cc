// Implements the choice of a write mode (write_mode.h).
#include "write/write_mode.h"

#include "base/aligned_buffer.h"
#include "format/segment.h"

namespace scriptorium {
namespace {

Result<ChosenQueue> Make(FileSystem& files, WriteMode mode, uint32_t depth) {
  ChosenQueue chosen;
  chosen.mode = mode;
  chosen.depth = mode == WriteMode::kRing ? depth : 1;
  Result<std::unique_ptr<WriteQueue>> queue = files.OpenQueue(mode, mode == WriteMode::kRing ? kMaxBlocksInFlight : 1);
  if (!queue.ok()) return queue.status();
  chosen.queue = std::move(queue.value());
  return chosen;
}

// Tests a write queue by writing one block of zeros to the file `scratch`.
Status Try(WriteQueue& queue, File& scratch, uint32_t alignment) {
  AlignedBuffer bytes(alignment, kMaxAlignment);
  std::memset(bytes.data(), 0, bytes.size());
  queue.Submit(scratch, bytes.data(), bytes.size(), 0, alignment, 0);
  std::vector<Completion> completions;
  queue.Reap(true, &completions);
  if (completions.size() != 1) return Status(Code::kIoError, scratch.path() + ": a write did not complete");
  return completions[0].status;
}

}  // namespace

bool TakesDirectWrites(FileSystem& files, const std::string& directory, const Volume& volume) {
  const std::string path = JoinPath(directory, kPrepareName);
  Result<std::unique_ptr<WriteQueue>> queue = files.OpenQueue(WriteMode::kSync, 1);
  Result<std::unique_ptr<File>> scratch = files.Open(path, OpenMode::kCreateOrReplace, true);
  // A directory that takes no file at all fails later, with a better reason.
  if (!queue.ok() || !scratch.ok()) return true;
  const Status status = Try(*queue.value(), *scratch.value(), volume.alignment);
  (void)files.Remove(path);
  return status.ok() || status.is_short();
}

Status CheckSynced(const Volume& volume, WriteMode mode) {
  if (mode == WriteMode::kSync || volume.syncs_writes || volume.forgets) return Status();
  return Status(Code::kBadOption, "the write mode " + std::string(WriteModeName(mode)) +
                                      " may not make writes durable on " + volume.file_system + "; use fdatasync");
}

Result<ChosenQueue> ChooseQueue(FileSystem& files, const std::string& directory, const Volume& volume,
                                std::optional<WriteMode> wanted, uint32_t depth) {
  // kSync (a write followed by fdatasync) is the default on a volume that lacks O_DIRECT or synchronous writes. It
  // works everywhere and needs no test write, so it is available even on a full disk.
  const bool fit = volume.direct && volume.syncs_writes;
  if (wanted == WriteMode::kSync || (!wanted && !fit)) return Make(files, WriteMode::kSync, depth);
  if (wanted) {
    if (Status status = CheckSynced(volume, *wanted); !status.ok()) {
      return Status(status.code(), directory + ": " + status.message());
    }
  }
  Result<std::unique_ptr<File>> scratch =
      files.Open(JoinPath(directory, kPrepareName), OpenMode::kCreateOrReplace, volume.direct);
  // If the process is out of descriptors or memory, no write mode can be tested. Return that error, and do not fall
  // back to a slower mode.
  if (!scratch.ok() && (wanted || scratch.status().code() == Code::kExhausted)) return scratch.status();
  for (const WriteMode mode : {WriteMode::kRing, WriteMode::kDataSync}) {
    if (!scratch.ok() || (wanted && mode != *wanted)) continue;
    Result<ChosenQueue> chosen = Make(files, mode, depth);
    const Status status =
        chosen.ok() ? Try(*chosen.value().queue, *scratch.value(), volume.alignment) : chosen.status();
    // A "disk full" error also shows that the mode works, because the kernel checks the mode before the free space.
    if (status.ok() || (chosen.ok() && status.code() == Code::kNoSpace)) return chosen;
    // Running out of descriptors or memory normally ends the search. The exception is an io_uring that was created, but
    // lacked memory for the test write. The next mode needs no such memory, so it may still work.
    const bool tries_next = !wanted && mode == WriteMode::kRing && chosen.ok();
    if (status.code() == Code::kExhausted && !tries_next) return status;
    if (!wanted) continue;
    const Code code = chosen.ok() ? status.code() : Code::kBadOption;
    return Status(code, directory + ": the write mode " + WriteModeName(mode) + " does not work: " + status.message());
  }
  return Make(files, WriteMode::kSync, depth);
}

}  // namespace scriptorium
