// Implements JournalView (journal_view.h), which reads a journal while another process may write to it.
#include "journal/journal_view.h"

#include <cstring>

#include "format/batch.h"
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
  if (volume.ok()) view->options_.alignment = volume.value().alignment;
  Result<Recovered> recovered = RecoverLive(files, directory, view->identity_, view->options_);
  if (!recovered.ok()) return recovered.status();
  view->recovered_ = std::move(recovered.value());
  return view;
}

Status JournalView::Read(const ReadPlan& plan, uint8_t* to) const {
  for (size_t at = 0; at < plan.pieces.size();) {
    const ReadSpan span = SpanFrom(plan, at, options_.alignment);
    const auto pieces = std::span(plan.pieces).subspan(at, span.end - at);
    Status status = ReadPieces(pieces, span, to);
    // Retry once after an error, because the fault may be transient (S14).
    if (!status.ok()) status = ReadPieces(pieces, span, to);
    const Status kept = CheckSegmentKept(files_, directory_, identity_, options_, recovered_, pieces[0].segment);
    if (!kept.ok()) return kept;
    if (!status.ok()) return status;
    for (; at < span.end; ++at) {
      if (plan.is_unstamped) SetSublog(to, 0);
      to += plan.pieces[at].bytes;
    }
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
