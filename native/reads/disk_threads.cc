// Implements DiskThreads (disk_threads.h), and the files that they read.
#include "reads/disk_threads.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cinttypes>
#include <cstdio>
#include <utility>

#include "format/segment.h"
#include "io/descriptor.h"

namespace scriptorium {
namespace {

constexpr size_t kMaxOpenBlobFiles = 16;

// A file that is read with direct I/O where the disk allows that. src/storage/blobs/open-files.ts gives the reasons.
class DirectBlobFile final : public BlobFile {
 public:
  explicit DirectBlobFile(int descriptor) : descriptor_(descriptor) { (void)fcntl(descriptor, F_SETFL, O_DIRECT); }

  size_t ReadAt(uint64_t position, std::span<uint8_t> into) override {
    const auto attempt = [&] {
      return pread(descriptor_.number(), into.data(), into.size(), static_cast<off_t>(position));
    };
    ssize_t bytes = attempt();
    // A device whose sectors are larger than kBlobReadAlignment is read through the page cache.
    if (bytes < 0 && errno == EINVAL && fcntl(descriptor_.number(), F_SETFL, 0) == 0) bytes = attempt();
    return bytes < 0 ? 0 : static_cast<size_t>(bytes);
  }

 private:
  const Descriptor descriptor_;
};

// Returns null if the file cannot be opened. The descriptors that are reserved for the journal are never used.
std::shared_ptr<BlobFile> OpenBlobFile(const std::string& directory, const BlobFileId& id) {
  const auto open_at = [&](const std::string& name) {
    return open((directory + "/" + name).c_str(), O_RDONLY | O_CLOEXEC);
  };
  char own_name[48];
  std::snprintf(own_name, sizeof own_name, "%016" PRIu64 ".blob", id.number);
  const std::string folder = id.shard == 0 ? "blobs/" : "blobs/" + std::to_string(id.shard) + "/";
  int descriptor = open_at(id.is_segment ? SegmentName(id.number) : folder + own_name);
  // The journal renames a segment when it no longer needs the segment itself.
  if (descriptor < 0 && id.is_segment) descriptor = open_at(KeptSegmentName(id.number));
  return descriptor < 0 ? nullptr : std::make_shared<DirectBlobFile>(descriptor);
}

}  // namespace

// On Linux, these calls concern only the calling thread.
void YieldProcessorToWrites() {
  constexpr int kAddedNiceness = 5;
  (void)setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + kAddedNiceness);
}

Status DiskThreads::Start() {
  for (Thread& thread : threads_) {
    const Status status = thread.Start("blob disk", [this] { Run(); });
    if (!status.ok()) return &thread == &threads_.front() ? status : Status();
  }
  return Status();
}

void DiskThreads::Stop() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  submitted_.notify_all();
  for (Thread& thread : threads_) thread.Join();
  CloseFiles();
}

void DiskThreads::Submit(DiskRead* read) {
  {
    const std::lock_guard lock(mutex_);
    queue_.push_back(read);
  }
  submitted_.notify_one();
}

std::vector<DiskThreads::Ended> DiskThreads::TakeEnded() {
  const std::lock_guard lock(mutex_);
  return std::exchange(ended_, {});
}

void DiskThreads::CloseFiles() {
  std::deque<OpenFile> closed;  // Destroyed after the mutex is released.
  const std::lock_guard lock(mutex_);
  closed.swap(files_);
}

void DiskThreads::Run() {
  YieldProcessorToWrites();
  std::unique_lock lock(mutex_);
  for (;;) {
    submitted_.wait(lock, [this] { return is_stopping_ || !queue_.empty(); });
    if (is_stopping_) return;
    DiskRead* read = queue_.front();
    queue_.pop_front();
    lock.unlock();
    const bool is_intact = Perform(*read);
    lock.lock();
    ended_.push_back({read, is_intact});
    if (ended_.size() > 1) continue;
    lock.unlock();
    on_ended_();
    lock.lock();
  }
}

bool DiskThreads::Perform(DiskRead& read) {
  const std::shared_ptr<BlobFile> file = FileOf(read.file());
  if (file == nullptr) return false;
  if (read.Run(*file)) return true;
  // A repair may have replaced the file. The next read opens it anew.
  const std::lock_guard lock(mutex_);
  std::erase_if(files_, [&](const OpenFile& open) { return open.second == file; });
  return false;
}

std::shared_ptr<BlobFile> DiskThreads::FileOf(const BlobFileId& id) {
  const auto cached = [&]() -> std::shared_ptr<BlobFile> {
    const auto found = std::find_if(files_.begin(), files_.end(), [&](const OpenFile& it) { return it.first == id; });
    return found == files_.end() ? nullptr : found->second;
  };
  {
    const std::lock_guard lock(mutex_);
    if (std::shared_ptr<BlobFile> file = cached()) return file;
  }
  const std::shared_ptr<BlobFile> opened = OpenBlobFile(directory_, id);
  if (opened == nullptr) return nullptr;
  std::shared_ptr<BlobFile> evicted;  // Destroyed after the mutex is released.
  const std::lock_guard lock(mutex_);
  if (std::shared_ptr<BlobFile> file = cached()) return file;
  if (files_.size() == kMaxOpenBlobFiles) {
    evicted = std::move(files_.front().second);
    files_.pop_front();
  }
  files_.emplace_back(id, opened);
  return opened;
}

}  // namespace scriptorium
