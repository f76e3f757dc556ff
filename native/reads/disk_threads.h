// The threads on which the read server waits for the disk, so that several reads are in flight while it sends. They
// share nothing with the journal: no thread, lock, queue or file descriptor. A read thus never runs on a group commit,
// and holds no lock that a group commit needs.
#ifndef SCRIPTORIUM_DISK_THREADS_H_
#define SCRIPTORIUM_DISK_THREADS_H_

#include <condition_variable>
#include <deque>
#include <string>
#include <utility>

#include "base/thread.h"
#include "reads/disk_reads.h"

namespace scriptorium {

// Lowers the priority of the calling thread, so that a processor that is wanted by both goes to the writes of the log.
void YieldProcessorToWrites();

class DiskThreads {
 public:
  struct Ended {
    DiskRead* read;
    bool is_intact;
  };

  // `directory` is that of the journal. `ended` is called on a disk thread when TakeEnded() has something to return.
  DiskThreads(std::string directory, std::function<void()> ended)
      : directory_(std::move(directory)), on_ended_(std::move(ended)) {}

  // Returns RESOURCE_EXHAUSTED if not even one thread can be started. Call Stop() afterwards in either case.
  Status Start();
  // Waits for the reads that are running, drops the others, and closes all files.
  void Stop();

  // Queues a read. The caller must keep it alive until TakeEnded() has returned it, or Stop() has returned.
  void Submit(DiskRead* read);
  std::vector<Ended> TakeEnded();
  // Closes the cached files. Call it regularly, because a deleted file keeps its disk space while it is open.
  void CloseFiles();

 private:
  using OpenFile = std::pair<BlobFileId, std::shared_ptr<BlobFile>>;

  void Run();
  bool Perform(DiskRead& read);
  std::shared_ptr<BlobFile> FileOf(const BlobFileId& id);

  const std::string directory_;
  const std::function<void()> on_ended_;
  std::array<Thread, 4> threads_;

  std::mutex mutex_;  // Guards the fields below. It is never held during a system call on a file.
  std::condition_variable submitted_;
  std::deque<DiskRead*> queue_;
  std::vector<Ended> ended_;
  std::deque<OpenFile> files_;  // Oldest first. A file that has left this cache stays open until its reads have ended.
  bool is_stopping_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_DISK_THREADS_H_
