// Speeds up small writes to the journal, by filling the unused part of a segment with zeros in advance.
//
// The file of a new segment is preallocated, but not written. A part that was never written is a "hole", and reads as
// zeros. A durable write into a hole also changes the file's metadata, and so costs a second flush. Writing zeros first
// avoids that flush, but every byte is then written twice, which pays off only if the journal's blocks are small.
//
// Each small block therefore adds to a budget of zeros to write. The segment store's background thread spends the
// budget in "pieces". A piece is one write of zeros into a hole ahead of the end of the log: in the current segment,
// or in the next segment if the current one has no such hole left.
//
// Zeros that are written beside the blocks compete with them for the disk, and large blocks get none. So a new journal
// is slower than one that reuses its segments. If its owner asks for it, the journal therefore also writes pieces while
// it is idle, without a budget: first into the segments that exist, and then into free segments that it creates for
// this. It looks for new blocks before each piece, so an append shares the disk with at most one. After large blocks it
// writes none, or a writer that pauses between bursts of large records would have each byte written twice.
//
// Zeros only replace holes, so they never change what a file reads as, and recovery need not know about them. The only
// danger is that a piece overwrites a block. So the writer calls Reserve() before it writes each block.
#ifndef SCRIPTORIUM_ZERO_FILLER_H_
#define SCRIPTORIUM_ZERO_FILLER_H_

#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>

#include "base/aligned_buffer.h"
#include "format/block.h"
#include "write/segment_store.h"

namespace scriptorium {

class ZeroFiller {
 public:
  // The budget of zeros grows only while the average size of a block is below this.
  static constexpr uint32_t kLargeBlockBytes = 32 << 10;
  // A piece starts at least this far after the end of the log, so that it is normally written before blocks reach it.
  static constexpr uint32_t kGapBytes = 512 << 10;
  // The journal is idle when it has begun no block for this long.
  static constexpr std::chrono::milliseconds kIdleAfter{500};

  // `end` is where the log ends now. `on_free` is called, on any thread, when a refused Reserve() can be retried.
  ZeroFiller(SegmentStore& segments, Position end, std::function<void()> on_free)
      : segments_(segments), on_free_(std::move(on_free)), reserved_(end) {}

  // Reserves the space up to `end` for blocks, so that no new piece starts there. Returns false if a piece is being
  // written there right now. The caller must then not write its block until that piece is finished.
  bool Reserve(Position end);
  // Waits until the piece that made Reserve() return false is written.
  void AwaitPiece();
  // Call this for each durable block. Small blocks add to the budget of zeros.
  void Count(uint32_t block_bytes);
  // Writes one piece, or returns false if no piece is due. Only the journal's background work calls this.
  bool Step();
  // Sets how many segments and free segments StepIfIdle() aims at. With 0, which is the default, it does nothing.
  void PrepareWhileIdle(uint32_t files);
  // Like Step(), for the work of an idle journal. A journal without threads counts as idle at each call.
  bool StepIfIdle();

 private:
  Position Next() const;
  bool IsDue() const;
  bool WritesLargeBlocks() const;
  void FillNext(std::unique_lock<std::mutex>& lock, uint32_t bytes);
  Result<bool> FillFreeSegment(File& file);
  Status WriteZeros(File& file, uint64_t begin, uint64_t end);
  std::optional<Position> Fill(Position from, uint32_t bytes);
  bool BeginPiece(Position at);
  void EndPiece();

  SegmentStore& segments_;
  const std::function<void()> on_free_;
  std::optional<AlignedBuffer> zeros_;

  std::mutex mutex_;
  std::condition_variable piece_ended_;
  Position reserved_;              // Blocks may be written up to this position. Zeros may be written only after it.
  Position filled_{};              // Zero filling has got this far. The next piece starts here or later.
  std::optional<Position> piece_;  // Start of the piece that is being written.
  bool refused_ = false;           // True if Reserve() has returned false because of `piece_`.
  uint32_t earned_ = 0;            // The budget: size of the next piece in bytes.
  uint32_t blocks_ = 0;            // Number of blocks since the budget was last updated.
  uint32_t bytes_ = 0;             // Total size of these blocks.
  int64_t large_lead_ = 0;         // By how many bytes the latest large blocks outweigh the latest small blocks.
  uint32_t wanted_files_ = 0;      // The argument of PrepareWhileIdle().
  Space::Clock::time_point busy_at_ = Space::Clock::now();  // When the last block was begun, or the journal was opened.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_ZERO_FILLER_H_
