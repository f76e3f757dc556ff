// Implements ZeroFiller (zero_filler.h). A "piece" is one write of zeros.
#include "write/zero_filler.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace scriptorium {
namespace {

// The size of the next piece is updated after this many blocks. Larger, rarer pieces raised the tail latency of blocks.
constexpr uint32_t kBlocksPerPiece = 10;
// Bytes of zeros to write for each 100 bytes of small blocks. The next segment is made when a quarter of the current
// one is used, and must be filled during the other three quarters. So this must be more than 133.
constexpr uint32_t kZerosPercent = 160;
// Minimum size of a piece in the segment that is being written. Such a piece makes the next block's write flush the
// file's metadata, so these pieces must be rare.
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

// Returns where to look for the next hole. Callers of Next() and IsDue() must hold the mutex.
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
  // After an error, leave the rest of the segment as it is: blocks can be written without zeros.
  const Position reached = Fill(from, bytes).value_or(Position{from.segment + 1, 0});
  lock.lock();
  filled_ = reached;
  return true;
}

// Writes a piece into the first hole at or after `from`. Returns where to continue, or nothing if the segment has no
// more holes or an error occurred.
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
  // Zeros need not be durable. But if they stayed in the page cache, the sync of a block would have to write them all.
  if (status.ok() && !volume.direct) status = file.value()->DataSync();
  if (!status.ok()) return std::nullopt;
  return Position{from.segment, static_cast<uint32_t>(end)};
}

// Announces a piece at `at`, so that no block is written there meanwhile. Returns false if blocks have reached `at`.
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
