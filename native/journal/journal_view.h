// A read-only view of a journal as it was at one moment, until Refresh() moves it to a later moment. Another process
// may be writing to the journal. The view takes no lock, changes nothing and holds no file open, so the writer never
// waits for it.
//
// The writer may reuse an old segment file at any time. So after each read, the view checks that the segment is still
// the one that it has recovered (recovery/live_recovery.h).
//
// Any thread may call any method, but VisitIndex() waits for a Refresh() that is under way.
#ifndef SCRIPTORIUM_JOURNAL_VIEW_H_
#define SCRIPTORIUM_JOURNAL_VIEW_H_

#include <shared_mutex>

#include "journal/journal.h"

namespace scriptorium {

class JournalView {
 public:
  // Opens a view. It contains every record that was acknowledged before this call, and only records that are durable.
  static Result<std::shared_ptr<JournalView>> Open(FileSystem& files, const std::string& directory,
                                                   const ExpectedIdentity& expected);

  // Adds the records that were acknowledged before this call, and returns which sublogs they have changed. If the
  // writer has already freed some of those records, the view is recovered anew. What happened in between is then
  // unknown, so every sublog counts as cut from index 0. After an error, the view shows nothing until a later call
  // succeeds.
  Result<LogIndex::Changes> Refresh();

  const Identity& identity() const { return identity_; }
  // See Journal::VisitIndex().
  template <typename Visit>
  auto VisitIndex(Visit visit) const {
    const std::shared_lock lock(mutex_);
    return visit(recovered_.index, is_sound_ ? recovered_.report.end : Position());
  }
  // Reads the batches that `plan` lists into `to`. Returns RANGE_GONE if the writer has deleted or reused one of their
  // segment files. After an error, do not use the content of `to`.
  Status Read(const ReadPlan& plan, uint8_t* to) const;

  // Makes a journal in `directory`, which must be absent or empty, with the same records as the view. Damaged batches
  // are copied as they are. The directory counts as a journal only when the copy is complete and durable, and an error
  // removes its segments again. Returns RANGE_GONE if the writer frees a segment before it is copied.
  //
  // `go_on` is called before each segment with the bytes that are copied and the total. If it returns false, the copy
  // ends with CLOSED.
  Status CopyTo(const std::string& directory, const std::function<bool(uint64_t, uint64_t)>& go_on) const;

 private:
  JournalView(FileSystem& files, std::string directory, Identity identity)
      : files_(files), directory_(std::move(directory)), identity_(std::move(identity)) {}

  Status RecoverAnew();
  Status ReadSegment(const ReadPlan& plan, size_t* at, uint8_t** to) const;
  Status CopySegment(const SegmentHeader& header, const std::string& directory) const;
  Status CheckKept(File* file, const SegmentHeader& header) const;
  std::string PathOf(uint64_t segment) const { return JoinPath(directory_, SegmentName(segment)); }

  FileSystem& files_;
  const std::string directory_;
  const Identity identity_;
  RecoveryOptions options_;
  mutable std::shared_mutex mutex_;  // Guards the fields below.
  Recovered recovered_;
  uint64_t synced_sequence_ = 0;  // The blocks up to this number are known to be durable.
  bool is_sound_ = false;         // False while the last refresh has failed.
  bool can_continue_ = false;     // False if `recovered_` may hold a part of a block.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_JOURNAL_VIEW_H_
