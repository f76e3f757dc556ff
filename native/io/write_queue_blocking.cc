// The write queue (write_queue.h) for systems on which io_uring is unavailable or unsuitable. Submit() blocks until the
// write is durable or has failed, and Reap() only hands over the stored results.
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include <cerrno>

#include "base/assert.h"
#include "io/file.h"

namespace scriptorium {
namespace {

// Calls pwritev2 as a raw system call, because musl has a wrapper only since version 1.2.5. The kernel takes the offset
// as a low and a high word. On 64-bit systems, the low word holds all of it.
ssize_t WriteWithFlags(int descriptor, const iovec& part, uint64_t offset, int flags) {
  return syscall(SYS_pwritev2, descriptor, &part, 1, offset, uint64_t{0}, flags);
}

class Blocking final : public WriteQueue {
 public:
  explicit Blocking(WriteMode mode) : mode_(mode) {
    SCRIPTORIUM_ASSERT(mode != WriteMode::kRing, "a blocking queue has a blocking write mode");
  }

  void Submit(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment, uint64_t tag) override {
    completions_.push_back({tag, mode_ == WriteMode::kDataSync ? WriteDurably(file, from, bytes, offset, alignment)
                                                               : WriteThenSync(file, from, bytes, offset, alignment)});
  }

  void Reap(bool, std::vector<Completion>* completions) override {
    for (Completion& completion : completions_) completions->push_back(std::move(completion));
    completions_.clear();
  }

 private:
  static Status WriteThenSync(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment) {
    if (Status status = WriteFully(file, from, bytes, offset, alignment); !status.ok()) return status;
    return file.DataSync();
  }

  WriteMode mode_;
  std::vector<Completion> completions_;
};

}  // namespace

Status WriteDurably(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment) {
  for (size_t done = 0; done < bytes;) {
    iovec part{const_cast<uint8_t*>(from + done), bytes - done};
    const ssize_t written = WriteWithFlags(file.descriptor(), part, offset + done, kDsyncFlag);
    if (written < 0) {
      return FromErrno(errno, "durable write", file.path() + " at offset " + std::to_string(offset + done));
    }
    if (written == 0 || static_cast<size_t>(written) % alignment != 0) {
      return ShortWrite(file, offset + done, static_cast<size_t>(written), bytes - done);
    }
    done += static_cast<size_t>(written);
  }
  return Status();
}

std::unique_ptr<WriteQueue> BlockingWriteQueue(WriteMode mode) { return std::make_unique<Blocking>(mode); }

}  // namespace scriptorium
