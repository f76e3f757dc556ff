// Plans and carries out the repair of a journal that no process has open (offline_repair.h). To "set aside" a segment
// means to save it under a name that ends in ".corrupt", which the journal never reads.
#include "tools/offline_repair.h"

#include <algorithm>

#include "format/segment_copy.h"
#include "format/superblock.h"
#include "journal/journal.h"
#include "recovery/late_writes.h"

namespace scriptorium {
namespace {

constexpr char kAsideSuffix[] = ".corrupt";
constexpr char kAsideTemporary[] = "aside.tmp";

// Each segment stores its header twice. Returns the segments in which one of the two copies is damaged.
Result<std::vector<uint64_t>> FindDamagedHeaders(FileSystem& files, const std::string& directory,
                                                 const Identity& identity, const std::vector<SegmentHeader>& segments) {
  std::vector<uint64_t> numbers;
  for (const SegmentHeader& segment : segments) {
    Result<std::unique_ptr<File>> file =
        files.Open(JoinPath(directory, SegmentName(segment.number)), OpenMode::kRead, false);
    if (!file.ok()) return file.status();
    Result<ReadSegmentHeader> header = LoadSegmentHeader(*file.value(), segment.number, identity);
    if (header.ok() && header.value().copies_differ) numbers.push_back(segment.number);
  }
  return numbers;
}

// Plans a cut, which removes all data after the point at which recovery fails. Returns nothing in three cases:
//   - The journal opens without a cut.
//   - No block would remain.
//   - The journal would not open after the cut either.
Result<std::optional<Cut>> PlanCut(FileSystem& files, const std::string& directory, const Identity& identity,
                                   const Volume& volume) {
  const std::optional<Cut> none;
  RecoveryOptions options;
  options.make_durable = false;
  options.direct = volume.direct;
  options.alignment = volume.alignment;
  RecoveryReport refused;
  if (Recover(files, directory, identity, options, &refused).ok() || refused.blocks == 0) return none;
  options.end_at = refused.end;
  Result<Recovered> kept = Recover(files, directory, identity, options);
  if (!kept.ok()) return none;
  Cut cut;
  cut.at = refused.end;
  cut.last_sequence = kept.value().report.last_sequence;
  for (const auto& [sublog, log] : kept.value().index.sublogs()) {
    if (!log.is_deleted()) cut.keeps.push_back({sublog, log.tail()});
  }
  // If the valid data ends with the footer of a full segment, the data to be removed begins in the next segment.
  const Position trailing_data = refused.finished ? Position{refused.end.segment + 1, 0} : refused.end;
  Result<TrailingData> trailing = ScanTrailingData(files, directory, identity, volume, trailing_data);
  if (!trailing.ok()) return trailing.status();
  cut.loses = std::move(trailing.value());
  return std::optional<Cut>(std::move(cut));
}

// Makes the changes on disk. The caller must hold the directory's lock.
class Repairer {
 public:
  Repairer(FileSystem& files, const std::string& directory, const Volume& volume)
      : files_(files), directory_(directory), volume_(volume) {}

  Status RestoreHeader(uint64_t number, const Identity& identity);
  Status CutAt(const Cut& cut, const Identity& identity);
  const std::vector<std::string>& set_aside() const { return set_aside_; }

 private:
  std::string PathOf(uint64_t number) const { return JoinPath(directory_, SegmentName(number)); }
  Result<std::string> ChooseAsidePath(uint64_t number);
  Status RenameAside(uint64_t number);
  Status CopyAside(uint64_t number);
  Status EndSegmentAt(Position end, const Identity& identity);

