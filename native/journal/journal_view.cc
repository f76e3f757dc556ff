// Implements JournalView (journal_view.h), which reads a journal while another process may write to it.
#include "journal/journal_view.h"

#include <algorithm>
#include <cstring>

#include "format/batch.h"
#include "format/segment_copy.h"
#include "recovery/live_recovery.h"

namespace scriptorium {

Result<std::shared_ptr<JournalView>> JournalView::Open(FileSystem& files, const std::string& directory,
                                                       const ExpectedIdentity& expected) {
  Result<LoadedIdentity> loaded = LoadIdentity(files, directory);
  if (!loaded.ok()) return loaded.status();
  if (Status status = CheckIdentity(loaded.value().identity, expected, directory); !status.ok()) return status;
  std::shared_ptr<JournalView> view(new JournalView(files, directory, loaded.value().identity));
  // If Describe() fails, read through the page cache. That is expected if the file named LOCK is missing, which means
  // that no process is writing. Give up only if a resource has run out, such as file descriptors.
  const Result<Volume> volume = files.Describe(directory);
  if (volume.status().is_short()) return volume.status();
  view->options_.direct = volume.ok() && volume.value().direct;
  view->options_.beside_writer = true;
  if (volume.ok()) {
    view->options_.alignment = volume.value().alignment;
    view->options_.read_alignment = volume.value().read_alignment;
  }
  if (Status status = view->RecoverAnew(); !status.ok()) return status;
  return view;
}

Status JournalView::RecoverAnew() {
  Result<Recovered> recovered = RecoverLive(files_, directory_, identity_, options_);
  if (!recovered.ok()) return recovered.status();
  recovered_ = std::move(recovered.value());
  recovered_.index.TakeChanges();
  synced_sequence_ = recovered_.report.last_sequence;
  is_sound_ = can_continue_ = true;
  return Status();
}

Result<LogIndex::Changes> JournalView::Refresh() {
  const std::unique_lock lock(mutex_);
  is_sound_ = false;
  if (can_continue_) {
    Status status = RecoverMore(files_, directory_, identity_, options_, &recovered_);
    if (status.ok() && synced_sequence_ < recovered_.report.last_sequence) {
      status = SyncLastSegment(files_, directory_, options_, recovered_);
    }
    if (status.is_short()) return status;
    is_sound_ = can_continue_ = status.ok();
  }
  if (is_sound_) {
    synced_sequence_ = recovered_.report.last_sequence;
    return recovered_.index.TakeChanges();
  }
  // Freeing a segment can cause any error. Only a whole recovery can tell that from damage.
  LogIndex::Changes changes;
  for (const auto& [sublog, log] : recovered_.index.sublogs()) changes[sublog] = 0;
  if (Status status = RecoverAnew(); !status.ok()) return status;
  for (const auto& [sublog, log] : recovered_.index.sublogs()) changes[sublog] = 0;
  return changes;
}

Status JournalView::Read(const ReadPlan& plan, uint8_t* to) const {
  const std::shared_lock lock(mutex_);
  for (size_t at = 0; at < plan.pieces.size();) {
    if (Status status = ReadSegment(plan, &at, &to); !status.ok()) return status;
  }
  return Status();
}

// Reads the piece number `*at`, and the following pieces that are in the same segment. Advances `*at` and `*to`.
Status JournalView::ReadSegment(const ReadPlan& plan, size_t* at, uint8_t** to) const {
  const uint32_t segment = plan.pieces[*at].segment;
  if (segment < recovered_.segments.front().number || segment > recovered_.segments.back().number) {
    return Status(Code::kRangeGone, PathOf(segment) + ": the writer has dropped or moved these entries");
  }
  Result<std::unique_ptr<File>> file = files_.Open(PathOf(segment), OpenMode::kRead, options_.direct);
  Status status = file.status();
  AlignedBuffer buffer;
  while (status.ok() && *at < plan.pieces.size() && plan.pieces[*at].segment == segment) {
    const ReadSpan span = SpanFrom(plan, *at, options_.read_alignment);
    const auto pieces = std::span(plan.pieces).subspan(*at, span.end - *at);
    const auto stored = [&](const ReadPlan::Piece& piece) {
      return std::span(buffer.data() + (piece.offset - span.offset), piece.bytes);
    };
    if (buffer.size() < span.bytes) buffer = AlignedBuffer(span.bytes, options_.alignment);
    // Try twice, because a fault may be transient (S14).
    for (int attempt = 0; attempt == 0 || (attempt == 1 && !status.ok()); ++attempt) {
      status = ReadFully(*file.value(), buffer.data(), span.bytes, span.offset);
      for (const ReadPlan::Piece& piece : pieces) {
        if (status.ok()) status = CheckStored(stored(piece), piece, file.value()->path());
      }
    }
    for (; status.ok() && *at < span.end; *to += plan.pieces[(*at)++].bytes) {
      const ReadPlan::Piece& piece = plan.pieces[*at];
      std::memcpy(*to, stored(piece).data(), piece.bytes);
      LimitCount(*to, piece.count);
      if (plan.is_unstamped) SetSublog(*to, 0);
    }
  }
  const Status kept = CheckKept(file.ok() ? file.value().get() : nullptr, recovered_.HeaderOf(segment));
  return kept.ok() ? status : kept;
}

// Call this after reading from `file`, which is null if it could not be opened.
Status JournalView::CheckKept(File* file, const SegmentHeader& header) const {
  if (file != nullptr && HasNonceOf(*file, header, options_.read_alignment)) return Status();
  return CheckSegmentKept(files_, directory_, identity_, options_, header);
}

Status JournalView::CopyTo(const std::string& directory, const std::function<bool(uint64_t, uint64_t)>& go_on) const {
  const std::shared_lock lock(mutex_);
  if (!is_sound_) return Status(Code::kRangeGone, directory_ + ": the last refresh has failed");
  std::vector<SegmentHeader> needed;
  uint64_t total_bytes = 0;
  for (const SegmentHeader& header : recovered_.segments) {
    if (header.number < recovered_.released || header.number > recovered_.report.end.segment) continue;
    needed.push_back(header);
    total_bytes += header.segment_bytes;
  }
  Result<std::unique_ptr<DirectoryLock>> target_lock = LockEmptyDirectory(files_, directory, kCopyingName);
  if (!target_lock.ok()) return target_lock.status();
  Status status = BeginJournal(files_, directory, kCopyingName, identity_);
  uint64_t copied_bytes = 0;
  for (auto header = needed.begin(); header != needed.end() && status.ok(); copied_bytes += header++->segment_bytes) {
    status = go_on(copied_bytes, total_bytes) ? CopySegment(*header, directory)
                                              : Status(Code::kClosed, "the copy was abandoned");
  }
  if (status.ok()) status = files_.SyncDirectory(directory);
  if (status.ok())
    status = CompleteJournal(files_, directory, kCopyingName, identity_, recovered_.report.last_sequence);
  if (!status.ok()) (void)RemoveLeftovers(files_, directory, kCopyingName);
  return status;
}

Status JournalView::CopySegment(const SegmentHeader& header, const std::string& directory) const {
  Result<std::unique_ptr<File>> to =
      files_.Open(JoinPath(directory, SegmentName(header.number)), OpenMode::kCreateOrReplace, false);
  if (!to.ok()) return to.status();
  Result<std::unique_ptr<File>> from = files_.Open(PathOf(header.number), OpenMode::kRead, options_.direct);
  Status status = from.status();
  const Position end = recovered_.report.end;
  if (status.ok()) {
    status = header.number < end.segment ? CopyFile(*from.value(), *to.value())
                                         : CopySegmentUpTo(*from.value(), header, end.offset, *to.value());
  }
  const Status kept = CheckKept(from.ok() ? from.value().get() : nullptr, header);
  return kept.ok() ? status : kept;
}

}  // namespace scriptorium
