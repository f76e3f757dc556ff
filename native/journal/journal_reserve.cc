// Keeps a way out of a full disk for a journal that is opened with `keeps_reserve`, as a DurableLog's journal is.
//
// Freeing space needs space. A segment can be deleted only after compaction has copied its live batches, and a log with
// a snapshot can drop entries only after it has written the next snapshot. If appends could take the last free byte,
// the disk would stay full however much the user deleted.
//
// So the journal holds the files of its next segments in advance, and refuses a write that would leave too little room
// in them. This room is the "space reserve". It consists of real files, because other programs may share the disk.
// - Appends must leave room for the next snapshot and for compaction.
// - The pieces of a snapshot must leave room for compaction, so even a snapshot that is too large can be undone.
// - Truncations and compaction may use the whole reserve.
//
// Compaction needs the room of only one segment, because each segment that it empties replaces the room that it took.
//
// A scribe's journal is "shared" once it has several sublogs. It then holds the reserve too, but only the part for
// compaction, because a scribe stores snapshots outside the journal. Without that part, a few batches of a quiet sublog
// in the oldest segment could keep a full disk from ever being freed, however much the other sublogs dropped.
#include <algorithm>

#include "journal/journal.h"

namespace scriptorium {
namespace {

// The next snapshot may be this much larger than expected. The first snapshot of a journal may have this size.
constexpr uint64_t kSnapshotSlackBytes = 16 << 20;
// An upper bound for what a batch takes beyond its own bytes: a record header, padding, and an entry in the footer.
constexpr uint64_t kBytesPerBatch = 96;
// Copies can take slightly more room than their originals, because they are padded differently. The reserve allows for
// a loss of one byte in this many, over all live batches.
constexpr uint64_t kBytesPerLostByte = 128;

}  // namespace

// Call this when a sublog may have been added.
void Journal::NoteSublogs() {
  if (reserves_when_shared_ && !is_shared_ && index_.sublogs().size() > 1) is_shared_ = true;
}

// Returns the room that compaction needs to empty one segment after another, once `more_bytes` have been appended. The
// caller must hold the mutex, as for all functions in this file except those whose names begin with Admit.
uint64_t Journal::RoomForCompaction(uint64_t more_bytes) const {
  const SegmentUse& use = index_.use();
  const uint64_t live = use.total_bytes() + use.total_batches() * kBytesPerBatch + more_bytes;
  // The journal's first segments are too small to be reused, so emptying them does not refill the reserve.
  uint64_t room = segments_->SizeOf(commit_->durable_end().segment) < segment_bytes_ ? more_bytes : 0;
  auto at = use.live_bytes().begin();
  for (; at != use.live_bytes().end() && segments_->SizeOf(at->first) < segment_bytes_; ++at) room += at->second;
  // An old segment is larger than new ones if the journal was reopened with a smaller size.
  room += std::max(segment_bytes_, at == use.live_bytes().end() ? 0 : at->second);
  return std::min(live, room) + live / kBytesPerLostByte;
}

// Returns the room that an append of `bytes` needs, including the reserve that it must leave. A small log keeps a small
// reserve: a snapshot is not expected to be larger than the live batches that it replaces.
uint64_t Journal::RoomForAppend(uint64_t bytes) const {
  const uint64_t expected = largest_snapshot_.bytes + largest_snapshot_.bytes / 4 + kSnapshotSlackBytes;
  const uint64_t snapshot = std::min(index_.use().total_bytes(), expected);
  return bytes + snapshot + RoomForCompaction(bytes + snapshot);
}

// Tells the segment store how many files to hold. It holds a little more than appends need now, so that they seldom
// have to wait for a file.
void Journal::SizeReserve() {
  if (!keeps_reserve_ && !is_shared_) return;
  const uint64_t ahead = std::min(index_.use().total_bytes() / 4, segment_bytes_ / 8);
  const uint64_t room = keeps_reserve_ ? RoomForAppend(std::max(ahead, last_append_bytes_))
                                       : ahead + last_append_bytes_ + RoomForCompaction(last_append_bytes_);
  segments_->KeepReserveThrough(commit_->SegmentAfter(room));
}

// Returns NO_SPACE if a write of `bytes` would take room that it must leave in the reserve.
Status Journal::AdmitBesideReserve(uint64_t bytes, bool is_snapshot) {
  if (!keeps_reserve_) return Status();
  std::unique_lock lock(mutex_);
  if (!is_snapshot) last_append_bytes_ = bytes;
  SizeReserve();
  const uint64_t last = commit_->SegmentAfter(is_snapshot ? bytes + RoomForCompaction(bytes) : RoomForAppend(bytes));
  lock.unlock();
  return segments_->ReserveThrough(last, true);
}

// The same for a shared journal. A scribe must not wait for the disk here, so this refuses a write only once the
// background thread has failed to grow the reserve. SizeReserve() makes that thread try early enough.
Status Journal::AdmitBesideSharedReserve(uint64_t bytes) {
  if (!is_shared_) return Status();
  std::unique_lock lock(mutex_);
  last_append_bytes_ = bytes;
  SizeReserve();
  const uint64_t last = commit_->SegmentAfter(bytes + RoomForCompaction(bytes));
  lock.unlock();
  return segments_->ReserveThrough(last, false);
}

// Updates `largest_snapshot_` after a snapshot in `sublog` was completed or abandoned.
void Journal::NoteSnapshot(uint64_t sublog) {
  if (sublog != largest_snapshot_.sublog && index_.Find(sublog).bytes() <= largest_snapshot_.bytes) return;
  largest_snapshot_ = {};
  for (auto at = index_.sublogs().lower_bound(kFirstSnapshotSublog); at != index_.sublogs().end(); ++at) {
    if (at->second.bytes() > largest_snapshot_.bytes) largest_snapshot_ = {at->first, at->second.bytes()};
  }
}

}  // namespace scriptorium
