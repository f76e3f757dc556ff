// Deletes old segments that no log needs. First, a release record names the oldest segment to keep, which begins with
// the state of all sublogs. Older segments are deleted only when this record and all earlier ones are durable.
#include "journal/journal.h"

namespace scriptorium {

// The caller must hold the mutex.
void Journal::ReleaseDead() {
  if (based_.empty()) return;
  const auto& live = index_.use().live_bytes();
  const uint64_t lowest = live.empty() ? *based_.rbegin() : live.begin()->first;
  const auto after = based_.upper_bound(lowest);
  if (after == based_.begin()) return;
  const uint64_t needed = *std::prev(after);
  if (needed <= released_ || !segments_->AnyBelow(needed)) return;
  std::array<uint8_t, kReleaseBytes> payload{};
  Store<uint64_t>(payload.data(), needed);
  // If appending to the journal fails now, the next call of this function tries again.
  Result<GroupCommit::Appended> appended = commit_->Append(RecordType::kRelease, 0, payload);
  if (!appended.ok()) return;
  released_ = needed;
  based_.erase(based_.begin(), based_.find(needed));
  based_.insert(appended.value().payload.segment);
}

bool Journal::Drive(bool wait, bool is_idle) {
  bool moved = commit_->Drive(wait, is_idle);
  if (driven_by_ != DrivenBy::kNobody) return moved;
  while (segments_->RunOnce() || NoteBegun() || commit_->zeros().Step() || Compact()) moved = true;
  return moved;
}

}  // namespace scriptorium
