// A queue of bytes in one piece of memory, so that a system call can fill or drain it in place. It starts at the front
// again whenever it is empty, so a queue that keeps up touches the same few pages. Not thread-safe.
#ifndef SCRIPTORIUM_BYTE_QUEUE_H_
#define SCRIPTORIUM_BYTE_QUEUE_H_

#include <algorithm>
#include <cstdint>
#include <memory>
#include <span>

namespace scriptorium {

class ByteQueue {
 public:
  // Nothing is allocated before the first use, and the kernel provides a page only when it is touched.
  explicit ByteQueue(size_t first_capacity = 1 << 20) : first_capacity_(first_capacity) {}

  bool empty() const { return begin_ == end_; }
  size_t size() const { return end_ - begin_; }
  // Valid until the queue is changed.
  std::span<uint8_t> bytes() const { return {memory_.get() + begin_, size()}; }

  // Returns where the next bytes go, at least `min_bytes` of them. Filled() says how many have come.
  std::span<uint8_t> FreeSpace(size_t min_bytes) {
    if (capacity_ - end_ < min_bytes) MakeSpace(min_bytes);
    return {memory_.get() + end_, capacity_ - end_};
  }
  void Filled(size_t count) { end_ += count; }

  void Append(std::span<const uint8_t> more) {
    std::copy(more.begin(), more.end(), FreeSpace(more.size()).data());
    Filled(more.size());
  }

  void Drop(size_t count) {
    begin_ += count;
    if (!empty()) return;
    // Give back what a burst has taken, once the traffic is small again.
    if (capacity_ > first_capacity_ && end_ < capacity_ / 64) {
      memory_.reset();
      capacity_ = 0;
    }
    begin_ = end_ = 0;
  }

 private:
  void MakeSpace(size_t min_bytes) {
    const std::span<uint8_t> held = bytes();
    // Moving a nearly full queue would free too little to pay for the copy.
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
