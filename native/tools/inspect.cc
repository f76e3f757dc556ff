// Inspects a journal directory by running recovery on it without writing or syncing anything (inspect.h).
#include "tools/inspect.h"

#include <algorithm>
#include <deque>

#include "journal/journal.h"
#include "recovery/live_recovery.h"

namespace scriptorium {
namespace {

// Returns all readable segment headers. Skips unreadable ones, which the recovery in InspectDirectory() reports.
std::vector<SegmentHeader> ReadableSegments(FileSystem& files, const std::string& directory, const Identity& identity) {
  std::vector<SegmentHeader> segments;
  Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return segments;
  for (const std::string& name : names.value()) {
    const std::optional<uint64_t> number = ParseSegmentName(name);
    if (!number) continue;
    Result<std::unique_ptr<File>> file = files.Open(JoinPath(directory, name), OpenMode::kRead, false);
    if (!file.ok()) continue;
    Result<ReadSegmentHeader> header = LoadSegmentHeader(*file.value(), *number, identity);
    if (header.ok()) segments.push_back(header.value().header);
  }
  std::sort(segments.begin(), segments.end(),
            [](const SegmentHeader& left, const SegmentHeader& right) { return left.number < right.number; });
  return segments;
}

// Reads the batch that `entry` points to. Returns true if it passes its checksums and is the batch that was expected.
bool IsBatchIntact(File& file, const RecoveryOptions& options, uint64_t sublog, const BatchEntry& entry) {
  const uint64_t begin = RoundDown(entry.offset, options.alignment);
  const size_t bytes = RoundUp(entry.offset + entry.bytes - begin, options.alignment);
  AlignedBuffer buffer(bytes, kMaxAlignment);
  if (!ReadFully(file, buffer.data(), bytes, begin).ok()) return false;
  Result<BatchHeader> batch = ParseBatch({buffer.data() + (entry.offset - begin), entry.bytes});
  return batch.ok() && batch.value().sublog == sublog && batch.value().first_index == entry.first_index;
}

// Reads every batch and marks the damaged ones. A batch counts as damaged only if a second read also fails, and if a
// writer has not freed the batch's segment in the meantime.
void MarkEveryDamage(FileSystem& files, const std::string& directory, const Identity& identity,
                     const RecoveryOptions& options, Recovered* recovered) {
  std::vector<DamagedRange> damage;
  std::unique_ptr<File> file;
  uint32_t open_segment = 0;
  for (const auto& [sublog, log] : recovered->index.sublogs()) {
    for (const BatchEntry& entry : log.batches()) {
      if (entry.hole()) continue;
      if (entry.segment != open_segment) {
        Result<std::unique_ptr<File>> opened =
            files.Open(JoinPath(directory, SegmentName(entry.segment)), OpenMode::kRead, options.direct);
        if (!opened.ok()) continue;
        file = std::move(opened.value());
        open_segment = entry.segment;
      }
      if (IsBatchIntact(*file, options, sublog, entry) || IsBatchIntact(*file, options, sublog, entry)) continue;
      const Status kept = CheckSegmentKept(files, directory, identity, options, recovered->HeaderOf(entry.segment));
      if (kept.code() == Code::kRangeGone) continue;
      damage.push_back({sublog, entry.first_index, 0, {entry.segment, entry.offset}});
    }
  }
  for (const DamagedRange& range : damage) {
    recovered->index.Make(range.sublog).value()->MarkDamaged(range.from, range.at, std::nullopt);
  }
}

}  // namespace

Inspection InspectDirectory(FileSystem& files, const std::string& directory, size_t max_blocks) {
  Inspection inspection;
  const Result<LoadedIdentity> loaded = LoadIdentity(files, directory);
  if (!loaded.ok()) {
    inspection.verdict = loaded.status();
    return inspection;
  }
  const Identity& identity = loaded.value().identity;
  inspection.identity = identity;
  std::deque<BlockSummary> newest;
  RecoveryOptions options;
  options.make_durable = false;
  options.use_footers = false;
  Result<Volume> volume = files.Describe(directory);
  options.direct = volume.ok() && volume.value().direct;
  if (volume.ok()) options.alignment = volume.value().alignment;
  options.on_block = [&](const BlockSummary& block) {
    // A repeated recovery begins at the oldest block again.
    if (!newest.empty() && newest.back().header.sequence + 1 != block.header.sequence) newest.clear();
    newest.push_back(block);
    if (newest.size() > max_blocks) newest.pop_front();
  };
  Result<Recovered> recovered = RecoverLive(files, directory, identity, options, &inspection.report);
  inspection.segments = ReadableSegments(files, directory, identity);
  inspection.blocks.assign(newest.begin(), newest.end());
  // The recovery above reads every block, so it fails at any corrupt block. A scribe may still be able to open this
  // journal, because a scribe reads only the footer of a full segment. So recover again, using the footers. If that
  // succeeds, read every batch to find the damaged ones.
  if (recovered.status().code() == Code::kCorrupt) {
    options.use_footers = true;
    options.on_block = nullptr;
    RecoveryReport report;
    Result<Recovered> opened = RecoverLive(files, directory, identity, options, &report);
    if (opened.status().code() == Code::kOverloaded) recovered = opened.status();
    if (opened.ok()) {
      MarkEveryDamage(files, directory, identity, options, &opened.value());
      inspection.report = report;
      recovered = std::move(opened);
    }
  }
  inspection.verdict = recovered.status();
  if (!recovered.ok()) return inspection;
  const LogIndex& index = recovered.value().index;
  inspection.damage = index.Damage();
  for (const auto& [sublog, log] : index.sublogs()) {
    if (log.is_deleted()) continue;
    inspection.logs.push_back({sublog, log.log_start(), log.tail(), log.bytes(), log.value()});
    for (size_t at = 0; identity.is_extended && at < log.batches().size(); ++at) {
      const BatchEntry& entry = log.batches()[at];
      if (entry.is_noop) inspection.lost.push_back({sublog, entry.first_index, log.LastIndexOf(at), entry.place()});
    }
  }
  return inspection;
}

}  // namespace scriptorium
