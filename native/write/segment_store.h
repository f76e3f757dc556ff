// Creates and deletes the segment files of an open journal. A background thread does most of this work, so that the
// writer (GroupCommit) need not wait for it. Errors in that thread do not stop the journal, because no acknowledged
// data depends on its work.
//
// A segment that the journal no longer needs is "released". Some released segments are renamed and kept for reuse, as
// free segments (format/free_segment.h). A free segment is not overwritten before its new name is durable. Otherwise a
// crash could bring back the old name with new content.
//
// A segment is made in two steps:
// 1. The store reserves disk space: it picks a free segment, or creates a new file as a free segment. This is quick,
//    and shows whether the disk is full.
// 2. The background thread writes the file's headers, which needs no more space.
//
// Votes must be stored even when the disk is full. So the last bytes of the current segment are kept for votes
// (block_stream.h). Before a batch may use those bytes, the next segment must have its disk space. If necessary, the
// thread that appends the batch reserves that space itself, or waits briefly for the background thread to do so.
//
// The journal can also have space reserved for several segments ahead, as its "space reserve" (journal_reserve.cc).
// And while the journal is idle, the store can create free segments in advance and fill them (zero_filler.h).
#ifndef SCRIPTORIUM_SEGMENT_STORE_H_
#define SCRIPTORIUM_SEGMENT_STORE_H_

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <type_traits>
#include <vector>

#include "base/thread.h"
#include "format/free_segment.h"
#include "format/sector_sums.h"
#include "format/segment.h"
#include "format/trailer.h"
#include "io/file.h"
#include "write/space.h"

namespace scriptorium {

// The byte range of a segment that can hold blocks.
struct Geometry {
  uint32_t begin;
  uint32_t end;
  uint32_t alignment;
};

class SegmentStore {
 public:
  struct Options {
    std::string directory;
    Identity identity;
    uint64_t segment_bytes;
    Volume volume;
    bool own_thread;  // If false, there is no background thread, and the caller must call RunOnce().
    uint32_t max_free_segments;
    DirectoryLock* lock = nullptr;  // Used to detect that the directory was moved or replaced.
    std::optional<std::chrono::milliseconds> max_space_wait = {};  // See SpaceSoonFor().
  };

  // `existing`: the segments that recovery found.
  // `dead`: the numbers of released segments whose files still exist.
  // `free_segments`: the numbers of the free segments.
  SegmentStore(FileSystem& files, Options options, const std::vector<SegmentHeader>& existing,
               const std::vector<uint64_t>& dead, std::vector<uint64_t> free_segments);
  ~SegmentStore();
  Status Start();

