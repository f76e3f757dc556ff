// A thread that reports a failure to start as a Status. Starting fails when the system's limit on threads is reached.
// std::thread would throw in that case, which would abort the process, because the addon is built without exceptions.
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

  // Starts the thread, or returns RESOURCE_EXHAUSTED if it cannot be created. Call this once, and Join() afterwards.
  // `name` must have at most 15 characters. It appears in `top` and in benchmark reports.
  Status Start(const char* name, std::function<void()> work) {
    SCRIPTORIUM_ASSERT(!started_, "a running thread is not started again");
    auto given = std::make_unique<std::function<void()>>(std::move(work));
    const int error = pthread_create(&thread_, nullptr, Run, given.get());
    if (error != 0) return Status(Code::kExhausted, "the system cannot create another thread for this process");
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
