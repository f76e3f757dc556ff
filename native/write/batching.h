// Policies that tell group commit (group_commit.h) when to write a block. A policy can delay a block that is not full,
// so that the block collects more records.
#ifndef SCRIPTORIUM_BATCHING_H_
#define SCRIPTORIUM_BATCHING_H_

#include <chrono>
#include <cstddef>
#include <cstdint>

namespace scriptorium {

class BatchingPolicy {
 public:
  using Micros = std::chrono::microseconds;
  virtual ~BatchingPolicy() = default;
  // Returns how much longer a journal block should wait for more records; zero or less means "write it now". The block
  // has `waiting_bytes` bytes and has already waited for `age`. Must return quickly, because the caller holds a lock.
  virtual Micros Delay(size_t waiting_bytes, Micros age) const = 0;
};

// Never delays a write. Records that arrive while the disk is busy are still written together, in the next block.
class ImmediateBatching final : public BatchingPolicy {
 public:
  Micros Delay(size_t, Micros) const override { return Micros(0); }
};

// Delays each write until `enough_bytes` bytes are waiting or `linger` has passed. Useful if each write costs money.
class LingerBatching final : public BatchingPolicy {
 public:
  LingerBatching(Micros linger, size_t enough_bytes) : linger_(linger), enough_bytes_(enough_bytes) {}
  Micros Delay(size_t waiting_bytes, Micros age) const override {
    return waiting_bytes >= enough_bytes_ ? Micros(0) : linger_ - age;
  }

 private:
  Micros linger_;
  size_t enough_bytes_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BATCHING_H_
