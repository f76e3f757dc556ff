// Implements ZeroFiller, which writes zeros ahead of the journal's blocks to make their syncs cheaper (zero_filler.h).
//
// A "hole" is a part of a segment file that has never been written. A "piece" is one write of zeros into a hole.
//
// Zeros pay off only while the journal's blocks are small. So each small block adds to a budget of zeros to write, and
// a background thread spends that budget on the next piece. An idle journal needs no budget, unless most of its latest
// bytes came in large blocks.
#include "write/zero_filler.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace scriptorium {
namespace {

// The budget is updated once per this many blocks, so pieces are at least this many blocks apart. In measurements,
// larger and rarer pieces raised the tail latency of block writes.
constexpr uint32_t kBlocksPerPiece = 10;
// The budget of zeros grows by this percentage of the bytes in small blocks. The aim is to fill the next segment with
// zeros before blocks reach it. The next segment is created when only 3/4 of the current segment is left for blocks.
// So zeros must be written at least 4/3 as fast as blocks.
constexpr uint32_t kZerosPercent = 160;
// In a young journal, the next segment is twice as large as the current one. At the usual rate the zeros would fall
// behind, and be written into the segment that has the blocks, where each piece costs a block an extra flush.
constexpr uint32_t kZerosPercentWhileGrowing = 2 * kZerosPercent;
// Minimum size of a piece in the segment that blocks are being written to. A piece there changes the file's metadata,
// so the next block's write needs an extra flush. The minimum size keeps these flushes rare.
constexpr uint32_t kMinNearPieceBytes = 256 << 10;
// Maximum size of a piece. If the background thread is late, it must not catch up in one burst that delays blocks.
constexpr uint32_t kMaxPieceBytes = 768 << 10;
// Size of a piece while the journal is idle. The first block after the rest may have to wait for one such write.
constexpr uint32_t kIdlePieceBytes = 512 << 10;
// The writer counts as one of large blocks while these lead the small blocks by more than this many bytes. The lead is
// capped at twice as much. So neither one large block, nor the few small blocks after a burst, change the verdict.
constexpr int64_t kLargeLeadBytes = 2 << 20;

}  // namespace

bool ZeroFiller::Reserve(Position end) {
  const std::lock_guard lock(mutex_);
  SCRIPTORIUM_ASSERT(end >= reserved_, "the range that is protected from zeros never shrinks");
  reserved_ = end;
  busy_at_ = Space::Clock::now();
  refused_ = piece_ && *piece_ < end;
  return !refused_;
}

void ZeroFiller::AwaitPiece() {
  std::unique_lock lock(mutex_);
  piece_ended_.wait(lock, [&] { return !refused_; });
}

void ZeroFiller::Count(uint32_t block_bytes) {
  const std::lock_guard lock(mutex_);
  const bool wrote_large_blocks = WritesLargeBlocks();
  const int64_t gain = block_bytes < kLargeBlockBytes ? -int64_t{block_bytes} : int64_t{block_bytes};
  large_lead_ = std::clamp<int64_t>(large_lead_ + gain, 0, 2 * kLargeLeadBytes);
  if (wrote_large_blocks && !WritesLargeBlocks()) segments_.Wake();
  bytes_ += block_bytes;
  if (++blocks_ < kBlocksPerPiece) return;
  const bool earns = bytes_ < kBlocksPerPiece * kLargeBlockBytes && segments_.Exists(Next().segment);
  const bool is_growing = segments_.SizeOf(reserved_.segment + 1) > segments_.SizeOf(reserved_.segment);
  const uint32_t percent = is_growing ? kZerosPercentWhileGrowing : kZerosPercent;
  earned_ = earns ? std::min(earned_ + bytes_ * percent / 100, kMaxPieceBytes) : 0;
  blocks_ = bytes_ = 0;
  if (IsDue()) segments_.Wake();
}

// Returns the position at which to look for the next hole. Callers of the next three methods hold the mutex.
Position ZeroFiller::Next() const {
  return std::max(filled_, Position{reserved_.segment, reserved_.offset + kGapBytes});
}

bool ZeroFiller::IsDue() const { return earned_ > (Next().segment == reserved_.segment ? kMinNearPieceBytes : 0); }

bool ZeroFiller::WritesLargeBlocks() const { return large_lead_ > kLargeLeadBytes; }

bool ZeroFiller::Step() {
  std::unique_lock lock(mutex_);
  if (!IsDue()) return false;
  const uint32_t bytes = std::exchange(earned_, 0);
  if (!segments_.Exists(Next().segment)) return false;
  FillNext(lock, bytes);
  return true;
}

void ZeroFiller::PrepareWhileIdle(uint32_t files) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(wanted_files_, files) != files) segments_.Wake();
}

