// A disk that can be full: whatever asks for space for a new file is refused then; what was there can be read and
// written, unless the disk copies what is written. Or no file can be opened, as in a process without descriptors.
// Everything else is done by the file system behind it.
#ifndef SCRIPTORIUM_TEST_FULL_DISK_H_
#define SCRIPTORIUM_TEST_FULL_DISK_H_

#include <atomic>
#include <cerrno>
#include <thread>

#include "base/little_endian.h"
#include "format/superblock.h"
#include "io/file.h"

namespace scriptorium::test {

// Makes threads late: any but the test's own that comes to a shut gate waits there until it is opened.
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
  // `copies`: nothing is written in place. Only what is written through files is refused then.
  explicit FullDisk(FileSystem& disk, bool copies = false) : disk_(disk), copies_(copies) {}
  void SetFull(bool full) { full_ = full; }
  // Full, and what was reserved before is lost, as on a volume that promises more than it has.
  void BreakPromises() {
    breaks_ = true;
    full_ = true;
  }
  void SetExhausted(bool exhausted) { exhausted_ = exhausted; }
  // Full from the time on that space is asked for as often as that, counted from 1.
  void FillAt(int asked) { fill_at_ = asked; }
  // How often space was asked for.
  int asked() const { return asked_; }
  // Where the journal's own thread comes by when a segment has begun, and when it asks for space for the next one.
  Latch& latch() { return latch_; }
  // Where it comes by before it writes zeros, on a disk that `copies`.
  Latch& zeros_latch() { return zeros_latch_; }
  // Where the writer comes by while it opens a segment.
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