  FileSystem& files_;
  const std::string& directory_;
  const Volume& volume_;
  std::vector<std::string> set_aside_;
};

// Copies a segment's valid header over its damaged header. The valid copy is only read, so a crash cannot harm it.
Status Repairer::RestoreHeader(uint64_t number, const Identity& identity) {
  Result<std::unique_ptr<File>> file = files_.Open(PathOf(number), OpenMode::kReadWrite, false);
  if (!file.ok()) return file.status();
  Result<ReadSegmentHeader> header = LoadSegmentHeader(*file.value(), number, identity);
  if (!header.ok()) return header.status();
  std::vector<uint8_t> bytes(kSegmentHeaderBytes);
  const uint64_t good = header.value().from_copy ? kSegmentHeaderBytes : 0;
  if (Status status = ReadFully(*file.value(), bytes.data(), bytes.size(), good); !status.ok()) return status;
  Status status = WriteFully(*file.value(), bytes.data(), bytes.size(), kSegmentHeaderBytes - good, 1);
  return status.ok() ? file.value()->Sync() : status;
}

// Returns the path under which to set a segment aside, and adds its name to `set_aside_`. The name is one that is not
// in use, so that data saved by an earlier repair is never overwritten.
Result<std::string> Repairer::ChooseAsidePath(uint64_t number) {
  Result<std::vector<std::string>> names = files_.List(directory_);
  if (!names.ok()) return names.status();
  const std::string plain = SegmentName(number) + kAsideSuffix;
  std::string name = plain;
  for (int attempt = 2; std::find(names.value().begin(), names.value().end(), name) != names.value().end(); ++attempt) {
    name = plain + "-" + std::to_string(attempt);
  }
  set_aside_.push_back(name);
  return JoinPath(directory_, name);
}

Status Repairer::RenameAside(uint64_t number) {
  Result<std::string> aside = ChooseAsidePath(number);
  if (!aside.ok()) return aside.status();
  Status status = files_.Rename(PathOf(number), aside.value());
  return status.ok() ? files_.SyncDirectory(directory_) : status;
}

Status Repairer::CopyAside(uint64_t number) {
  Result<std::string> aside = ChooseAsidePath(number);
  if (!aside.ok()) return aside.status();
  const std::string temporary = JoinPath(directory_, kAsideTemporary);
  // Read from the disk, not from the page cache: the cache may show data that never reached the disk.
  Result<std::unique_ptr<File>> from = files_.Open(PathOf(number), OpenMode::kRead, volume_.direct);
  if (!from.ok()) return from.status();
  Result<std::unique_ptr<File>> to = files_.Open(temporary, OpenMode::kCreateOrReplace, false);
  if (!to.ok()) return to.status();
  Status status = CopyFile(*from.value(), *to.value());
  if (status.ok()) status = files_.Rename(temporary, aside.value());
  return status.ok() ? files_.SyncDirectory(directory_) : status;
}

// Atomically replaces a segment file with a copy that has zeros from `end` on.
Status Repairer::EndSegmentAt(Position end, const Identity& identity) {
  const std::string path = PathOf(end.segment);
  Result<std::unique_ptr<File>> from = files_.Open(path, OpenMode::kRead, volume_.direct);
  if (!from.ok()) return from.status();
  Result<ReadSegmentHeader> loaded = LoadSegmentHeader(*from.value(), end.segment, identity);
  if (!loaded.ok()) return loaded.status();
  const std::string temporary = JoinPath(directory_, kPrepareName);
  Result<std::unique_ptr<File>> to = files_.Open(temporary, OpenMode::kCreateOrReplace, false);
  if (!to.ok()) return to.status();
  Status status = CopySegmentUpTo(*from.value(), loaded.value().header, end.offset, *to.value());
  if (status.ok()) status = files_.Rename(temporary, path);
  return status.ok() ? files_.SyncDirectory(directory_) : status;
}

Status Repairer::CutAt(const Cut& cut, const Identity& identity) {
  const std::vector<uint64_t>& touched = cut.loses.segments;
  // True if the last segment that stays has data after the cut.
  const bool partly = !touched.empty() && touched.front() == cut.at.segment;
  if (partly) {
    if (Status status = CopyAside(cut.at.segment); !status.ok()) return status;
  }
  // Set aside the segments after the cut. Begin with the newest, so that a crash leaves no gap in the numbers.
  if (!touched.empty() && touched.back() != cut.at.segment) {
    Result<std::vector<std::string>> names = files_.List(directory_);
    if (!names.ok()) return names.status();
    std::vector<uint64_t> numbers = SegmentNumbers(names.value());
    for (; !numbers.empty() && numbers.back() > cut.at.segment; numbers.pop_back()) {
      if (Status status = RenameAside(numbers.back()); !status.ok()) return status;
    }
  }
  if (partly) {
    if (Status status = EndSegmentAt(cut.at, identity); !status.ok()) return status;
  }
  // The superblock may still name a removed block as durable, and recovery would report that block as lost. Make the
  // superblock name the new last block. The superblock has two slots, and WriteSuperblock() overwrites only one. Call
  // it twice, because recovery falls back to the second slot if the first gets damaged.
  Status status = WriteSuperblock(files_, directory_, identity, cut.last_sequence);
  return status.ok() ? WriteSuperblock(files_, directory_, identity, cut.last_sequence) : status;
}

}  // namespace

Result<RepairPlan> PlanRepair(FileSystem& files, const std::string& directory) {
  RepairPlan plan;
  plan.inspection = InspectDirectory(files, directory, 0);
  if (!plan.inspection.identity) return plan.inspection.verdict;
  const Identity& identity = *plan.inspection.identity;
  Result<std::vector<uint64_t>> headers = FindDamagedHeaders(files, directory, identity, plan.inspection.segments);
  if (!headers.ok()) return headers.status();
  plan.headers = std::move(headers.value());
  const Code verdict = plan.inspection.verdict.code();
  if (verdict != Code::kCorrupt && verdict != Code::kUncertainTail) return plan;
  Result<Volume> volume = files.Describe(directory);
  if (!volume.ok()) return volume.status();
  Result<std::optional<Cut>> cut = PlanCut(files, directory, identity, volume.value());
  if (!cut.ok()) return cut.status();
  plan.cut = std::move(cut.value());
  return plan;
}

Result<Repaired> RepairDirectory(FileSystem& files, const std::string& directory, std::optional<Position> cut) {
  Result<LoadedIdentity> loaded = LoadIdentity(files, directory);
  if (!loaded.ok()) return loaded.status();
  const Identity& identity = loaded.value().identity;
  Result<std::unique_ptr<DirectoryLock>> lock = files.Lock(JoinPath(directory, kLockName));
  if (!lock.ok()) return lock.status();
  if (Status status = AwaitLateWrites(files, directory); !status.ok()) return status;
  Result<RepairPlan> plan = PlanRepair(files, directory);
  if (!plan.ok()) return plan.status();
  if (cut && (!plan.value().cut || plan.value().cut->at != *cut)) {
    return Status(Code::kBadOption, directory + ": the repair plan has no cut at offset " +
                                        std::to_string(cut->offset) + " of segment " + std::to_string(cut->segment));
  }
  Result<Volume> volume = files.Describe(directory);
  if (!volume.ok()) return volume.status();
  Repairer repairer(files, directory, volume.value());
  Repaired repaired;
  for (const uint64_t number : plan.value().headers) {
    if (Status status = repairer.RestoreHeader(number, identity); !status.ok()) return status;
    repaired.headers.push_back(number);
  }
  if (cut) {
    if (Status status = repairer.CutAt(*plan.value().cut, identity); !status.ok()) return status;
  }
  repaired.set_aside = repairer.set_aside();
  return repaired;
}

}  // namespace scriptorium