bool ZeroFiller::StepIfIdle() {
  std::unique_lock lock(mutex_);
  const uint32_t files = wanted_files_;
  if (files == 0 || WritesLargeBlocks()) return false;
  const bool is_in_segment = segments_.Exists(Next().segment);
  if (!is_in_segment && !segments_.LacksPrepared(files)) return false;
  if (segments_.options().own_thread && Space::Clock::now() < busy_at_ + kIdleAfter) {
    segments_.WakeAt(busy_at_ + kIdleAfter);
    return false;
  }
  if (is_in_segment) {
    FillNext(lock, kIdlePieceBytes);
  } else {
    lock.unlock();
    segments_.PrepareFreeSegment(files, [this](File& file) { return FillFreeSegment(file); });
  }
  return true;
}

// Writes a piece into the first hole of a free segment. Returns false if the file has no hole.
Result<bool> ZeroFiller::FillFreeSegment(File& file) {
  const uint32_t alignment = segments_.options().volume.alignment;
  const Hole hole = file.NextHole(0);
  const uint64_t begin = RoundUp(hole.begin, alignment);
  const uint64_t end = std::min(begin + kIdlePieceBytes, RoundDown(hole.end, alignment));
  if (end <= begin) return false;
  // Sync each piece, so that the next block's flush has none of this work left to do.
  Status status = WriteZeros(file, begin, end);
  if (status.ok()) status = file.DataSync();
  if (!status.ok()) return status;
  // A file system that compresses, such as ZFS, turns zeros into a hole again. Filling that hole would never end.
  if (const Hole left = file.NextHole(0); left.begin < left.end && left.begin < end)
    return Status(Code::kBadOption, file.path() + ": the file system does not store zeros");
  return true;
}

Status ZeroFiller::WriteZeros(File& file, uint64_t begin, uint64_t end) {
  if (!zeros_) zeros_.emplace(kMaxPieceBytes, kMaxAlignment);
  SCRIPTORIUM_ASSERT(end - begin <= zeros_->size(), "a piece is no larger than the buffer of zeros");
  return WriteFully(file, zeros_->data(), end - begin, begin, segments_.options().volume.alignment);
}

// Writes a piece of up to `bytes` bytes ahead of the log. The mutex is unlocked meanwhile.
void ZeroFiller::FillNext(std::unique_lock<std::mutex>& lock, uint32_t bytes) {
  const Position from = Next();
  lock.unlock();
  // If the segment has no more holes, go on to the next segment. Do the same after an error: zeros are optional.
  const Position reached = Fill(from, bytes).value_or(Position{from.segment + 1, 0});
  lock.lock();
  filled_ = reached;
}

// Writes a piece into the first hole at or after `from`. Returns the position at which to continue, or std::nullopt if
// the segment has no more holes or an error occurred.
std::optional<Position> ZeroFiller::Fill(Position from, uint32_t bytes) {
  const Volume& volume = segments_.options().volume;
  Result<std::unique_ptr<File>> file = segments_.OpenFile(from.segment);
  if (!file.ok()) return std::nullopt;
  const Hole hole = file.value()->NextHole(from.offset);
  const uint64_t begin = RoundUp(hole.begin, volume.alignment);
  const uint64_t end = std::min(RoundUp(begin + bytes, volume.alignment), RoundDown(hole.end, volume.alignment));
  if (hole.begin == hole.end || hole.end > kMaxSegmentBytes) return std::nullopt;
  if (end <= begin) return Position{from.segment, static_cast<uint32_t>(hole.end)};
  if (!BeginPiece({from.segment, static_cast<uint32_t>(begin)})) return from;
  Status status = WriteZeros(*file.value(), begin, end);
  EndPiece();
  // Zeros need not be durable, but if they stayed in the page cache, the next block's sync would have to flush them.
  if (status.ok() && !volume.direct) status = file.value()->DataSync();
  if (!status.ok()) return std::nullopt;
  return Position{from.segment, static_cast<uint32_t>(end)};
}

// Keeps blocks from being written at or after `at` until EndPiece(). Returns false if blocks have reached `at`.
bool ZeroFiller::BeginPiece(Position at) {
  const std::lock_guard lock(mutex_);
  SCRIPTORIUM_ASSERT(!piece_ && !refused_, "one piece of zeros is written at a time");
  if (at < reserved_) return false;
  piece_ = at;
  return true;
}

void ZeroFiller::EndPiece() {
  {
    const std::lock_guard lock(mutex_);
    SCRIPTORIUM_ASSERT(piece_.has_value(), "only a piece that has begun can end");
    piece_.reset();
    if (!std::exchange(refused_, false)) return;
  }
  piece_ended_.notify_all();
  on_free_();
}

}  // namespace scriptorium
