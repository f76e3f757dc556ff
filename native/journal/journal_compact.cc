// Implements journal compaction, which frees disk space in the background. Segment files are deleted oldest first, so
// one old batch that is still needed (a live batch) keeps all later segments on disk. Compaction moves live batches,
// even damaged ones, to the end of the journal. A move has two stages:
// 1. Append a copy of the batch.
// 2. Once the copy is durable, "settle" the move: point the journal's in-memory index of batches to the copy.
//
// Compaction starts only if it will free more space than its copies take, so it cannot go on forever.
//
// On a full disk, compaction empties one segment at a time, and only if it has room for all of that segment's live
// batches. The space reserve (journal_reserve.cc) guarantees that room. A journal with a reserve then also copies
// segments that are wholly live, to reach the dead batches behind them.
#include <algorithm>
#include <thread>

#include "base/assert.h"
#include "journal/journal.h"

namespace scriptorium {
namespace {

// Maximum number of bytes that compaction copies in one step. Small steps delay appends only briefly.
constexpr size_t kMaxMovedBytes = 1 << 20;
// Compaction runs only if it frees at least this many bytes of disk space for each byte that it copies.
constexpr int64_t kWorthWhile = 4;
// A scribe keeps a released segment for as long as its out-of-line values are needed, so copying a bulk batch often
// frees nothing. Shards that drop their logs in turns would have an eighth of all values written twice. So in a shared
// journal, a byte of a bulk batch counts as this many copied bytes, unless the disk is full.
constexpr int64_t kBulkCost = 4;
// On a full disk, compaction copies up to this many bytes for each dead byte that it wins back.
constexpr uint64_t kMaxCopiedPerDeadByte = 64;
// Maximum length of the list of batches that compaction will move. The limit keeps the list at a few megabytes.
constexpr size_t kMaxLiveBatches = 1 << 16;
// Compaction releases the journal's mutex regularly, so that appends can run. Each time it holds the mutex, it scans at
// most kMaxScanned batches, or settles at most kMaxSettled moves.
constexpr size_t kMaxScanned = 1 << 15;
constexpr size_t kMaxSettled = 1 << 10;
// How long compaction sleeps between two parts of a scan, so that waiting threads get the mutex.
constexpr std::chrono::microseconds kScanPause{100};

bool IsStoredBefore(const ReadPlan::Piece& a, const ReadPlan::Piece& b) {
  return Position{a.segment, a.offset} < Position{b.segment, b.offset};
}

}  // namespace

// Runs one step of compaction; returns false if there was nothing to do. Only the journal's background work calls this.
bool Journal::Compact() {
  {
    std::lock_guard lock(mutex_);
    SizeReserve();
    if (SettleMoves()) return true;
    if (!moves_.empty()) return false;
    if ((keeps_reserve_ || is_shared_) && space().code() == Code::kNoSpace) {
      reclaim_below_ = commit_->durable_end().segment + 1;
      // A crash may have come between the last move and its release record, and no append will make up for that now.
      ReleaseDead();
    }
  }
  // On a full disk, discard the list of batches to move, which may span many segments. FindLiveBatches() then lists
  // only the batches of the oldest segment. Freeing that one segment is enough for the journal to write again.
  const bool spans_segments = !live_batches_.empty() && live_batches_.front().segment != live_batches_.back().segment;
  if (spans_segments && !space().ok()) live_batches_.clear();
  if (live_batches_.empty()) FindLiveBatches();
  if (live_batches_.empty()) return false;
  bool damaged = false;
  const ReadPlan plan = PlanMoves(&damaged);
  SCRIPTORIUM_ASSERT(!damaged || plan.pieces.size() == 1, "a damaged batch is moved by itself");
  std::vector<uint8_t> bytes(plan.bytes);
  const Status read = damaged ? ReadDamaged(plan.pieces[0], bytes.data()) : ReadLocations(plan, bytes.data());
  // A read that fails with kCorrupt has marked the damaged batch in the index. Return true in that case, so that the
  // next step moves the batch as a damaged one.
  if (!read.ok()) return read.code() == Code::kCorrupt;
  size_t offset = 0;
  for (const ReadPlan::Piece& piece : plan.pieces) {
    if (!Move(piece, std::span(bytes).subspan(offset, piece.bytes), damaged)) return offset > 0;
    offset += piece.bytes;
    SCRIPTORIUM_ASSERT(!live_batches_.empty() && live_batches_.back().segment == piece.segment &&
                           live_batches_.back().offset == piece.offset,
                       "live batches are moved in the order of their list");
    live_batches_.pop_back();
  }
  return true;
}

void Journal::Reclaim() {
  const std::lock_guard lock(mutex_);
  reclaim_below_ = commit_->durable_end().segment + 1;
  segments_->GiveBackBelow(reclaim_below_);
}

// Makes the index point to the durable new copies of moved batches. Returns false if no new copy is durable yet.
bool Journal::SettleMoves() {
  size_t settled = 0;
  const Position durable = commit_->durable_end();
  for (; !moves_.empty() && moves_.front().to < durable && settled < kMaxSettled; moves_.pop_front()) {
    const MovedBatch& move = moves_.front();
    if (IsStoredAt(move.batch.sublog, move.batch.first_index, move.from)) {
      Sublog& log = *index_.Make(move.batch.sublog).value();
      log.ApplyMove(move.batch, move.to);
      if (move.damaged) log.MarkDamaged(move.batch.first_index, move.to, move.batch.known_content_crc());
    }
    ++settled;
  }
  if (settled > 0) ReleaseDead();
  return settled > 0;
}

// Chooses how far to compact. Returns the number of the last segment to empty, or 0 if compaction is not worthwhile.
// The caller must hold the mutex.
uint32_t Journal::FindWorthwhile() const {
  const auto& live = index_.use().live_bytes();
  const uint32_t newest = commit_->durable_end().segment;
  if (segments_with_base_.empty() || live.empty() || live.begin()->first >= newest) return 0;
  const auto [oldest, bytes] = *live.begin();
  // While appends have room, less than a segment is not worth much copying. A log that is trimmed regularly always has
  // some dead bytes in its oldest segment, and will soon drop the rest of that segment anyway.
  if (space().ok()) return IsWorthReclaiming(segment_bytes_) ? oldest : FindBestGain();
  const uint64_t room = commit_->SpaceForMoves();
  if (2 * bytes <= room) return oldest;
  const bool fits = bytes <= room || segments_->HasSpaceFor(uint64_t{newest} + 1);
  return fits && (IsWorthReclaiming(segment_bytes_ / 16) || FindBestGain() != 0) ? oldest : 0;
}

// True if emptying the segments up to some segment below `reclaim_below_` wins back at least `min_bytes` of dead bytes,
// without too much copying. Copies have no dead bytes, so the answer becomes false after one pass over the journal.
bool Journal::IsWorthReclaiming(uint64_t min_bytes) const {
  const SegmentUse& use = index_.use();
  auto live = use.live_bytes().begin();
  // The sublogs of a shared journal answer a full disk with snapshots, and will soon drop most of their live batches.
  const uint64_t copied_per_dead_byte = is_shared_ ? 1 : kMaxCopiedPerDeadByte;
  uint64_t copied = 0;
  uint64_t won = 0;
  for (auto dead = use.dead_bytes().lower_bound(live->first);
       dead != use.dead_bytes().end() && dead->first < reclaim_below_; ++dead) {
    for (; live != use.live_bytes().end() && live->first <= dead->first; ++live) copied += live->second;
    won += dead->second;
    if (won >= std::max(min_bytes, copied / copied_per_dead_byte)) return true;
  }
  return false;
}

// Returns the last segment to empty for the highest gain, `bytes freed - factor * bytes copied`, or 0 if there is no
// gain. The factor is kWorthWhile, or 1 for the segments below `reclaim_below_`.
uint32_t Journal::FindBestGain() const {
  const auto& live = index_.use().live_bytes();
  const uint32_t newest = commit_->durable_end().segment;
  const uint32_t oldest = live.begin()->first;
  const auto base_bytes = static_cast<int64_t>(commit_->base_bytes());
  uint32_t counted = oldest;
  int64_t freed = 0;
  int64_t best = 0;
  uint32_t last = 0;
  int64_t wanted = 0;
  int64_t surcharge = 0;
  for (auto at = live.begin(); at != live.end() && at->first < newest;) {
    const uint32_t segment = at->first;
    wanted += static_cast<int64_t>(at->second);
    if (is_shared_) surcharge += (kBulkCost - 1) * static_cast<int64_t>(index_.use().BulkBytesIn(segment));
    // If compaction stops after `segment`, then `next` is the oldest segment that must stay on disk.
    // `freed` is a low estimate, because it leaves out the last segment before `next`.
    const uint32_t next = ++at == live.end() ? newest : std::min(at->first, newest);
    for (; counted + 1 < next; ++counted) freed += static_cast<int64_t>(segments_->SizeOf(counted)) - base_bytes;
    const int64_t gain = freed - (segment < reclaim_below_ ? wanted : kWorthWhile * (wanted + surcharge));
    if (gain > best) {
      best = gain;
      last = segment;
    }
  }
  return last;
}

// Fills `live_batches_` with the batches to move, sorted so that the oldest batch is last.
void Journal::FindLiveBatches() {
  uint32_t last;
  {
    std::lock_guard lock(mutex_);
    last = FindWorthwhile();
  }
  if (last == 0) return;
  SCRIPTORIUM_ASSERT(last < commit_->durable_end().segment, "compaction empties only segments that are fully durable");
  uint64_t sublog = 0;
  uint64_t index = 0;
  while (ScanForLiveBatches(last, &sublog, &index)) std::this_thread::sleep_for(kScanPause);
  std::sort(live_batches_.begin(), live_batches_.end(),
            [](const auto& a, const auto& b) { return IsStoredBefore(b, a); });
  if (live_batches_.size() > kMaxLiveBatches)
    live_batches_.erase(live_batches_.begin(), live_batches_.end() - kMaxLiveBatches);
}

// Adds the batches that are stored in segments up to `last` to `live_batches_`. The scan starts at the log entry
// `*index` of the sublog `*sublog`. Returns true if the scan stopped early to release the mutex. The caller must then
// call this function again, with `*sublog` and `*index` as this call has left them.
bool Journal::ScanForLiveBatches(uint32_t last, uint64_t* sublog, uint64_t* index) {
  std::lock_guard lock(mutex_);
  size_t scanned = 0;
  for (auto log = index_.sublogs().lower_bound(*sublog); log != index_.sublogs().end(); ++log, *index = 0) {
    const std::deque<BatchEntry>& batches = log->second.batches();
    const auto from = std::partition_point(batches.begin(), batches.end(),
                                           [&](const BatchEntry& entry) { return entry.first_index < *index; });
    for (auto at = from; at != batches.end(); ++at) {
      if (++scanned > kMaxScanned) {
        *sublog = log->first;
        *index = at->first_index;
        return true;
      }
      if (at->hole() || at->segment > last) continue;
      live_batches_.push_back({log->first, at->first_index, at->segment, at->offset, at->bytes});
      if (live_batches_.size() < 2 * kMaxLiveBatches) continue;
      std::nth_element(live_batches_.begin(), live_batches_.begin() + kMaxLiveBatches, live_batches_.end(),
                       IsStoredBefore);
      live_batches_.resize(kMaxLiveBatches);
    }
    ++scanned;
  }
  return false;
}

// Plans the read of the next batches to move. A damaged batch gets a plan of its own, and `*damaged` is set to true.
ReadPlan Journal::PlanMoves(bool* damaged) {
  std::lock_guard lock(mutex_);
  const auto is_unmoved = [&](const ReadPlan::Piece& piece) {
    return IsStoredAt(piece.sublog, piece.first_index, {piece.segment, piece.offset});
  };
  while (!live_batches_.empty() && !is_unmoved(live_batches_.back())) live_batches_.pop_back();
  ReadPlan plan;
  for (auto next = live_batches_.rbegin(); next != live_batches_.rend() && is_unmoved(*next) && !*damaged; ++next) {
    const Sublog& log = index_.Find(next->sublog);
    const bool unreadable = log.Unreadable(log.Find(std::max(next->first_index, log.log_start().index + 1)));
    if (!plan.pieces.empty() && (unreadable || plan.bytes + next->bytes > kMaxMovedBytes)) break;
    plan.pieces.push_back(*next);
    plan.bytes += next->bytes;
    *damaged = unreadable;
  }
  return plan;
}

// Copies a batch to the end of the journal, unless it has been truncated or moved since it was read. Returns false on
// an error.
bool Journal::Move(const ReadPlan::Piece& piece, std::span<uint8_t> bytes, bool damaged) {
  std::lock_guard lock(mutex_);
  const Position from{piece.segment, piece.offset};
  if (!IsStoredAt(piece.sublog, piece.first_index, from)) return true;
  // A truncation may have removed this batch's last entries from the log, although the batch still holds their bytes.
  // The journal record of that truncation will be deleted with the old segments, and recovery would then find the
  // entries again in the new copy. So lower the count in the copy's header to the number of entries that remain.
  LimitCount(bytes.data(), index_.Find(piece.sublog).Recall(piece.sublog, piece.first_index).count);
  Result<BatchHeader> batch = ParseBatchHeader(bytes);
  if (!batch.ok() || !index_.Find(piece.sublog).CheckMove(batch.value()).ok()) return false;
  Result<GroupCommit::Appended> appended = commit_->Append(RecordType::kMovedBatch, piece.sublog, bytes);
  if (!appended.ok()) return false;
  SCRIPTORIUM_ASSERT(appended.value().payload.segment > from.segment, "compaction moves a batch to a newer segment");
  SCRIPTORIUM_ASSERT(moves_.empty() || moves_.back().to < appended.value().payload,
                     "moves become durable in the order of their list");
  segments_with_base_.insert(appended.value().payload.segment);
  moves_.push_back({batch.value(), from, appended.value().payload, damaged});
  return true;
}

// True if the index still says that the batch with this first index is stored at `place`.
bool Journal::IsStoredAt(uint64_t sublog, uint64_t first_index, Position place) const {
  const Sublog& log = index_.Find(sublog);
  const uint64_t inside = std::max(first_index, log.log_start().index + 1);
  if (inside > log.tail().index) return false;
  const BatchEntry& entry = log.batches()[log.Find(inside)];
  return entry.first_index == first_index && Position{entry.segment, entry.offset} == place;
}

}  // namespace scriptorium
