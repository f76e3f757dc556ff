// Repeats recovery until a writer in another process has not disturbed its result (live_recovery.h).
#include "recovery/live_recovery.h"

#include <algorithm>

namespace scriptorium {
namespace {

constexpr int kMaxLiveAttempts = 50;

Result<std::vector<uint64_t>> ListSegmentNumbers(FileSystem& files, const std::string& directory) {
  const Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return names.status();
  return SegmentNumbers(names.value());
}

// Returns RANGE_GONE if the reuse of a segment may have falsified a recovery that has succeeded. The blocks of a reused
// segment can look damaged. And if the last segment was reused, the recovered log may end too early.
Status CheckUndisturbed(FileSystem& files, const std::string& directory, const Identity& identity,
                        const RecoveryOptions& options, const Recovered& recovered) {
  // The writer frees old segments first, so the check of one segment covers all later ones.
  const uint64_t oldest = recovered.first_damaged_segment.value_or(recovered.report.end.segment);
  return CheckSegmentKept(files, directory, identity, options, recovered.HeaderOf(oldest));
}

}  // namespace

// The blocks that may not be durable are all in the last segment.
Status SyncLastSegment(FileSystem& files, const std::string& directory, const RecoveryOptions& options,
                       const Recovered& recovered) {
  const std::string path = JoinPath(directory, SegmentName(recovered.report.end.segment));
  Result<std::unique_ptr<File>> last = files.Open(path, OpenMode::kRead, options.direct);
  const Status synced = last.ok() ? last.value()->DataSync() : last.status();
  return synced.code() == Code::kReadOnly ? Status() : synced;
}

Result<Recovered> RecoverLive(FileSystem& files, const std::string& directory, const Identity& identity,
                              RecoveryOptions options, RecoveryReport* partial) {
  // Recover() would sync the directory too, and fail on a read-only file system.
  const bool make_durable = options.make_durable;
  options.make_durable = false;
  options.beside_writer = true;
  Status previous_failure;
  uint64_t previous_oldest = 0;
  for (int attempt = 0; attempt < kMaxLiveAttempts; ++attempt) {
    Result<Recovered> recovered = Recover(files, directory, identity, options, partial);
    Status status = recovered.status();
    if (status.ok() && make_durable) status = SyncLastSegment(files, directory, options, recovered.value());
    if (status.ok()) status = CheckUndisturbed(files, directory, identity, options, recovered.value());
    if (status.ok()) return recovered;
    const Result<std::vector<uint64_t>> numbers = ListSegmentNumbers(files, directory);
    if (!numbers.ok()) return numbers.status();
    const uint64_t oldest = numbers.value().empty() ? 0 : numbers.value().front();
    // Freeing a segment can cause any error, so an error counts only if two attempts in a row end with it. If both name
    // the same file, the second attempt has still found that file, so freeing it was not the cause of the first error.
    // An error that names no file counts only if no segment was freed during the second attempt.
    const bool is_repeated = status.message() == previous_failure.message();
    if (is_repeated && (!status.file().empty() || oldest == previous_oldest)) return status;
    previous_failure = status;
    previous_oldest = oldest;
  }
  return Status(Code::kOverloaded, directory + ": the writer replaces segments faster than they can be read; " +
                                       "try again when it has less to write");
}

Status CheckSegmentKept(FileSystem& files, const std::string& directory, const Identity& identity,
                        const RecoveryOptions& options, const SegmentHeader& then) {
  const uint64_t number = then.number;
  const std::string path = JoinPath(directory, SegmentName(number));
  const Status gone(Code::kRangeGone, path + ": the writer has dropped or moved these entries");
  Result<std::unique_ptr<File>> file = files.Open(path, OpenMode::kRead, options.direct);
  const Result<ReadSegmentHeader> now = file.ok() ? LoadSegmentHeader(*file.value(), number, identity) : file.status();
  if (now.ok()) return now.value().header.nonce == then.nonce ? Status() : gone;
  const Result<std::vector<uint64_t>> numbers = ListSegmentNumbers(files, directory);
  if (!numbers.ok()) return numbers.status();
  return std::binary_search(numbers.value().begin(), numbers.value().end(), number) ? now.status() : gone;
}

}  // namespace scriptorium
