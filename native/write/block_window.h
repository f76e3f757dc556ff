// BlockWindow is a cache of the newest durable blocks, so that followers near the end of the log need no disk reads. It
// holds at most `max_bytes`, and is thread-safe.
//
// Caching a block has a cost: its buffer cannot be reused immediately, so new blocks are built in memory that is not in
// the processor's cache. To avoid this cost while nobody reads, the window stops taking blocks once `max_bytes` have
// been written without a call of Copy(). The next call of Copy() turns caching on again.
#ifndef SCRIPTORIUM_BLOCK_WINDOW_H_
#define SCRIPTORIUM_BLOCK_WINDOW_H_

#include <atomic>
#include <cstdint>
#include <deque>
#include <mutex>

#include "write/block_stream.h"

namespace scriptorium {

class BlockWindow {
 public:
  explicit BlockWindow(size_t max_bytes) : max_bytes_(max_bytes) {}

  // Adds a durable block, and evicts the oldest blocks if the window is full. Returns a block whose buffer the caller
  // can reuse, or null.
  BlockStream::Block Keep(BlockStream::Block block);
  // Copies `bytes` bytes from the disk position `from` into the buffer `to`. Returns false if they are not in memory.
  bool Copy(Position from, size_t bytes, uint8_t* to) const;

 private:
  struct Kept {
    Position begin;
    uint32_t bytes;
    BlockStream::Block block;
    // A compact copy that replaces `block` if the data fills less than half of the block's buffer. Otherwise null.
    std::unique_ptr<uint8_t[]> copy;
    const uint8_t* data() const { return copy != nullptr ? copy.get() : block->data(); }
    size_t memory() const { return copy != nullptr ? bytes : block->capacity(); }
  };

  const size_t max_bytes_;
  mutable std::atomic<size_t> unread_bytes_{0};  // Size of the blocks that became durable since the last read.
  mutable std::mutex mutex_;
  std::deque<Kept> kept_;  // The recent blocks in memory, sorted by position.
  size_t memory_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOCK_WINDOW_H_