  // Returns the size in bytes that segment `number` has or will have. That is `Options::segment_bytes`, except that a
  // journal's first few segments may be smaller.
  uint64_t SizeOf(uint64_t number) const;
  // Returns the block range of a segment, which need not exist yet.
  Geometry GeometryOf(uint64_t number) const;
  bool Exists(uint64_t number) const;
  // Returns OK once disk space is reserved for all segments up to `number`, or an error if the disk is full.
  Status SpaceFor(uint64_t number);
  // Like SpaceFor(), but with `max_space_wait` it does no disk I/O. It asks the background thread for the space, and
  // returns OVERLOADED once that request has been open for `max_space_wait`.
  Status SpaceSoonFor(uint64_t number);
  // True if disk space is already reserved for all segments up to `number`.
  bool HasSpaceFor(uint64_t number) const;
  // Makes the background thread keep disk space reserved for all segments up to `number`, as the space reserve.
  void KeepReserveThrough(uint64_t number);
  // Like SpaceFor(), for a part of the space reserve. Only a full disk is an error, which reserve_space() then reports.
  // Unless `may_wait` is true, this leaves the work to the background thread, and returns OK until that has failed.
  Status ReserveThrough(uint64_t number, bool may_wait);
  // Returns NO_SPACE while the disk has no room for the whole space reserve. A change calls the callback of OnSpace().
  Status reserve_space() const;
  // Returns the error that prevents new segments, such as a full disk, or OK if there is none. When the result changes,
  // the callback set by OnSpace() is called, possibly on another thread.
  Status space() const;
  void OnSpace(std::function<void()> callback);
  // Returns OK if segment `number` exists and can be opened. Otherwise returns space(). Reserves no disk space.
  Status SpaceToOpen(uint64_t number) const;
  // True if a segment with a lower number than `number` exists.
  bool AnyBelow(uint64_t number) const;
  struct Writable {
    std::unique_ptr<File> file;
    SegmentHeader header;
    PriorContent prior;  // What the file's sectors held before this use of the file.
  };
  // Opens a segment for GroupCommit, and makes it first if necessary. Fails if the file of any segment that is still
  // needed has disappeared from the directory.
  Result<Writable> OpenForWriting(uint64_t number);
  // Makes the segment on the calling thread, unless it already exists.
  Status Ensure(uint64_t number);
  // True if OpenForWriting() would not block. If false, wait for the callback of OnPrepared() and try again.
  bool Prepared(uint64_t number);
  void OnPrepared(std::function<void()> callback);
  // Opens a segment for reads. The store keeps up to kMaxReadingFiles files open for later calls.
  Result<std::shared_ptr<File>> OpenForReading(uint64_t number);
  Result<std::unique_ptr<File>> OpenFile(uint64_t number) {
    return files_.Open(PathOf(number), OpenMode::kReadWrite, options_.volume.direct);
  }
  // Asks the background thread to make the segment, and returns without waiting.
  void PrepareAhead(uint64_t number);
  // Call this when all blocks of a full segment are durable. The background thread then writes the segment's trailer
  // and the checksums of its sectors, `sums`.
  void Finish(const Trailer& trailer, std::unique_ptr<SectorSums> sums);
  // Frees all segments below `number` in the background. The journal record that made them unneeded must be durable.
  void Release(uint64_t number);
  // Adds or removes a hold. While there is one, the files of released segments stay as they are.
  void Hold(bool is_held);
  // True if the segment is released. Its file may then have been reused, so the caller must discard what it has read.
  bool Released(uint64_t number) const;
  // Call this before acknowledging blocks that were written to `file`. Writes to a deleted file succeed, so only a look
  // at the directory shows that the blocks are lost (S56). Returns an error if the directory or `file` is no longer in
  // place. The look costs a few system calls, so it is skipped if the previous look is younger than kLookEvery. After a
  // rest of kPollEvery, the look covers all segments. Calls must not overlap.
  Status CheckStillThere(const File& file);
  // Call this after writing a block. Within about a second, the background thread then checks that the directory and
  // all needed files still exist. If not, it calls the callback of OnLost().
  void Written();
  void OnLost(std::function<void(const Status&)> callback);
  // Deletes the files of all free segments in the background. Call this when a write fails because the disk is full.
  void GiveUpFreeSegments();
  // Like GiveUpFreeSegments(), and segments below `number` will be deleted, not kept for reuse, when they are released.
  void GiveBackBelow(uint64_t number);
  // True if PrepareFreeSegment() has work to do: a prepared free segment has holes, or the journal has fewer than
  // `files` segments and free segments. Always false after a failure of that work, or once free segments were given up.
  bool LacksPrepared(uint32_t files) const;
  // Creates a prepared free segment (format/free_segment.h), or calls `fill` to write one piece of zeros into one.
  // `fill` returns whether the file has more holes. Only the journal's background work calls this.
  void PrepareFreeSegment(uint32_t files, const std::function<Result<bool>(File&)>& fill);
  // For the callback of OnIdle(): makes the background thread call that callback again at the time `at`, at the latest.
  void WakeAt(Space::Clock::time_point at);
  // Wakes the background thread: new records are durable, so the callback set by OnIdle() may have work.
  void Wake();
  // Sets a callback that the background thread calls when idle. The callback returns true if it may have more work.
  void OnIdle(std::function<bool()> callback);
  // Does one piece of background work; returns false if there was none. Call this only if there is no thread.
  bool RunOnce();
  void Stop();

  uint64_t count() const;
  uint64_t free_segments() const;
  const Options& options() const { return options_; }

