// A file system wrapper that simulates a full disk. While it is full, allocations fail with ENOSPC. Existing space can
// still be written, unless the disk is copy-on-write. It can also simulate a process without free file descriptors.
#ifndef SCRIPTORIUM_TEST_FULL_DISK_H_
#define SCRIPTORIUM_TEST_FULL_DISK_H_

#include <atomic>
#include <cerrno>
#include <thread>

#include "base/little_endian.h"
#include "format/superblock.h"
#include "io/file.h"

namespace scriptorium::test {

// Stalls background threads. While the latch is shut, Pass blocks every thread except the one that created the latch.
class Latch {
 public:
  void Shut() { shut_ = true; }
  void Open() {
    shut_ = false;
    shut_.notify_all();
  }
  bool holds() const { return holds_; }
  void Pass() {
    if (std::this_thread::get_id() == owner_) return;
    holds_ = shut_.load();
    shut_.wait(true);
    holds_ = false;
  }

 private:
  const std::thread::id owner_ = std::this_thread::get_id();
  std::atomic<bool> shut_{false};
  std::atomic<bool> holds_{false};
};

class FullDisk final : public FileSystem {
 public:
  // `copies` simulates copy-on-write: overwrites fail too. Writes through an io_uring queue bypass this wrapper.
  explicit FullDisk(FileSystem& disk, bool copies = false) : disk_(disk), copies_(copies) {}
  void SetFull(bool full) { full_ = full; }
  // Makes the disk full even for space that was already reserved, as on an overcommitted volume.
  void BreakPromises() {
    breaks_ = true;
    full_ = true;
  }
  void SetExhausted(bool exhausted) { exhausted_ = exhausted; }
  // Makes the disk full from the allocation with this number on, counted from 1.
  void FillAt(int asked) { fill_at_ = asked; }
  // The number of allocations so far.
  int asked() const { return asked_; }
  // Stalls the journal's background thread when it opens the superblock or allocates the next segment.
  Latch& latch() { return latch_; }
  // Stalls the background thread before it writes zeros. Needs `copies`.
  Latch& zeros_latch() { return zeros_latch_; }
  // Stalls the writer thread when it lists the directory to open a segment.
  Latch& list_latch() { return list_latch_; }

  Result<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode, bool direct) override {
    if (path.ends_with(kSuperblockName)) latch_.Pass();
    if (exhausted_) return FromErrno(EMFILE, "open", path);
    Result<std::unique_ptr<File>> opened = disk_.Open(path, mode, direct);
    const bool is_free_segment = path.find("/spare-") != std::string::npos;
    if (!opened.ok() || (mode != OpenMode::kCreateOrReplace && !copies_ && !is_free_segment)) return opened;
    return std::unique_ptr<File>(std::make_unique<FullFile>(*this, std::move(opened.value())));
  }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    list_latch_.Pass();
    return disk_.List(directory);
  }
  Status MakeDirectory(const std::string& directory) override { return disk_.MakeDirectory(directory); }
  Status SyncDirectory(const std::string& directory) override { return disk_.SyncDirectory(directory); }
  Status Rename(const std::string& from, const std::string& to) override { return disk_.Rename(from, to); }
  Status Remove(const std::string& path) override { return disk_.Remove(path); }
  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string& path) override { return disk_.Lock(path); }
  Result<Volume> Describe(const std::string& directory) override { return disk_.Describe(directory); }
  Result<std::unique_ptr<WriteQueue>> OpenQueue(WriteMode mode, uint32_t depth) override {
    return disk_.OpenQueue(mode, depth);
  }
  uint64_t RandomNumber() override { return disk_.RandomNumber(); }
  uint64_t NowMillis() override { return disk_.NowMillis(); }

 private:
  class FullFile final : public File {
   public:
    FullFile(FullDisk& disk, std::unique_ptr<File> file) : disk_(disk), file_(std::move(file)) {}
    Result<size_t> ReadAt(uint8_t* to, size_t bytes, uint64_t offset) override {
      return file_->ReadAt(to, bytes, offset);
    }
    Result<size_t> WriteAt(const uint8_t* from, size_t bytes, uint64_t offset) override {
      if (disk_.full_ && (disk_.copies_ || disk_.breaks_)) return FromErrno(ENOSPC, "write", path());
      if (AllZero(from, bytes)) disk_.zeros_latch_.Pass();
      return file_->WriteAt(from, bytes, offset);
    }
    Status DataSync() override { return file_->DataSync(); }
    Status Sync() override { return file_->Sync(); }
    Status Allocate(uint64_t bytes) override {
      disk_.latch_.Pass();
      if (++disk_.asked_ == disk_.fill_at_) disk_.full_ = true;
      return disk_.full_ ? FromErrno(ENOSPC, "allocate", path()) : file_->Allocate(bytes);
    }
    Status Reuse(uint64_t bytes) override { return file_->Reuse(bytes); }
    Hole NextHole(uint64_t offset) override { return file_->NextHole(offset); }
    Result<uint64_t> Size() override { return file_->Size(); }
    const std::string& path() const override { return file_->path(); }
    int descriptor() const override { return file_->descriptor(); }

   private:
    FullDisk& disk_;
    std::unique_ptr<File> file_;
  };

  FileSystem& disk_;
  const bool copies_;
  std::atomic<bool> full_{false};
  std::atomic<bool> breaks_{false};
  std::atomic<bool> exhausted_{false};
  std::atomic<int> asked_{0};
  std::atomic<int> fill_at_{0};
  Latch latch_;
  Latch zeros_latch_;
  Latch list_latch_;
};

}  // namespace scriptorium::test

#endif  // SCRIPTORIUM_TEST_FULL_DISK_H_
