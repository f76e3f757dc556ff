// Opens and closes a Journal, and appends records to it. journal.h lists the files with the other methods.
#include "journal/journal.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/crc32c.h"
#include "format/superblock.h"
#include "recovery/late_writes.h"

namespace scriptorium {
namespace {

// Like ParseBatch(), but returns the header that the stored copy will have. Journal::Append() explains `stamp`.
Result<BatchHeader> ParseToStore(std::span<const uint8_t> batch, std::optional<uint64_t> stamp) {
  Result<BatchHeader> header = ParseBatch(batch);
  if (!header.ok() || !stamp) return header;
  if (header.value().sublog != 0) return Status(Code::kBadBatch, "batch refused: it already names a sublog");
  header.value().sublog = *stamp;
  return header;
}

}  // namespace

Result<Volume> ChooseVolume(FileSystem& files, const std::string& directory, bool allow_buffered) {
  Result<Volume> volume = files.Describe(directory);
  if (!volume.ok()) return volume;
  if (volume.value().direct && volume.value().alignment > kMaxAlignment) {
    return Status(Code::kNoDirectIo, directory + ": direct I/O there needs an alignment of " +
                                         std::to_string(volume.value().alignment) + " bytes; the limit is 65536");
  }
  if (volume.value().direct && !volume.value().syncs_writes) {
    volume.value().direct = TakesDirectWrites(files, directory, volume.value());
  }
  if (volume.value().forgets && !allow_buffered) {
    return Status(Code::kNoDirectIo,
                  directory + ": " + volume.value().durability_warning + "; use a disk, or allow buffered writes");
  }
  if (!volume.value().direct && !allow_buffered) {
    return Status(Code::kNoDirectIo, directory + ": " + volume.value().file_system +
                                         " has no direct I/O; use a disk, or allow buffered writes");
  }
  return volume;
}

Result<LoadedIdentity> LoadIdentity(FileSystem& files, const std::string& directory) {
  Result<std::vector<std::string>> names = files.List(directory);
  if (!names.ok()) return names.status();
  const auto has = [&](const char* name) {
    return std::find(names.value().begin(), names.value().end(), name) != names.value().end();
  };
  if (!has(kIdentityName) && has(kCopyingName)) return InterruptedCopy(directory);
  if (!has(kIdentityName) && has(kFormattingName)) {
    return Status(Code::kNotFormatted, directory + ": formatting was interrupted; format it again");
  }
  Result<LoadedIdentity> identity = Status(Code::kNotFormatted, directory + ": not a journal, it has no IDENTITY file");
  if (has(kIdentityName)) identity = ReadIdentity(files, JoinPath(directory, kIdentityName));
  if (identity.ok() || identity.status().is_short() || identity.status().code() == Code::kUnsupportedFormat)
    return identity;
  Result<std::optional<Superblock>> superblock = ReadSuperblock(files, directory);
  if (!superblock.ok()) return superblock.status();
  return superblock.value() ? Result<LoadedIdentity>({superblock.value()->identity, true}) : identity;
}

// Rewrites the file IDENTITY, replacing the old file atomically.
Status RestoreIdentity(FileSystem& files, const std::string& directory, const Identity& identity) {
  const std::string temporary = JoinPath(directory, kPrepareName);
  Status status = WriteIdentity(files, temporary, identity);
  if (status.ok()) status = files.Rename(temporary, JoinPath(directory, kIdentityName));
  return status.ok() ? files.SyncDirectory(directory) : status;
}

Result<std::unique_ptr<Journal>> Journal::Open(FileSystem& outside, const OpenOptions& options,
                                               JournalListener& listener) {
  Result<LoadedIdentity> loaded = LoadIdentity(outside, options.directory);
  if (!loaded.ok()) return loaded.status();
  Identity& identity = loaded.value().identity;
  if (Status status = CheckIdentity(identity, options.expected, options.directory); !status.ok()) return status;
  Result<std::unique_ptr<DirectoryLock>> lock = outside.Lock(JoinPath(options.directory, kLockName));
  if (!lock.ok()) return lock.status();
  // From here on, open files relative to the locked directory. Its path may later be renamed or point somewhere else.
  FileSystem& files = outside.Within(*lock.value());
  if (Status status = AwaitLateWrites(files, options.directory); !status.ok()) return status;
  Result<Volume> volume = ChooseVolume(files, options.directory, options.allow_buffered);
  if (!volume.ok()) return volume.status();
  RecoveryOptions recovery;
  recovery.direct = volume.value().direct;
  recovery.alignment = volume.value().alignment;
  Result<Recovered> recovered = Recover(files, options.directory, identity, recovery);
  if (!recovered.ok()) return recovered.status();
  const bool is_outdated = options.is_extended && !std::exchange(identity.is_extended, true);
  if (loaded.value().damaged || is_outdated) {
    // Replace the identity file. A lack of disk space or memory is not fatal here, because the next Open() tries again.
    Status status = RestoreIdentity(files, options.directory, identity);
    if (!status.ok() && !status.is_short()) return status;
  }
  Result<ChosenQueue> queue =
      ChooseQueue(files, options.directory, volume.value(), options.write_mode, options.blocks_in_flight);
  if (!queue.ok()) return queue.status();
  const uint32_t segment = recovered.value().resume.segment;
  const bool is_small = segment == 1 && recovered.value().segments.front().is_small();
  std::unique_ptr<Journal> journal(new Journal(files, options, identity, volume.value(), std::move(lock.value()),
                                               std::move(recovered.value()), std::move(queue.value()), listener));
  if (Status status = journal->Begin(options, segment, is_small); !status.ok()) return status;
  return journal;
}

// Starts the background threads of a recovered journal. `segment` is the segment in which writing continues. If its
// file does not exist yet, the file is created now, so that a full disk is reported here and not at the first append.
// `is_small` is true if `segment` is the journal's first segment, and is smaller than a full-sized segment.
Status Journal::Begin(const OpenOptions& options, uint32_t segment, bool is_small) {
  if (Status status = SaveDurableSequence(commit_->last_data_sequence()); !status.ok()) return status;
  if (Status status = segments_->Start(); !status.ok()) return status;
  if (Status status = commit_->StartThread(); !status.ok()) return status;
  if (options.scrub_bytes_per_second > 0) {
    if (Status status = scrubber_.Start(options.scrub_bytes_per_second); !status.ok()) return status;
  }
  // In two cases, a block must be written before the first append:
  // - If the recovered blocks lack a final seal. A later recovery could mistake the last blocks for torn ones. A new
  //   block proves that all earlier blocks are durable.
  // - If the first segment is small. A large first record would force the journal to finish that segment, and only a
  //   segment that has a block can be finished.
  if ((!NothingToSeal() || is_small) && segments_->Exists(segment)) {
    // BeginSegment() reads `index_`. Lock it, because the threads for compaction and scrubbing are already running.
    const std::lock_guard lock(mutex_);
    commit_->BeginSegment();
  }
  if (driven_by_ == DrivenBy::kNobody) return Status();
  Status status = segments_->Ensure(segment);
  if (status.code() == Code::kNoSpace) {
    return Status(Code::kNoSpace, options.directory +
                                      ": the last segment is full and there is no room for another one of " +
                                      std::to_string(segments_->SizeOf(segment)) + " bytes; free some disk space (" +
                                      status.message() + ")");
  }
  if (status.ok() && commit_->NearEnd()) (void)segments_->Ensure(uint64_t{segment} + 1);
  return status;
}

Journal::Journal(FileSystem& files, const OpenOptions& options, Identity identity, Volume volume,
                 std::unique_ptr<DirectoryLock> lock, Recovered recovered, ChosenQueue queue, JournalListener& listener)
    : files_(files),
      identity_(std::move(identity)),
      volume_(std::move(volume)),
      write_mode_(queue.mode),
      blocks_in_flight_(queue.depth),
      driven_by_(options.driven_by),
      segment_bytes_(options.segment_bytes != 0 ? options.segment_bytes : recovered.segments.back().full_bytes()),
      keeps_reserve_(options.keeps_reserve),
      reserves_when_shared_(options.reserves_when_shared),
      lock_(std::move(lock)),
      report_(recovered.report),
      listener_(listener),
      index_(std::move(recovered.index)),
      superblock_sequence_(recovered.superblock_sequence),
      segments_with_base_(recovered.based.begin(), recovered.based.end()),
      released_(recovered.released) {
  // With DrivenBy::kCaller, the journal's user calls Drive() to submit blocks and handle completed writes. That needs
  // a file descriptor that signals completed writes. If the queue has none, fall back to the journal's own thread.
  if (driven_by_ == DrivenBy::kCaller && queue.queue->event_descriptor() < 0) driven_by_ = DrivenBy::kThread;
  if (driven_by_ == DrivenBy::kThread) blocks_in_flight_ = 1;
  segments_ = std::make_unique<SegmentStore>(
      files,
      SegmentStore::Options{options.directory, identity_, segment_bytes_, volume_, driven_by_ != DrivenBy::kNobody,
                            options.max_free_segments, lock_.get(), options.max_space_wait},
      recovered.segments, recovered.dead, std::move(recovered.free_segments));
  for (const Trailer& trailer : recovered.missing_trailers) segments_->Finish(trailer, nullptr);
  if (released_ > 0) segments_->Release(released_);
  commit_ = std::make_unique<GroupCommit>(
      GroupCommit::Options{RoundUp(options.max_block_bytes, kMaxAlignment), options.max_pending_bytes, driven_by_,
                           blocks_in_flight_, options.batching, options.window_bytes},
      GroupCommit::Start{{recovered.resume, report_.last_sequence + 1, recovered.next_ordinal,
                          recovered.walk ? recovered.walk->progress() : SegmentProgress()},
                         recovered.previous_crc,
                         NothingToSeal(),
                         report_.last_sequence - (report_.sealed ? 1 : 0)},
      *segments_, std::move(queue.queue), [this] { return index_.EncodeBases(); }, listener, counters_);
  segments_->OnIdle([this] { return DoBackgroundStep(); });
  segments_->OnLost([this](const Status& status) { commit_->GiveUp(status); });
  recovered_damage_ = index_.Damage();
  counters_.damaged = recovered_damage_.size();
  // The files of the space reserve look like free segments. Claim them before the background thread deletes any.
  NoteSnapshot(largest_snapshot_.sublog);
  NoteSublogs();
  SizeReserve();
}

Journal::~Journal() { (void)Close(); }

// Appends one record and returns its write sequence number. `check` validates the record against its sublog. Once the
// record is accepted, `apply` updates the sublog's index.
template <typename Check, typename Update>
Result<uint64_t> Journal::Take(RecordType type, uint64_t sublog, std::span<const uint8_t> payload, Check check,
                               Update apply) {
  std::lock_guard lock(mutex_);
  Result<Sublog*> log = index_.Make(sublog);
  if (!log.ok()) return log.status();
  NoteSublogs();
  if (Status status = check(*log.value()); !status.ok()) return status;
  Result<GroupCommit::Appended> appended = commit_->Append(type, sublog, payload);
  if (!appended.ok()) return appended.status();
  apply(*log.value(), appended.value().payload);
  // Release old segments if this record may have made them unneeded. That can happen in two ways:
  // - It is a truncation, and has dropped the last batches that were needed in an old segment.
  // - It is the first record of a new segment. That segment begins with a copy of the state of all sublogs, so the
  //   older segments are no longer needed for that state.
  const bool begun = segments_with_base_.insert(appended.value().payload.segment).second;
  if (begun || type == RecordType::kTruncatePrefix || type == RecordType::kTruncateSuffix) ReleaseDead();
  // The dropped batches may have left only a few batches of other sublogs in the old segments, which compaction moves.
  if (type == RecordType::kTruncatePrefix && is_shared_) segments_->Wake();
  return appended.value().write_sequence;
}

Result<uint64_t> Journal::Append(std::span<const uint8_t> batch, std::optional<uint64_t> stamp) {
  Result<BatchHeader> parsed = ParseToStore(batch, stamp);
  if (!parsed.ok()) return parsed.status();
  const std::lock_guard lock(admission_mutex_);
  return AppendParsed(parsed.value(), batch);
}

Result<uint64_t> Journal::AppendAll(std::span<const uint8_t> batches, size_t headroom_bytes,
                                    std::optional<uint64_t> stamp) {
  std::vector<BatchHeader> headers;
  std::span<const uint8_t> rest = batches;
  do {
    Result<BatchHeader> header = ParseBatchHeader(rest);
    if (header.ok()) header = ParseToStore(rest.first(header.value().bytes()), stamp);
    if (!header.ok()) return header.status();
    headers.push_back(header.value());
    rest = rest.subspan(header.value().bytes());
  } while (!rest.empty());
  const std::lock_guard lock(admission_mutex_);
  // Another thread may be between Admit() and its append to another sublog. The promise to that thread must survive.
  const size_t promised_bytes = commit_->promised_bytes();
  const Status admitted = AdmitBatches(headers.size(), batches.size() + headroom_bytes);
  Result<uint64_t> write_sequence = admitted.ok() ? AppendEach(headers, batches) : Result<uint64_t>(admitted);
  commit_->RestorePromise(promised_bytes);
  return write_sequence;
}

Result<uint64_t> Journal::AppendEach(std::span<const BatchHeader> headers, std::span<const uint8_t> batches) {
  Result<uint64_t> write_sequence = 0;
  for (const BatchHeader& header : headers) {
    write_sequence = AppendParsed(header, batches.first(header.bytes()));
    if (!write_sequence.ok()) return write_sequence;
    batches = batches.subspan(header.bytes());
  }
  SCRIPTORIUM_ASSERT(batches.empty(), "the parsed headers cover all bytes of the batches");
  return write_sequence;
}

Status Journal::Admit(size_t batches, size_t bytes) {
  if (batches == 0) return commit_->AdmitSmall();
  const std::lock_guard lock(admission_mutex_);
  return AdmitBatches(batches, bytes);
}

Status Journal::AdmitBatches(size_t batches, size_t bytes) {
  // Each batch is stored with a record header and padding. These need space, too.
  const size_t record_bytes = bytes + batches * RecordBytes(1);
  const Status status = commit_->AdmitAll(batches, record_bytes);
  return status.ok() ? AdmitBesideSharedReserve(record_bytes) : status;
}

Result<uint64_t> Journal::AppendParsed(const BatchHeader& header, std::span<const uint8_t> batch) {
  SCRIPTORIUM_ASSERT(header.bytes() == batch.size(), "a batch is appended with the length that its header states");
  return Take(
      RecordType::kBatch, header.sublog, batch, [&](const Sublog& log) { return log.CheckAppend(header); },
      [&](Sublog& log, Position at) { log.ApplyAppend(header, at); });
}

Result<uint64_t> Journal::SaveHardState(uint64_t sublog, const HardState& state) {
  return Take(
      RecordType::kHardState, sublog, EncodeHardState(state),
      [&](const Sublog& log) { return log.CheckHardState(state); },
      [&](Sublog& log, Position) { log.ApplyHardState(state); });
}

Result<uint64_t> Journal::TruncateSuffix(uint64_t sublog, uint64_t from_index) {
  return Take(
      RecordType::kTruncateSuffix, sublog, EncodeTruncateSuffix(from_index),
      [&](const Sublog& log) { return log.CheckTruncateSuffix(from_index); },
      [&](Sublog& log, Position) { log.ApplyTruncateSuffix(from_index); });
}

Result<uint64_t> Journal::TruncatePrefix(uint64_t sublog, IndexTerm start) {
  return Take(
      RecordType::kTruncatePrefix, sublog, EncodeIndexTerm(start),
      [&](const Sublog& log) { return log.CheckTruncatePrefix(start); },
      [&](Sublog& log, Position) { log.ApplyTruncatePrefix(start); });
}

Result<uint64_t> Journal::SaveCommitHint(uint64_t sublog, IndexTerm hint) {
  return Take(
      RecordType::kCommitHint, sublog, EncodeIndexTerm(hint), [](const Sublog&) { return Status(); },
      [&](Sublog& log, Position) { log.ApplyCommitHint(hint); });
}

Result<uint64_t> Journal::Repair(std::span<const uint8_t> batch, std::optional<uint64_t> stamp) {
  Result<BatchHeader> parsed = ParseToStore(batch, stamp);
  if (!parsed.ok()) return parsed.status();
  const BatchHeader& header = parsed.value();
  Result<uint64_t> taken = Take(
      RecordType::kMovedBatch, header.sublog, batch, [&](const Sublog& log) { return log.CheckRepair(header); },
      [&](Sublog& log, Position at) { log.ApplyMove(header, at); });
  if (taken.ok()) ++counters_.repaired;
  return taken;
}

Result<uint64_t> Journal::MarkLost(uint64_t sublog, uint64_t first_index) {
  const Result<BatchHeader> damaged = VisitIndex([&](const LogIndex& index, Position) -> Result<BatchHeader> {
    const Sublog& log = index.Find(sublog);
    const uint64_t inside = std::max(first_index, log.log_start().index + 1);
    if (inside <= log.tail().index) {
      const size_t at = log.Find(inside);
      if (log.Unreadable(at) && log.batches()[at].first_index == first_index) return log.Recall(sublog, first_index);
    }
    return Status(Code::kBadOption, "no damaged batch begins at index " + std::to_string(first_index));
  });
  if (!damaged.ok()) return damaged.status();
  const std::vector<uint8_t> bytes = MakePlaceholder(damaged.value());
  const BatchHeader header = ParseBatchHeader(bytes).value();
  return Take(
      RecordType::kMovedBatch, sublog, bytes, [&](const Sublog& log) { return log.CheckMove(header); },
      [&](Sublog& log, Position at) { log.ApplyMove(header, at); });
}

std::vector<DamagedRange> Journal::Damage() const {
  std::lock_guard lock(mutex_);
  return index_.Damage();
}

Result<ReadPlan> Journal::PlanRead(uint64_t sublog, uint64_t from_index, size_t max_bytes, bool as_stubs) const {
  return VisitIndex([&](const LogIndex& index, Position durable_end) {
    return PlanFrom(index, durable_end, sublog, from_index, max_bytes, as_stubs);
  });
}

bool Journal::CanTruncateFrom(uint64_t sublog, uint64_t from_index) const {
  std::lock_guard lock(mutex_);
  return index_.Find(sublog).CheckTruncateSuffix(from_index).ok();
}

std::vector<FoundBulk> Journal::FindBulk(uint64_t sublog, uint64_t from_index, uint64_t to_index,
                                         size_t max_count) const {
  std::lock_guard lock(mutex_);
  const Sublog& log = index_.Find(sublog);
  const uint64_t from = std::max(from_index, log.log_start().index + 1);
  std::vector<FoundBulk> found;
  if (from > log.tail().index) return found;
  for (size_t at = log.Find(from); at < log.batches().size() && found.size() < max_count; ++at) {
    const BatchEntry& entry = log.batches()[at];
    if (entry.first_index > to_index) break;
    if (entry.is_bulk) found.push_back({entry, log.LastIndexOf(at), log.Unreadable(at) ? BodyPlace() : log.BodyOf(at)});
  }
  return found;
}

std::vector<uint64_t> Journal::Sublogs() const {
  std::lock_guard lock(mutex_);
  std::vector<uint64_t> sublogs;
  for (const auto& [sublog, log] : index_.sublogs()) {
    if (!log.is_deleted()) sublogs.push_back(sublog);
  }
  return sublogs;
}

Status Journal::Close() {
  scrubber_.Stop();
  // Stop the writer before the segment store's thread, because the writer may be waiting for that thread.
  Status status = commit_->Close();
  segments_->Stop();
  if (lock_ != nullptr && status.ok()) status = SaveDurableSequence(commit_->last_data_sequence());
  lock_.reset();
  return status;
}

// Does the most urgent piece of the work that the segment store's thread has when the store itself has none. Returns
// false if there is no such work.
bool Journal::DoBackgroundStep() {
  return SaveBegunSequence() || commit_->zeros().Step() || Compact() || commit_->zeros().StepIfIdle();
}

// Saves the sequence number of a new segment's first block in the superblock, once that block is durable. This lets
// recovery notice if the newest segment is missing. Returns true if the superblock was updated.
bool Journal::SaveBegunSequence() {
  const uint64_t begun = commit_->begun_sequence();
  return begun > superblock_sequence_.value_or(0) && SaveDurableSequence(begun).ok() && superblock_sequence_ == begun;
}

// Saves in the superblock that block `sequence` is durable. If the disk is full, the superblock keeps its older number.
Status Journal::SaveDurableSequence(uint64_t sequence) {
  if (superblock_sequence_ && sequence <= *superblock_sequence_) return Status();
  Status status = WriteSuperblock(files_, segments_->options().directory, identity_, sequence);
  if (status.ok()) superblock_sequence_ = sequence;
  return status.is_short() ? Status() : status;
}

Status Journal::space() const {
  Status status = commit_->free_space();
  if (status.ok()) status = segments_->space();
  return status.ok() ? segments_->reserve_space() : status;
}

JournalStats Journal::stats() const {
  const Status shortage = space();
  return {counters_.blocks,
          counters_.block_bytes,
          counters_.records,
          counters_.syncs,
          counters_.last_durable_micros,
          segments_->count(),
          segment_bytes_,
          volume_.alignment,
          volume_.direct,
          volume_.file_system,
          volume_.durability_warning,
          write_mode_,
          blocks_in_flight_,
          segments_->free_segments(),
          !shortage.ok(),
          shortage.code(),
          counters_.damaged,
          counters_.repaired,
          counters_.scrubbed_bytes,
          counters_.scrub_passes};
}

}  // namespace scriptorium
