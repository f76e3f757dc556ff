// A queue of disk writes. A write is durable when its completion reports OK, and not before. Completions arrive in any
// order. The file and the memory of a write must stay valid until its completion.
#ifndef SCRIPTORIUM_WRITE_QUEUE_H_
#define SCRIPTORIUM_WRITE_QUEUE_H_

#include <cstdint>
#include <vector>

#include "base/status.h"

namespace scriptorium {

class File;

// How a block is made durable. The fastest mode depends on disk and kernel; modes listed first are preferred.
enum class WriteMode : uint8_t {
  kRing,      // io_uring with RWF_DSYNC: each write is durable by itself, and several can be in flight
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

struct Completion {
  uint64_t tag;
  Status status;
};

class WriteQueue {
 public:
  virtual ~WriteQueue() = default;
  // At most `depth` writes may be in flight. `alignment` is the required alignment of file offsets and lengths.
  virtual void Submit(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment,
                      uint64_t tag) = 0;
  // Submits the write, and sleeps in the same system call until a write completes, or for `micros` at most.
  virtual void SubmitAndWait(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment,
                             uint64_t tag, uint32_t /* micros */) {
    Submit(file, from, bytes, offset, alignment, tag);
  }
  // Adds the results of all finished writes to `completions`. With `wait`, first waits for a write in flight, if any.
  virtual void Reap(bool wait, std::vector<Completion>* completions) = 0;
  // Returns a descriptor that is readable while completions wait for Reap(); -1 if the queue blocks in Submit().
  virtual int event_descriptor() const { return -1; }
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WRITE_QUEUE_H_
