// A queue of bytes in contiguous memory, so that a system call can fill or drain it in place. Whenever the queue
// becomes empty, it starts again at the beginning of its memory. A queue that is drained promptly therefore reuses the
// same few pages. Not thread-safe.
#ifndef SCRIPTORIUM_BYTE_QUEUE_H_
#define SCRIPTORIUM_BYTE_QUEUE_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <span>

#include "base/assert.h"

namespace scriptorium {

class ByteQueue {
 public:
  // Nothing is allocated before the first use, and the kernel provides a page only when it is touched.
  explicit ByteQueue(size_t first_capacity = 1 << 20) : first_capacity_(first_capacity) {}

  bool empty() const { return begin_ == end_; }
  size_t size() const { return end_ - begin_; }
  // Returns the queued bytes. The span is valid until the queue is changed.
  std::span<uint8_t> bytes() const { return {memory_.get() + begin_, size()}; }

  // Returns free memory of at least `min_bytes` at the end of the queue. After writing to it, call Filled().
  std::span<uint8_t> FreeSpace(size_t min_bytes) {
    if (capacity_ - end_ < min_bytes) MakeSpace(min_bytes);
    return {memory_.get() + end_, capacity_ - end_};
  }
  // Adds the first `count` bytes of FreeSpace() to the queue.
  void Filled(size_t count) {
    SCRIPTORIUM_ASSERT(count <= capacity_ - end_, "a queue is filled only within its free space");
    end_ += count;
  }

  void Append(std::span<const uint8_t> added) {
    std::copy(added.begin(), added.end(), FreeSpace(added.size()).data());
    Filled(added.size());
  }

  // Removes `count` bytes from the front of the queue.
  void Drop(size_t count) {
    SCRIPTORIUM_ASSERT(count <= size(), "only queued bytes are dropped");
    begin_ += count;
    if (!empty()) return;
    // A burst may have enlarged the memory. Free it if less than 1/64 of it was used since the queue was last empty.
    if (capacity_ > first_capacity_ && end_ < capacity_ / 64) {
      memory_.reset();
      capacity_ = 0;
    }
    begin_ = end_ = 0;
  }

 private:
  void MakeSpace(size_t min_bytes) {
    const std::span<uint8_t> held = bytes();
    // Grow if the queue is nearly full. Moving its bytes to the front would free too little to be worth the copy.
    if (held.size() + min_bytes > capacity_ / 4 * 3) {
      capacity_ = std::max({first_capacity_, 2 * capacity_, held.size() + min_bytes});
      std::unique_ptr<uint8_t[]> larger(new uint8_t[capacity_]);
      std::copy(held.begin(), held.end(), larger.get());
      memory_ = std::move(larger);
    } else {
      std::copy(held.begin(), held.end(), memory_.get());
    }
    begin_ = 0;
    end_ = held.size();
  }

  const size_t first_capacity_;
  std::unique_ptr<uint8_t[]> memory_;
  size_t capacity_ = 0;
  size_t begin_ = 0;
  size_t end_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BYTE_QUEUE_H_
