// Tests how the write queue that uses io_uring handles results that a healthy kernel hardly ever gives. The test maps
// the queue's completion ring a second time, and replaces the kernel's result before the queue reads it.
#include <linux/io_uring.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>

#include "io/file.h"
#include "test/support/check.h"
#include "test/support/scratch.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

struct Outcome {
  Status status;
  uint32_t writes;  // How many writes the kernel has completed.
};

// Makes one write through a new queue, whose first result is replaced with `error`.
Outcome WriteWithResult(int error) {
  // All rings of one depth have the same layout.
  io_uring_params layout{};
  CHECK(close(static_cast<int>(syscall(SYS_io_uring_setup, 1, &layout))) == 0);
  const size_t ring_bytes = layout.cq_off.cqes + layout.cq_entries * sizeof(io_uring_cqe);

  Scratch scratch;
  auto file = PosixFileSystem().Open(scratch.path() + "/file", OpenMode::kCreateOrReplace, false);
  CHECK_OK(file.status());
  auto queue = RingWriteQueue(1);
  CHECK_OK(queue.status());
  pollfd ready{queue.value()->event_descriptor(), POLLIN, 0};
  void* mapping = mmap(nullptr, ring_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, ready.fd, IORING_OFF_SQ_RING);
  CHECK(mapping != MAP_FAILED);
  auto* ring = static_cast<uint8_t*>(mapping);

  const uint8_t bytes[512] = {};
  queue.value()->Submit(*file.value(), bytes, sizeof bytes, 0, 1, 7);
  while (poll(&ready, 1, -1) != 1) CHECK(errno == EINTR);
  int32_t& result = reinterpret_cast<io_uring_cqe*>(ring + layout.cq_off.cqes)->res;
  CHECK(result == int32_t{sizeof bytes});
  result = -error;

  std::vector<Completion> completions;
  queue.value()->Reap(true, &completions);
  CHECK(completions.size() == 1);
  const uint32_t writes = *reinterpret_cast<uint32_t*>(ring + layout.cq_off.tail);
  munmap(mapping, ring_bytes);
  return {completions[0].status, writes};
}

}  // namespace

TEST("R30: a write through io_uring that ends with EINTR fails, and is not repeated") {
  if (!RingIsHere()) return;
  const Outcome outcome = WriteWithResult(EINTR);
  CHECK_CODE(outcome.status, Code::kIoError);
  CHECK(outcome.writes == 1);
}

TEST("S28: a write that io_uring refuses with EAGAIN has not run, and is submitted again") {
  if (!RingIsHere()) return;
  const Outcome outcome = WriteWithResult(EAGAIN);
  CHECK_OK(outcome.status);
  CHECK(outcome.writes == 2);
}
