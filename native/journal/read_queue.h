// Reads batches from a journal on a separate thread, in the order of the requests. The addon uses it so that reads do
// not block the JavaScript thread.
#ifndef SCRIPTORIUM_READ_QUEUE_H_
#define SCRIPTORIUM_READ_QUEUE_H_

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>

#include "base/assert.h"
#include "base/thread.h"
#include "journal/journal.h"

namespace scriptorium {

class ReadQueue {
 public:
  // Called on the reading thread when a read has ended. The destination of the read is valid only if the status is OK.
  using Done = std::function<void(Status)>;

  explicit ReadQueue(Journal& journal) : journal_(journal) {}
  ~ReadQueue() { Stop(); }
  Status Start() {
    return thread_.Start("reader", [this] { Run(); });
  }

  // Requests a read into `to`, which must stay valid until `done` is called.
  void Submit(ReadPlan plan, uint8_t* to, Done done) {
    std::lock_guard lock(mutex_);
    SCRIPTORIUM_ASSERT(!stopped_, "no read is submitted after the queue has stopped");
    requests_.push_back({std::move(plan), to, std::move(done)});
    changed_.notify_one();
  }

  // Answers all pending requests, then ends the thread. Idempotent. Do not call Submit() afterwards.
  void Stop() {
    {
      std::lock_guard lock(mutex_);
      stopped_ = true;
      changed_.notify_one();
    }
    thread_.Join();
  }

 private:
  struct Request {
    ReadPlan plan;
    uint8_t* to;
    Done done;
  };

  void Run() {
    std::unique_lock lock(mutex_);
    for (;;) {
      changed_.wait(lock, [this] { return stopped_ || !requests_.empty(); });
      if (requests_.empty()) return;
      const Request request = std::move(requests_.front());
      requests_.pop_front();
      lock.unlock();
      Status status = journal_.Read(request.plan, request.to);
      lock.lock();
      // kExhausted means that the process is out of file descriptors or memory. That is often temporary, so retry.
      for (int tries = 0; tries < kTries && status.code() == Code::kExhausted && !stopped_; ++tries) {
        changed_.wait_for(lock, kPause, [this] { return stopped_; });
        lock.unlock();
        status = journal_.Read(request.plan, request.to);
        lock.lock();
      }
      lock.unlock();
      request.done(std::move(status));
      lock.lock();
    }
  }

  static constexpr std::chrono::milliseconds kPause{100};
  static constexpr int kTries = 50;

  Journal& journal_;
  std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Request> requests_;
  bool stopped_ = false;
  Thread thread_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_READ_QUEUE_H_