 private:
  SegmentHeader NewHeader(uint64_t number);
  Status CheckPresent();
  bool HasUnfilled() const;
  bool MayPrepare(uint32_t files) const;
  Status Reserve(std::unique_lock<std::mutex>& lock);
  Result<uint64_t> FindSpace(std::optional<uint64_t> free_segment, uint64_t bytes);
  Status Prepare(std::unique_lock<std::mutex>& lock, uint64_t number);
  Status Make(std::unique_lock<std::mutex>& lock, uint64_t number);
  bool Work(std::unique_lock<std::mutex>& lock);
  bool DueToRetry() const;
  uint64_t LastWithSpace() const;
  uint64_t LackingInReserve() const;
  Space::Clock::time_point ReserveDueAt() const;
  Status GrowReserve(std::unique_lock<std::mutex>& lock);
  void ReserveAsked(std::unique_lock<std::mutex>& lock);
  void WriteNextTrailer(std::unique_lock<std::mutex>& lock);
  void Free(std::unique_lock<std::mutex>& lock);
  Result<Writable> OpenExisting(uint64_t number);
  void TryToOpen(std::unique_lock<std::mutex>& lock);
  void Inspect(std::unique_lock<std::mutex>& lock);
  void NoteSpace(std::unique_lock<std::mutex>& lock, const Status& tried) { Note(lock, space_, tried); }
  void Note(std::unique_lock<std::mutex>& lock, Space& space, const Status& tried);
  void CallPrepared(std::unique_lock<std::mutex>& lock);
  bool CloseReadingFiles();
  template <typename Attempt>
  std::invoke_result_t<Attempt> Retry(Attempt attempt);
  void RemoveFreeSegment(std::unique_lock<std::mutex>& lock);
  void Notify();
  void Run();
  std::string PathOf(uint64_t number) const { return JoinPath(options_.directory, SegmentName(number)); }

  static constexpr size_t kMaxReadingFiles = 32;
  static constexpr std::chrono::seconds kPollEvery{1};
  static constexpr std::chrono::milliseconds kLookEvery{10};

  FileSystem& files_;
  const Options options_;
  // Segment number → size, for the journal's first few segments, which are smaller. They need not exist yet.
  const std::map<uint64_t, uint64_t> small_sizes_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  // The existing segments, by number. The header of a released segment may be a default-constructed placeholder.
  std::map<uint64_t, SegmentHeader> headers_;
  std::optional<MadeSegment> made_;                                 // A new segment that the writer has not opened yet.
  std::deque<std::pair<uint64_t, std::shared_ptr<File>>> reading_;  // Files that are open for reads, oldest first.
  uint64_t wanted_ = 0;  // Highest segment number that the store was asked to make.
  uint64_t tried_ = 0;   // Highest segment number that the store has tried to make.
  Space space_;
  uint64_t asked_ = 0;                 // The segment for which SpaceSoonFor() has asked for space; 0 if none.
  Space::Clock::time_point asked_at_;  // When `asked_` was last 0.
  Status asked_error_;                 // The error of the last attempt to reserve space for `asked_`.
  uint64_t reserve_through_ = 0;       // The last segment of the space reserve.
  uint64_t reserve_failed_at_ = 0;     // `reserve_through_` at the last error other than a full disk.
  Space reserve_space_;
  std::function<void()> on_prepared_;
  std::function<void()> on_space_;
  std::function<bool()> on_idle_;
  uint64_t unopened_ = 0;  // Segment that could not be opened for lack of descriptors or memory; 0 if none.
  std::function<void(const Status&)> on_lost_;
  std::atomic<bool> written_{false};  // True if blocks were written since the last check that their files still exist.
  Space::Clock::time_point next_poll_ = Space::Clock::time_point::max();
  // When CheckStillThere() last began to look at the directory. Not protected by `mutex_`.
  Space::Clock::time_point looked_at_ = Space::Clock::now();
  uint64_t notices_ = 0;           // Counts calls of Notify(), so that the background thread misses no wake-up.
  bool preparing_ = false;         // True while a thread makes a segment.
  bool reserving_ = false;         // True while a thread reserves disk space.
  std::deque<uint64_t> reserved_;  // Files chosen for the next segments, each by the number in its current name.
  // True if the last attempt to make a segment ran out of resources, even though disk space was reserved.
  bool reservation_failed_ = false;
  uint64_t next_new_free_segment_ = kFirstNewFreeSegment;
  uint64_t next_prepared_free_segment_ = kFirstPreparedFreeSegment;
  uint64_t unfilled_ = 0;  // The prepared free segment that may still have holes; 0 if none.
  bool has_stopped_preparing_ = false;
  Space::Clock::time_point wake_at_ = Space::Clock::time_point::max();
  struct Finished {
    Trailer trailer;
    std::unique_ptr<SectorSums> sums;
  };
  std::deque<Finished> finished_;        // Full segments whose trailer is not written yet.
  uint64_t released_ = 0;                // Segments below this number are unneeded.
  uint64_t freed_ = 0;                   // Free() has run for all segments below this number, with or without success.
  std::vector<uint64_t> free_segments_;  // Numbers of segment files that can be reused.
  bool give_up_free_segments_ = false;
  uint32_t holds_ = 0;
  uint64_t give_back_below_ = 0;
  std::atomic<bool> stopped_{false};
  Thread thread_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_STORE_H_
