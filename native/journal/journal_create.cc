// Creates a new journal. The journal's identity is first written to the file FORMATTING, which is renamed to IDENTITY
// once everything else is durable. So a directory with FORMATTING holds an interrupted creation, which can safely start
// over. A directory with segments but neither file is a journal that has lost its identity, and is never overwritten.
#include <algorithm>

#include "format/superblock.h"
#include "journal/journal.h"

namespace scriptorium {
namespace {

class NoListener final : public JournalListener {
 public:
  void OnDurable(uint64_t) override {}
  void OnFailure(const Status&) override {}
};

std::string Parent(const std::string& directory) {
  const size_t slash = directory.find_last_of('/', directory.find_last_not_of('/'));
  if (slash == std::string::npos) return ".";
  return slash == 0 ? "/" : directory.substr(0, slash);
}

// True for names that a directory may contain before it is formatted. `tls` holds the certificate that an operator has
// installed for the future server. `bootstrap` holds what a blank scribe must remember until it is formatted.
bool IsAllowedBeforeFormat(const std::string& name) {
  return name == kLockName || name == kFormattingName || name == kPrepareName || name == "lost+found" ||
         name == "tls" || name == "bootstrap";
}

// Lists the files that an interrupted creation with `marker` left behind. Returns an error if there are other files.
Result<std::vector<std::string>> Leftovers(FileSystem& files, const std::string& directory, std::string_view marker) {
  Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return names;
  const auto has = [&](std::string_view name) {
    return std::find(names.value().begin(), names.value().end(), name) != names.value().end();
  };
  // Whoever formats there has probably restored this copy, and would go on with an empty log in its place.
  if (marker != kCopyingName && has(kCopyingName)) return InterruptedCopy(directory).As(Code::kNotEmpty);
  const bool half_made = has(marker);
  std::vector<std::string> leftovers;
  for (const std::string& name : names.value()) {
    if (name == marker || IsAllowedBeforeFormat(name)) continue;
    const bool ours = name == kSuperblockName || ParseSegmentName(name).has_value();
    if (!half_made || !ours) return Status(Code::kNotEmpty, directory + ": not empty, it contains " + name);
    leftovers.push_back(name);
  }
  return leftovers;
}

// Writes the first records of a new journal: the initial term and vote, and the batches of `options.genesis`.
Status WriteGenesis(FileSystem& files, const FormatOptions& options, const Identity& identity, const Volume& volume,
                    const SegmentHeader& first) {
  Counters counters;
  NoListener listener;
  LogIndex index;
  SegmentStore segments(files, {options.directory, identity, options.segment_bytes, volume, false, 0}, {first}, {}, {});
  Result<std::unique_ptr<WriteQueue>> queue = files.OpenQueue(WriteMode::kSync, 1);
  if (!queue.ok()) return queue.status();
  GroupCommit commit(
      {kMaxAlignment, kMaxBlockBytes, DrivenBy::kNobody, 1, std::make_shared<ImmediateBatching>(), 0},
      {{{1, first.blocks_begin()}, 1, 1, {}}, 0, true, 0}, segments, std::move(queue.value()),
      [&] { return index.EncodeBases(); }, listener, counters);
  const auto append = [&](RecordType type, uint64_t sublog, std::span<const uint8_t> payload) -> Status {
    if (Result<GroupCommit::Appended> appended = commit.Append(type, sublog, payload); !appended.ok()) {
      return appended.status();
    }
    // Update `index` only after Append(). If Append() begins a segment, it first writes base records, which it takes
    // from `index`. They must describe the logs as they were before this record.
    const Record record{type, sublog, 0, payload, 0};
    if (Status status = index.Replay(record, {}); !status.ok()) return status;
    commit.Drive(true);
    // Report a failed write as an I/O error. "Journal failed" would mislead, because the user has no open journal yet.
    Status status = commit.failure();
    return status.code() == Code::kJournalFailed ? status.As(Code::kIoError) : status;
  };
  if (options.hard_state) {
    const auto payload = EncodeHardState(*options.hard_state);
    if (Status status = append(RecordType::kHardState, options.hard_state_sublog, payload); !status.ok()) return status;
  }
  for (const std::vector<uint8_t>& bytes : options.genesis) {
    Result<BatchHeader> batch = ParseBatch(bytes);
    if (!batch.ok()) return batch.status();
    if (Status status = append(RecordType::kBatch, batch.value().sublog, bytes); !status.ok()) return status;
  }
  Status status = commit.Close();
  return status.code() == Code::kJournalFailed ? status.As(Code::kIoError) : status;
}

}  // namespace

Status InterruptedCopy(const std::string& directory) {
  return Status(
      Code::kNotFormatted,
      directory + ": this copy of a log was interrupted, and is incomplete; use another backup, or repeat it");
}

Result<std::unique_ptr<DirectoryLock>> LockEmptyDirectory(FileSystem& files, const std::string& directory,
                                                          const char* marker) {
  if (Status status = files.MakeDirectory(directory); !status.ok()) return status;
  // Check for unrelated files twice: before creating the lock file, so that a wrong directory stays unchanged, and
  // again while holding the lock.
  if (auto leftovers = Leftovers(files, directory, marker); !leftovers.ok()) return leftovers.status();
  Result<std::unique_ptr<DirectoryLock>> lock = files.Lock(JoinPath(directory, kLockName));
  if (!lock.ok()) return lock;
  if (Status status = RemoveLeftovers(files, directory, marker); !status.ok()) return status;
  return lock;
}

Status RemoveLeftovers(FileSystem& files, const std::string& directory, const char* marker) {
  Result<std::vector<std::string>> leftovers = Leftovers(files, directory, marker);
  if (!leftovers.ok()) return leftovers.status();
  for (const std::string& name : leftovers.value()) {
    if (Status status = files.Remove(JoinPath(directory, name)); !status.ok()) return status;
  }
  return Status();
}

Status BeginJournal(FileSystem& files, const std::string& directory, const char* marker, const Identity& identity) {
  const Status status = WriteIdentity(files, JoinPath(directory, marker), identity);
  return status.ok() ? files.SyncDirectory(directory) : status;
}

Status CompleteJournal(FileSystem& files, const std::string& directory, const char* marker, const Identity& identity,
                       uint64_t sequence) {
  Status status = WriteSuperblock(files, directory, identity, sequence);
  if (status.ok()) status = files.Rename(JoinPath(directory, marker), JoinPath(directory, kIdentityName));
  if (status.ok()) status = files.SyncDirectory(directory);
  return status.ok() ? files.SyncDirectory(Parent(directory)) : status;
}

Status Journal::Format(FileSystem& files, const FormatOptions& options) {
  const std::string& directory = options.directory;
  Identity identity = options.identity;
  identity.created_millis = files.NowMillis();
  identity.is_extended = options.first_segment_bytes != 0;
  Result<std::unique_ptr<DirectoryLock>> lock = LockEmptyDirectory(files, directory, kFormattingName);
  if (!lock.ok()) return lock.status();
  Result<Volume> volume = ChooseVolume(files, directory, options.allow_buffered);
  if (!volume.ok()) return volume.status();
  if (Status status = BeginJournal(files, directory, kFormattingName, identity); !status.ok()) return status;

  SegmentHeader first;
  first.cluster_id = identity.cluster_id;
  first.storage_uuid = identity.storage_uuid;
  first.number = 1;
  first.nonce = files.RandomNumber();
  first.segment_bytes = options.segment_bytes;
  if (options.first_segment_bytes != 0) {
    first.segment_bytes = options.first_segment_bytes;
    first.grown_bytes = options.segment_bytes;
  }
  first.alignment = volume.value().alignment;
  first.created_millis = identity.created_millis;
  if (Status status = PrepareSegment(files, directory, first, volume.value().direct, options.defers_zeros);
      !status.ok()) {
    return status;
  }
  if (Status status = WriteGenesis(files, options, identity, volume.value(), first); !status.ok()) return status;
  return CompleteJournal(files, directory, kFormattingName, identity, 0);
}

}  // namespace scriptorium
