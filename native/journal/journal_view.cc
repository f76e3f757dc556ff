// Implements JournalView (journal_view.h), which reads a journal while another process may write to it.
#include "journal/journal_view.h"

#include <algorithm>
#include <cstring>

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
  if (volume.ok()) view->options_.alignment = volume.value().alignment;
  view->options_.beside_writer = true;
  view->options_.make_durable = false;
  if (Status status = view->Load(); !status.ok()) return status;
  return view;
}

// Loads the index. The writing process may create and free segments during the load, which can make the load fail with
// any error. So an error is returned only if two attempts in a row give the same message and see the same segments.
Status JournalView::Load() {
  constexpr int kAttempts = 50;
  Status failure;
  std::vector<uint64_t> segments;
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    const Status status = LoadOnce();
    if (status.ok()) return status;
    const Result<std::vector<uint64_t>> listed = ListSegments();
    if (!listed.ok()) return listed.status();
    if (status.message() == failure.message() && listed.value() == segments) return status;
    failure = status;
    segments = listed.value();
  }
  return Status(Code::kOverloaded, directory_ + ": the writer replaces segments faster than they can be read");
}

Status JournalView::LoadOnce() {
  Result<Recovered> recovered = Recover(files_, directory_, identity_, options_);
  if (!recovered.ok()) return recovered.status();
  recovered_ = std::move(recovered.value());
  // A view must contain only durable records, but the writer may not have synced its last blocks yet. So sync the last
  // segment here. Earlier segments are already durable.
  Result<std::unique_ptr<File>> last = files_.Open(PathOf(end().segment), OpenMode::kRead, options_.direct);
  const Status flushed = last.ok() ? last.value()->DataSync() : last.status();
  if (!flushed.ok() && flushed.code() != Code::kReadOnly) return flushed;
  // If the writer reused the last segment while Recover() read it, the recovered log may end too early. Check for that.
  return CheckKept(end().segment);
}

Result<std::vector<uint64_t>> JournalView::ListSegments() const {
  const Result<std::vector<std::string>> names = files_.List(directory_);
  if (!names.ok()) return names.status();
  return SegmentNumbers(names.value());
}

// Returns RANGE_GONE if the writer has freed or reused `segment` since the view was loaded.
Status JournalView::CheckKept(uint32_t segment) const {
  const Status gone(Code::kRangeGone,
                    PathOf(segment) + ": the writer has dropped or moved these entries; open the log again");
  Result<std::unique_ptr<File>> file = files_.Open(PathOf(segment), OpenMode::kRead, options_.direct);
  const Result<ReadSegmentHeader> now =
      file.ok() ? LoadSegmentHeader(*file.value(), segment, identity_) : file.status();
  const SegmentHeader& then = recovered_.segments[segment - recovered_.segments.front().number];
  if (now.ok()) return now.value().header.nonce == then.nonce ? Status() : gone;
  const Result<std::vector<uint64_t>> listed = ListSegments();
  if (!listed.ok()) return listed.status();
  return std::binary_search(listed.value().begin(), listed.value().end(), segment) ? now.status() : gone;
}

Status JournalView::Read(const ReadPlan& plan, uint8_t* to) const {
  for (size_t at = 0; at < plan.pieces.size();) {
    const ReadSpan span = SpanFrom(plan, at, options_.alignment);
    const auto pieces = std::span(plan.pieces).subspan(at, span.end - at);
    Status status = ReadPieces(pieces, span, to);
    // Retry once after an error, because the fault may be transient (S14).
    if (!status.ok()) status = ReadPieces(pieces, span, to);
    if (Status kept = CheckKept(pieces[0].segment); !kept.ok()) return kept;
    if (!status.ok()) return status;
    for (; at < span.end; ++at) to += plan.pieces[at].bytes;
  }
  return Status();
}

Status JournalView::ReadPieces(std::span<const ReadPlan::Piece> pieces, const ReadSpan& span, uint8_t* to) const {
  Result<std::unique_ptr<File>> file = files_.Open(PathOf(pieces[0].segment), OpenMode::kRead, options_.direct);
  if (!file.ok()) return file.status();
  AlignedBuffer buffer(span.bytes, kMaxAlignment);
  if (Status status = ReadFully(*file.value(), buffer.data(), span.bytes, span.offset); !status.ok()) return status;
  for (const ReadPlan::Piece& piece : pieces) {
    std::memcpy(to, buffer.data() + (piece.offset - span.offset), piece.bytes);
    if (Status status = CheckStored({to, piece.bytes}, piece, file.value()->path()); !status.ok()) return status;
    LimitCount(to, piece.count);
    to += piece.bytes;
  }
  return Status();
}

}  // namespace scriptorium
