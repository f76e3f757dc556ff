// Implements ZeroFiller, which writes zeros ahead of the journal's blocks to make their syncs cheaper (zero_filler.h).
//
// A "hole" is a part of a segment file that has never been written. A "piece" is one write of zeros into a hole.
//
// Zeros pay off only while the journal's blocks are small. So each small block adds to a budget of zeros to write, and
// a background thread spends that budget on the next piece.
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
// Minimum size of a piece in the segment that blocks are being written to. A piece there changes the file's metadata,
// so the next block's write needs an extra flush. The minimum size keeps these flushes rare.
constexpr uint32_t kMinNearPieceBytes = 256 << 10;
// Maximum size of a piece. If the background thread is late, it must not catch up in one burst that delays blocks.
constexpr uint32_t kMaxPieceBytes = 768 << 10;

}  // namespace

bool ZeroFiller::Reserve(Position end) {
  const std::lock_guard lock(mutex_);
  SCRIPTORIUM_ASSERT(end >= reserved_, "the range that is protected from zeros never shrinks");
  reserved_ = end;
  refused_ = piece_ && *piece_ < end;
  return !refused_;
}

void ZeroFiller::AwaitPiece() {
  std::unique_lock lock(mutex_);
  piece_ended_.wait(lock, [&] { return !refused_; });
}

void ZeroFiller::Count(uint32_t block_bytes) {
  const std::lock_guard lock(mutex_);
  bytes_ += block_bytes;
  if (++blocks_ < kBlocksPerPiece) return;
  const bool earns = bytes_ < kBlocksPerPiece * kLargeBlockBytes && segments_.Exists(Next().segment);
  earned_ = earns ? std::min(earned_ + bytes_ * kZerosPercent / 100, kMaxPieceBytes) : 0;
  blocks_ = bytes_ = 0;
  if (IsDue()) segments_.Wake();
}

// Returns the position at which to look for the next hole. Callers of Next() and IsDue() must hold the mutex.
Position ZeroFiller::Next() const {
  return std::max(filled_, Position{reserved_.segment, reserved_.offset + kGapBytes});
}

bool ZeroFiller::IsDue() const { return earned_ > (Next().segment == reserved_.segment ? kMinNearPieceBytes : 0); }

bool ZeroFiller::Step() {
  std::unique_lock lock(mutex_);
  if (!IsDue()) return false;
  const Position from = Next();
  const uint32_t bytes = std::exchange(earned_, 0);
  if (!segments_.Exists(from.segment)) return false;
  lock.unlock();
  // If the segment has no more holes, go on to the next segment. Do the same after an error: zeros are optional.
  const Position reached = Fill(from, bytes).value_or(Position{from.segment + 1, 0});
  lock.lock();
  filled_ = reached;
  return true;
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
  if (!zeros_) zeros_.emplace(kMaxPieceBytes, kMaxAlignment);
  SCRIPTORIUM_ASSERT(end - begin <= zeros_->size(), "a piece is no larger than the buffer of zeros");
  if (!BeginPiece({from.segment, static_cast<uint32_t>(begin)})) return from;
  Status status = WriteFully(*file.value(), zeros_->data(), end - begin, begin, volume.alignment);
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
