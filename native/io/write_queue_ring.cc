// The write queue (write_queue.h) that uses io_uring, so that several writes can be in flight at once. It makes raw
// system calls, and needs no liburing. Each write has the flag RWF_DSYNC, so it is durable when it completes.
//
// The kernel's completion ring has at least twice as many entries as there can be writes in flight, so it should never
// overflow. If the kernel reports an overflow anyway, all writes in flight fail, because their results may be lost.
//
// The kernel needs memory for each request, and often a thread. If it lacks either, it refuses the request without
// having run it. The queue then makes that write with a blocking call, which needs neither (S28).
#include <linux/io_uring.h>
#include <sys/eventfd.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "base/assert.h"
#include "io/file.h"

namespace scriptorium {
namespace {

constexpr int kMaxRetries = 64;

// IORING_FEAT_EXT_ARG, IORING_ENTER_EXT_ARG and struct io_uring_getevents_arg, which Linux 5.11 added to allow a wait
// with a timeout. They are defined here because the installed kernel headers may be older.
constexpr uint32_t kHasWaitArgument = 1U << 8;
constexpr uint32_t kEnterWithWaitArgument = 1U << 3;
struct WaitArgument {
  uint64_t unused[2];
  const int64_t* timeout;  // Seconds and nanoseconds.
};
static_assert(sizeof(WaitArgument) == 24);

bool HasFreeDescriptor() {
  const int descriptor = eventfd(0, EFD_CLOEXEC);
  return descriptor >= 0 && close(descriptor) == 0;
}

// Returns the error for a ring that could not be set up:
// - Out of file descriptors: RESOURCE_EXHAUSTED, so that callers retry.
// - Out of memory: IO_ERROR, because a retry may never succeed. Some kernels count a ring as locked memory, and other
//   programs may have used up the user's limit of locked memory.
Status SetupError(int error, const char* operation) {
  const Status status =
      FromErrno(error, operation, error == ENOMEM ? "io_uring (in locked memory, see `ulimit -l`)" : "io_uring");
  return status.code() == Code::kExhausted && HasFreeDescriptor() ? status.As(Code::kIoError) : status;
}

// Owns a range of memory that is shared with the kernel through mmap(2).
class Mapping {
 public:
  Mapping() = default;
  Mapping(const Mapping&) = delete;
  Mapping& operator=(const Mapping&) = delete;
  ~Mapping() {
    if (bytes_ != nullptr) munmap(bytes_, size_);
  }
  bool Map(int descriptor, size_t size, uint64_t offset) {
    void* at =
        mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, descriptor, static_cast<off_t>(offset));
    if (at == MAP_FAILED) return false;
    bytes_ = static_cast<uint8_t*>(at);
    size_ = size;
    return true;
  }
  template <typename T>
  T* At(size_t offset) const {
    return reinterpret_cast<T*>(bytes_ + offset);
  }

 private:
  uint8_t* bytes_ = nullptr;
  size_t size_ = 0;
};

class Ring final : public WriteQueue {
 public:
  Ring() = default;
  Ring(const Ring&) = delete;
  Ring& operator=(const Ring&) = delete;
  ~Ring() override {
    if (ring_ >= 0) close(ring_);
  }

  // Creates the kernel's submission and completion rings for `depth` writes, and maps them into this process.
  Status SetUp(uint32_t depth) {
    io_uring_params parameters{};
    ring_ = static_cast<int>(syscall(SYS_io_uring_setup, depth, &parameters));
    if (ring_ < 0) return SetupError(errno, "set up");
    const io_sqring_offsets& submission = parameters.sq_off;
    const io_cqring_offsets& completion = parameters.cq_off;
    if ((parameters.features & IORING_FEAT_SINGLE_MMAP) == 0) return FromErrno(ENOSYS, "set up", "io_uring");
    const size_t ring_bytes = std::max<size_t>(submission.array + parameters.sq_entries * sizeof(uint32_t),
                                               completion.cqes + size_t{parameters.cq_entries} * sizeof(io_uring_cqe));
    if (!rings_.Map(ring_, ring_bytes, IORING_OFF_SQ_RING) ||
        !entries_.Map(ring_, parameters.sq_entries * sizeof(io_uring_sqe), IORING_OFF_SQES)) {
      return SetupError(errno, "map");
    }
    submission_tail_ = rings_.At<uint32_t>(submission.tail);
    submission_mask_ = *rings_.At<uint32_t>(submission.ring_mask);
    submission_array_ = rings_.At<uint32_t>(submission.array);
    completion_head_ = rings_.At<uint32_t>(completion.head);
    completion_tail_ = rings_.At<uint32_t>(completion.tail);
    completion_mask_ = *rings_.At<uint32_t>(completion.ring_mask);
    completion_overflow_ = rings_.At<uint32_t>(completion.overflow);
    completions_ = rings_.At<io_uring_cqe>(completion.cqes);
    can_wait_ = (parameters.features & kHasWaitArgument) != 0;
    slots_.resize(depth);
    return Status();
  }

