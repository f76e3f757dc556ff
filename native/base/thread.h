// A thread that reports a failure to start as a Status. Systems limit the number of threads, and std::thread reports
// that with an exception, which would end the process because the addon is compiled without exceptions.
#ifndef SCRIPTORIUM_THREAD_H_
#define SCRIPTORIUM_THREAD_H_

#include <pthread.h>

#include <functional>
#include <memory>
#include <utility>

#include "base/assert.h"
#include "base/status.h"

namespace scriptorium {

class Thread {
 public:
  Thread() = default;
  Thread(const Thread&) = delete;
  Thread& operator=(const Thread&) = delete;

  // Starts the thread. Returns RESOURCE_EXHAUSTED if the system refuses one. Call this once, and Join() afterwards.
  // `name`, of at most 15 characters, shows in `top` and in the report of a benchmark.
  Status Start(const char* name, std::function<void()> work) {
    SCRIPTORIUM_ASSERT(!started_, "a running thread is not started again");
    auto given = std::make_unique<std::function<void()>>(std::move(work));
    const int error = pthread_create(&thread_, nullptr, Run, given.get());
    if (error != 0) return Status(Code::kExhausted, "the system gives this process no further thread");
    pthread_setname_np(thread_, name);
    (void)given.release();
    started_ = true;
    return Status();
  }

  void Join() {
    if (std::exchange(started_, false)) pthread_join(thread_, nullptr);
  }

 private:
  static void* Run(void* given) {
    const std::unique_ptr<std::function<void()>> work(static_cast<std::function<void()>*>(given));
    (*work)();
    return nullptr;
  }

  pthread_t thread_{};
  bool started_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_THREAD_H_
