// Helpers for journals on the real disk: a temporary directory, and a loop that drives a journal as an event loop
// would.
#ifndef SCRIPTORIUM_TEST_SCRATCH_H_
#define SCRIPTORIUM_TEST_SCRATCH_H_

#include <poll.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <thread>

#include "test/support/check.h"
#include "test/support/fixture.h"

namespace scriptorium::test {

// A temporary directory under build/, which the destructor removes.
class Scratch {
 public:
  Scratch() {
    if (mkdtemp(path_) == nullptr) Fail(__FILE__, __LINE__, "cannot make a directory");
  }
  ~Scratch() {
    Result<std::vector<std::string>> names = PosixFileSystem().List(path_);
    if (!names.ok()) return;
    for (const std::string& name : names.value()) (void)PosixFileSystem().Remove(JoinPath(path_, name));
    rmdir(path_);
  }
  std::string path() const { return path_; }

 private:
  char path_[64] = "build/native-test/driven-XXXXXX";
};

inline OpenOptions Options(const Scratch& scratch, WriteMode mode, DrivenBy driven_by) {
  OpenOptions options;
  options.directory = scratch.path();
  options.write_mode = mode;
  options.driven_by = driven_by;
  return options;
}

inline void FormatScratch(const Scratch& scratch) {
  FormatOptions options = TinyFormat();
  options.directory = scratch.path();
  options.segment_bytes = 1 << 20;
  CHECK_OK(Journal::Format(PosixFileSystem(), options));
}

class Durable final : public JournalListener {
 public:
  void OnDurable(uint64_t write_sequence) override { durable = write_sequence; }
  void OnFailure(const Status& status) override {
    if (status.code() != may_fail) Fail(__FILE__, __LINE__, status.message());
    ++failures;
  }
  void OnSpace() override { ++spaces; }
  std::atomic<uint64_t> durable{0};
  std::atomic<int> spaces{0};
  std::atomic<int> failures{0};
  Code may_fail = Code::kOk;
};

// Drives the journal as an event loop would, until `done` returns true.
template <typename Done>
void DriveUntil(Journal& journal, Done done) {
  while (!done()) {
    pollfd ready{journal.event_descriptor(), POLLIN, 0};
    if (journal.event_descriptor() >= 0) {
      // Appends by other threads do not signal the descriptor, so the poll needs a short timeout.
      poll(&ready, 1, 1);
      journal.Drive(false);
    } else {
      std::this_thread::yield();
    }
  }
}

inline void DriveUntil(Journal& journal, const Durable& durable, uint64_t write_sequence) {
  DriveUntil(journal, [&] { return durable.durable >= write_sequence; });
}

inline bool RingIsHere() {
  if (RingWriteQueue(1).ok()) return true;
  std::printf("# io_uring is not available here\n");
  return false;
}

}  // namespace scriptorium::test

#endif  // SCRIPTORIUM_TEST_SCRATCH_H_