  void Submit(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment, uint64_t tag) override {
    SubmitAndWait(file, from, bytes, offset, alignment, tag, 0);
  }

  void SubmitAndWait(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment, uint64_t tag,
                     uint32_t micros) override {
    size_t slot = 0;
    while (slot < slots_.size() && slots_[slot].file != nullptr) ++slot;
    if (slot == slots_.size()) {
      settled_.push_back({tag, Status(Code::kIoError, "the write queue is full: too many writes are in flight")});
      return;
    }
    slots_[slot] = {&file, from, bytes, offset, alignment, tag, 0};
    SCRIPTORIUM_ASSERT(in_flight_ < slots_.size(), "a free slot means that the queue is not full");
    ++in_flight_;
    Start(slot, micros);
  }

  void Reap(bool wait, std::vector<Completion>* completions) override {
    Collect(completions);
    for (int attempt = 0; wait && completions->empty() && in_flight_ > 0; ++attempt) {
      const long result = syscall(SYS_io_uring_enter, ring_, 0, 1, IORING_ENTER_GETEVENTS, nullptr, 0);
      if (result < 0 && errno != EINTR && attempt >= kMaxRetries) {
        FailAll(FromErrno(errno, "wait for", "io_uring"));
      }
      Collect(completions);
    }
  }

  // The ring's descriptor is readable exactly while the ring holds completions. Unlike an eventfd, it needs no reset.
  int event_descriptor() const override { return ring_; }

 private:
  // One write in flight. After a partial write, `from`, `bytes` and `offset` describe the part that remains.
  struct Slot {
    File* file = nullptr;  // The file that is being written, or null if the slot is free.
    const uint8_t* from = nullptr;
    size_t bytes = 0;
    uint64_t offset = 0;
    size_t alignment = 1;
    uint64_t tag = 0;
    int retries = 0;
  };

  // Submits one request, and waits up to `wait_micros` for a completion if the kernel supports timeouts. Returns 1 if
  // the kernel has accepted the request, even if the wait timed out or was interrupted.
  long Enter(uint32_t wait_micros) const {
    if (wait_micros == 0 || !can_wait_) return syscall(SYS_io_uring_enter, ring_, 1, 0, 0, nullptr, 0);
    const int64_t timeout[] = {0, int64_t{wait_micros} * 1000};
    const WaitArgument argument{{}, timeout};
    return syscall(SYS_io_uring_enter, ring_, 1, 1, IORING_ENTER_GETEVENTS | kEnterWithWaitArgument, &argument,
                   sizeof argument);
  }

  // Puts the write of a slot into the submission ring, and hands it to the kernel.
  void Start(size_t slot, uint32_t wait_micros = 0) {
    const Slot& write = slots_[slot];
    SCRIPTORIUM_ASSERT(write.file != nullptr, "only a slot that holds a write is submitted");
    const uint32_t tail = *submission_tail_;
    const uint32_t index = tail & submission_mask_;
    io_uring_sqe& entry = entries_.At<io_uring_sqe>(0)[index];
    std::memset(&entry, 0, sizeof entry);
    entry.opcode = IORING_OP_WRITE;
    entry.fd = write.file->descriptor();
    entry.addr = reinterpret_cast<uint64_t>(write.from);
    entry.len = static_cast<uint32_t>(write.bytes);
    entry.off = write.offset;
    entry.rw_flags = kDsyncFlag;
    entry.user_data = slot;
    submission_array_[index] = index;
    __atomic_store_n(submission_tail_, tail + 1, __ATOMIC_RELEASE);
    for (int attempt = 0;; ++attempt) {
      const long result = Enter(wait_micros);
      if (result == 1) return;
      if (result < 0 && errno != EINTR && errno != EAGAIN && errno != EBUSY && errno != ENOMEM) break;
      if (result < 0 && (errno == EAGAIN || errno == ENOMEM) && has_worked_) {
        // The kernel has not read the request, so the request can be taken out of the ring.
        __atomic_store_n(submission_tail_, tail, __ATOMIC_RELEASE);
        return WriteBlocking(slots_[slot]);
      }
      if (attempt >= kMaxRetries) break;
    }
    // The failed request stays in the ring, and the next submission would run it. So the ring is unusable.
    FailAll(FromErrno(errno, "submit to", "io_uring"));
  }

