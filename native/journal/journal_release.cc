// Deletes old segments that no sublog needs, in two steps:
// 1. The journal appends a release record, which names the oldest segment to keep.
// 2. Once the release record and all records before it are durable, the older segments are deleted.
//
// Recovery starts in the oldest segment that is kept. So that segment must begin with base records, which repeat the
// state of all sublogs.
#include "base/assert.h"
#include "journal/journal.h"

namespace scriptorium {

// Appends a release record if old segments have become unneeded. The caller must hold the mutex.
//
// The oldest segment to keep is the oldest one with a live batch, which is a batch that a sublog still needs. If that
// segment has no base records, the oldest segment to keep is the nearest earlier one that has them.
void Journal::ReleaseDead() {
  if (segments_with_base_.empty()) return;
  const auto& live = index_.use().live_bytes();
  const uint64_t lowest = live.empty() ? *segments_with_base_.rbegin() : live.begin()->first;
  const auto after = segments_with_base_.upper_bound(lowest);
  if (after == segments_with_base_.begin()) return;
  const uint64_t needed = *std::prev(after);
  if (needed <= released_ || !segments_->AnyBelow(needed)) return;
  SCRIPTORIUM_ASSERT(live.empty() || needed <= live.begin()->first, "a segment with a live batch is never released");
  std::array<uint8_t, kReleaseBytes> payload{};
  Store<uint64_t>(payload.data(), needed);
  // If appending to the journal fails now, the next call of this function tries again.
  Result<GroupCommit::Appended> appended = commit_->Append(RecordType::kRelease, 0, payload);
  if (!appended.ok()) return;
  SCRIPTORIUM_ASSERT(needed <= appended.value().payload.segment, "a release record never releases its own segment");
  released_ = needed;
  segments_with_base_.erase(segments_with_base_.begin(), segments_with_base_.find(needed));
  segments_with_base_.insert(appended.value().payload.segment);
}

bool Journal::Drive(bool wait, bool is_idle) {
  bool moved = commit_->Drive(wait, is_idle);
  if (driven_by_ != DrivenBy::kNobody) return moved;
  // There is no background thread, so do its work here.
  while (segments_->RunOnce() || DoBackgroundStep()) moved = true;
  return moved;
}

}  // namespace scriptorium
