// Implements ReadQueue (read_queue.h), the threads that read from a journal's disk.
#include "journal/read_queue.h"

#include "base/assert.h"

namespace scriptorium {

Status ReadQueue::Start() {
  const std::lock_guard lock(mutex_);
  return AddThread();
}

Status ReadQueue::AddThread() {
  const Status status = threads_[started_threads_].Start("reader", [this] { Run(); });
  if (status.ok()) ++started_threads_;
  return status;
}

void ReadQueue::Submit(const ReadPlan& plan, uint8_t* to, Done done) {
  const auto read = std::make_shared<Read>(Read{std::move(done)});
  std::unique_lock lock(mutex_);
  SCRIPTORIUM_ASSERT(!stopped_, "no read is submitted after the queue has stopped");
  SCRIPTORIUM_ASSERT(!plan.pieces.empty(), "a read has at least one batch");
  for (size_t at = 0; at < plan.pieces.size(); ++read->unfinished) {
    Request& request = requests_.emplace_back(Request{{0, plan.is_unstamped, {}}, to, read});
    for (const size_t end = SpanFrom(plan, at, journal_.read_alignment()).end; at < end; ++at) {
      request.plan.pieces.push_back(plan.pieces[at]);
      request.plan.bytes += plan.pieces[at].read_bytes();
    }
    to += request.plan.bytes;
  }
  // If the process cannot have another thread, the existing threads do the work.
  while (started_threads_ < std::min(kMaxThreads, busy_threads_ + requests_.size()) && AddThread().ok()) continue;
  const bool is_one_request = read->unfinished == 1;
  lock.unlock();
  is_one_request ? submitted_.notify_one() : submitted_.notify_all();
}

void ReadQueue::Stop() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  submitted_.notify_all();
  stopping_.notify_all();
  for (Thread& thread : threads_) thread.Join();
}

void ReadQueue::Run() {
  std::unique_lock lock(mutex_);
  for (;;) {
    submitted_.wait(lock, [this] { return stopped_ || !requests_.empty(); });
    if (requests_.empty()) return;
    const Request request = std::move(requests_.front());
    requests_.pop_front();
    ++busy_threads_;
    lock.unlock();
    Status status = Perform(request);
    lock.lock();
    --busy_threads_;
    Read& read = *request.read;
    if (!status.ok() && (read.failed_at == nullptr || request.to < read.failed_at)) {
      read.status = std::move(status);
      read.failed_at = request.to;
    }
    if (--read.unfinished > 0) continue;
    lock.unlock();
    read.done(std::move(read.status));
    lock.lock();
  }
}

Status ReadQueue::Perform(const Request& request) {
  Status status = journal_.Read(request.plan, request.to);
  // kExhausted means that the process is out of file descriptors or memory. That is often temporary, so retry.
  for (int tries = 0; tries < kTries && status.code() == Code::kExhausted; ++tries) {
    {
      std::unique_lock lock(mutex_);
      // Once one request of a read has given up, the others must not each wait for as long again.
      if (stopped_ || request.read->failed_at != nullptr) break;
      stopping_.wait_for(lock, kPause, [this] { return stopped_; });
    }
    status = journal_.Read(request.plan, request.to);
  }
  return status;
}

}  // namespace scriptorium