  // Empties the kernel's completion ring, and moves the results of all finished writes to `completions`.
  void Collect(std::vector<Completion>* completions) {
    uint32_t head = *completion_head_;
    while (head != __atomic_load_n(completion_tail_, __ATOMIC_ACQUIRE)) {
      const io_uring_cqe completion = completions_[head & completion_mask_];
      __atomic_store_n(completion_head_, ++head, __ATOMIC_RELEASE);
      Settle(completion.user_data, completion.res);
    }
    if (__atomic_load_n(completion_overflow_, __ATOMIC_RELAXED) != 0) {
      FailAll(Status(Code::kIoError, "io_uring lost completions"));
    }
    for (Completion& completion : settled_) completions->push_back(std::move(completion));
    settled_.clear();
  }

  // Handles the kernel's result for a slot: a number of bytes, or a negative errno. Submits the write again if it is
  // only partly done or was not run. A write that has failed is never repeated, not even after EINTR, because the write
  // includes a sync, and after a failed sync the content of the disk is unknown (R30).
  void Settle(uint64_t slot, int32_t result) {
    if (slot >= slots_.size() || slots_[slot].file == nullptr) return;
    Slot& write = slots_[slot];
    if (result == -EAGAIN && ++write.retries <= kMaxRetries) return Start(slot);
    // ECANCELED is the kernel's answer if it cannot create a thread for the request.
    if ((result == -EAGAIN || result == -ECANCELED) && has_worked_) return WriteBlocking(write);
    if (result < 0) {
      return Finish(write, FromErrno(-result, "durable write",
                                     write.file->path() + " at offset " + std::to_string(write.offset)));
    }
    has_worked_ = true;
    const auto written = static_cast<size_t>(result);
    if (written == write.bytes) return Finish(write, Status());
    if (written == 0 || written > write.bytes || written % write.alignment != 0) {
      return Finish(write, ShortWrite(*write.file, write.offset, written, write.bytes));
    }
    write.from += written;
    write.offset += written;
    write.bytes -= written;
    Start(slot);
  }

  void WriteBlocking(Slot& write) {
    Finish(write, WriteDurably(*write.file, write.from, write.bytes, write.offset, write.alignment));
  }

  // Stores the final result of a write, and frees its slot.
  void Finish(Slot& write, Status status) {
    SCRIPTORIUM_ASSERT(write.file != nullptr && in_flight_ > 0, "each write is finished exactly once");
    settled_.push_back({write.tag, std::move(status)});
    write.file = nullptr;
    --in_flight_;
  }

  void FailAll(const Status& status) {
    for (Slot& write : slots_) {
      if (write.file != nullptr) Finish(write, status);
    }
  }

  int ring_ = -1;          // The descriptor of the io_uring instance.
  bool can_wait_ = false;  // True if the kernel supports waiting with a timeout.
  // True once the ring has done a write. Until then a refusal is an error, so that another write mode is chosen.
  bool has_worked_ = false;
  Mapping rings_;
  Mapping entries_;
  uint32_t* submission_tail_ = nullptr;
  uint32_t submission_mask_ = 0;
  uint32_t* submission_array_ = nullptr;
  uint32_t* completion_head_ = nullptr;
  uint32_t* completion_tail_ = nullptr;
  uint32_t completion_mask_ = 0;
  uint32_t* completion_overflow_ = nullptr;
  io_uring_cqe* completions_ = nullptr;
  std::vector<Slot> slots_;
  size_t in_flight_ = 0;
  std::vector<Completion> settled_;  // Results that Reap() has not returned yet.
};

}  // namespace

Result<std::unique_ptr<WriteQueue>> RingWriteQueue(uint32_t depth) {
  auto ring = std::make_unique<Ring>();
  if (Status status = ring->SetUp(depth); !status.ok()) return status;
  return std::unique_ptr<WriteQueue>(std::move(ring));
}

}  // namespace scriptorium
