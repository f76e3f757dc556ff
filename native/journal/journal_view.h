// A read-only view of a journal as it was at one moment. Another process may be writing to the journal. The view takes
// no lock, changes nothing and holds no file open, so the writer never waits for it. Thread-safe.
//
// The writer may reuse an old segment file at any time. So after each read, the view checks that the segment is still
// the one that it has recovered (recovery/live_recovery.h).
#ifndef SCRIPTORIUM_JOURNAL_VIEW_H_
#define SCRIPTORIUM_JOURNAL_VIEW_H_

#include "journal/journal.h"

namespace scriptorium {

class JournalView {
 public:
  // Opens a view. It contains every record that was acknowledged before this call, and only records that are durable.
  static Result<std::shared_ptr<JournalView>> Open(FileSystem& files, const std::string& directory,
                                                   const ExpectedIdentity& expected);

  const Identity& identity() const { return identity_; }
  const LogIndex& index() const { return recovered_.index; }
  Position end() const { return recovered_.report.end; }
  // Reads the batches that `plan` lists into `to`. Returns RANGE_GONE if the writer has deleted or reused one of their
  // segment files since the view was opened. After an error, do not use the content of `to`.
  Status Read(const ReadPlan& plan, uint8_t* to) const;

 private:
  JournalView(FileSystem& files, std::string directory, Identity identity)
      : files_(files), directory_(std::move(directory)), identity_(std::move(identity)) {}

  Status ReadPieces(std::span<const ReadPlan::Piece> pieces, const ReadSpan& span, uint8_t* to) const;
  std::string PathOf(uint32_t segment) const { return JoinPath(directory_, SegmentName(segment)); }

  FileSystem& files_;
  const std::string directory_;
  const Identity identity_;
  RecoveryOptions options_;
  Recovered recovered_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_JOURNAL_VIEW_H_
