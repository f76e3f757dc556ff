// The queue through which the journal writes its blocks. The caller submits writes, and later collects one completion
// for each. A write is durable when its completion reports OK, and not before. Completions may arrive in any order.
//
// The file and the memory of a write must stay valid until its completion. A queue is not thread-safe.
#ifndef SCRIPTORIUM_WRITE_QUEUE_H_
#define SCRIPTORIUM_WRITE_QUEUE_H_

#include <cstdint>
#include <vector>

#include "base/status.h"

namespace scriptorium {

class File;

// How a block is made durable. The fastest mode depends on disk and kernel; modes listed first are preferred.
enum class WriteMode : uint8_t {
  kRing,      // io_uring with RWF_DSYNC: writes need no separate sync, and several can be in flight
  kDataSync,  // pwritev2 with RWF_DSYNC: one blocking call makes a write durable
  kSync,      // pwrite, then fdatasync: works everywhere
};

constexpr const char* WriteModeName(WriteMode mode) {
  switch (mode) {
    case WriteMode::kRing:
      return "io_uring";
    case WriteMode::kDataSync:
      return "dsync";
    case WriteMode::kSync:
      return "fdatasync";
  }
  return "fdatasync";
}

// The value of RWF_DSYNC. The C library's header may be too old to define it.
inline constexpr int kDsyncFlag = 0x2;

// The result of one write.
struct Completion {
  uint64_t tag;  // The number that the caller passed to Submit().
  Status status;
};

class WriteQueue {
 public:
  virtual ~WriteQueue() = default;
  // Starts a write. `tag` identifies the write in its completion, which also reports any error. `offset` and `bytes`
  // must be multiples of `alignment`. The caller must not have more writes in flight than the queue depth that was
  // given when the queue was opened.
  virtual void Submit(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment,
                      uint64_t tag) = 0;
  // Like Submit(), but may then sleep for up to `micros` microseconds, until any write completes. Submitting and
  // waiting together saves a system call.
  virtual void SubmitAndWait(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment,
                             uint64_t tag, uint32_t /* micros */) {
    Submit(file, from, bytes, offset, alignment, tag);
  }
  // Appends the results of all finished writes to `completions`. If `wait` is set and writes are in flight, blocks
  // until there is at least one result.
  virtual void Reap(bool wait, std::vector<Completion>* completions) = 0;
  // Returns a descriptor for poll(2) that is readable while Reap() has results. Returns -1 if Submit() itself blocks.
  virtual int event_descriptor() const { return -1; }
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WRITE_QUEUE_H_
