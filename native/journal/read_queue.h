// Reads batches from a journal on other threads. The addon uses it so that reads do not block the JavaScript thread.
//
// A disk serves many requests at once in little more time than one. So the queue divides each read into its disk
// requests, and has up to kMaxThreads of them in flight. It starts with one thread, and adds another only when a
// request finds all threads busy. Reads may end in any order.
#ifndef SCRIPTORIUM_READ_QUEUE_H_
#define SCRIPTORIUM_READ_QUEUE_H_

#include <array>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>

#include "base/thread.h"
#include "journal/journal.h"

namespace scriptorium {

class ReadQueue {
 public:
  // Called on a reading thread when a read has ended. The destination of the read is valid only if the status is OK.
  using Done = std::function<void(Status)>;

  explicit ReadQueue(Journal& journal) : journal_(journal) {}
  ~ReadQueue() { Stop(); }
  Status Start();

  // Requests a read into `to`, which must stay valid until `done` is called.
  void Submit(const ReadPlan& plan, uint8_t* to, Done done);
  // Answers all pending reads, then ends the threads. Idempotent. Do not call Submit() afterwards.
  void Stop();

 private:
  struct Read {
    Done done;
    size_t unfinished = 0;               // The number of its requests that have not ended.
    Status status = {};                  // The error of the first request that has failed, in the order of the log.
    const uint8_t* failed_at = nullptr;  // The destination of that request.
  };
  struct Request {
    ReadPlan plan;
    uint8_t* to;
    std::shared_ptr<Read> read;
  };

  Status AddThread();
  void Run();
  Status Perform(const Request& request);

  static constexpr size_t kMaxThreads = 16;
  static constexpr std::chrono::milliseconds kPause{100};
  static constexpr int kTries = 50;

  Journal& journal_;
  std::mutex mutex_;  // Guards the fields below, and those of each Read.
  std::condition_variable submitted_;
  std::condition_variable stopping_;
  std::deque<Request> requests_;
  bool stopped_ = false;
  size_t started_threads_ = 0;
  size_t busy_threads_ = 0;
  std::array<Thread, kMaxThreads> threads_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_READ_QUEUE_H_
