// Implements SegmentStore (segment_store.h). A "released" segment is one that the journal no longer needs, and a "free
// segment" is an unused file that can become a segment. A segment is made in two steps: Reserve() picks or creates a
// free segment and adds it to `reserved_`, and Make() turns that file into a segment. Work() lists the jobs of the
// background thread, most urgent first.
//
// A "shortage" is a lack of disk space, file descriptors or memory, which may end by itself. Status::is_short() says
// whether an error is a shortage, and `space_` remembers the current one. The "writer" is GroupCommit.
#include "write/segment_store.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace scriptorium {
namespace {

// Returns the sizes of the small segments, both existing and future, by segment number. A journal can start with a
// small segment, so that a short log uses little disk. Later segments then grow until they reach `full_bytes`.
std::map<uint64_t, uint64_t> SmallSizes(const std::vector<SegmentHeader>& existing, uint64_t full_bytes) {
  SCRIPTORIUM_ASSERT(!existing.empty(), "an open journal has at least one segment");
  std::map<uint64_t, uint64_t> sizes;
  for (const SegmentHeader& header : existing) {
    if (header.is_small()) sizes[header.number] = header.segment_bytes;
  }
  const SegmentHeader& newest = existing.back();
  if (!newest.is_small()) return sizes;
  uint64_t bytes = newest.segment_bytes == kSmallSegmentBytes ? kSecondSegmentBytes : 2 * newest.segment_bytes;
  for (uint64_t number = newest.number + 1; bytes < full_bytes; bytes *= 2) sizes[number++] = bytes;
  return sizes;
}

Status Removed(const std::string& path) {
  return Status(Code::kIoError, path + ": the file was removed while the journal was open");
}

}  // namespace

SegmentStore::SegmentStore(FileSystem& files, Options options, const std::vector<SegmentHeader>& existing,
                           const std::vector<uint64_t>& dead, std::vector<uint64_t> free_segments)
    : files_(files),
      options_(std::move(options)),
      small_sizes_(SmallSizes(existing, options_.segment_bytes)),
      free_segments_(std::move(free_segments)) {
  for (const uint64_t free_segment : free_segments_) {
    next_new_free_segment_ = std::max(next_new_free_segment_, free_segment + 1);
    // Prepared free segments are filled one after the other, so only the newest can have holes.
    if (IsPreparedFreeSegment(free_segment)) unfilled_ = std::max(unfilled_, free_segment);
  }
  next_prepared_free_segment_ = std::max(next_prepared_free_segment_, unfilled_ + 1);
  // Free segments are used from the back. Files that were never segments were created for the next segments, whose
  // sizes may differ, so use those files in the order of their creation.
  std::reverse(std::ranges::lower_bound(free_segments_, kFirstNewFreeSegment), free_segments_.end());
  for (const uint64_t number : dead) headers_[number] = SegmentHeader();
  for (const SegmentHeader& header : existing) headers_[header.number] = header;
}

Status SegmentStore::Start() {
  return options_.own_thread ? thread_.Start("segments", [this] { Run(); }) : Status();
}

SegmentStore::~SegmentStore() { Stop(); }

uint64_t SegmentStore::SizeOf(uint64_t number) const {
  const auto small = small_sizes_.find(number);
  return small == small_sizes_.end() ? options_.segment_bytes : small->second;
}

Geometry SegmentStore::GeometryOf(uint64_t number) const {
  std::lock_guard lock(mutex_);
  const auto found = headers_.find(number);
  SegmentHeader header;
  header.segment_bytes = SizeOf(number);
  header.alignment = options_.volume.alignment;
  if (found != headers_.end()) header = found->second;
  return {header.blocks_begin(), header.blocks_end(), header.alignment};
}

bool SegmentStore::Exists(uint64_t number) const {
  std::lock_guard lock(mutex_);
  return headers_.find(number) != headers_.end();
}

bool SegmentStore::AnyBelow(uint64_t number) const {
  std::lock_guard lock(mutex_);
  return !headers_.empty() && headers_.begin()->first < number;
}

// Returns the number of the last segment that exists or has its disk space. The caller must hold the mutex.
uint64_t SegmentStore::LastWithSpace() const {
  // Each file in `reserved_` normally guarantees room for one more segment. But if the last Make() hit a shortage
  // even with a reserved file, do not count on reserved files until that shortage ends.
  return headers_.rbegin()->first + (reservation_failed_ && space_.is_short() ? 0 : reserved_.size());
}

bool SegmentStore::HasSpaceFor(uint64_t number) const {
  std::lock_guard lock(mutex_);
  return number <= LastWithSpace();
}

Status SegmentStore::SpaceFor(uint64_t number) {
  std::unique_lock lock(mutex_);
  for (;;) {
    if (number <= LastWithSpace()) return Status();
    // During a shortage, fail at once if the background thread will retry, or if reserving a file may not help.
    if (space_.is_short() && (options_.own_thread || reservation_failed_)) return space_.shortage();
    if (reserving_) {
      changed_.wait(lock);
      continue;
    }
    const Status status = Reserve(lock);
    NoteSpace(lock, status);
    // Report only a shortage. After any other error, return OK: the writer reports such errors when it opens the
    // segment.
    if (!status.ok()) return status.is_short() ? status : Status();
  }
}

// The caller holds the journal's locks, and a scribe's vote needs those locks too. So a stalled disk must not hold up
// the caller for long.
Status SegmentStore::SpaceSoonFor(uint64_t number) {
  if (!options_.max_space_wait || !options_.own_thread) return SpaceFor(number);
  std::unique_lock lock(mutex_);
  const auto is_decided = [&] { return number <= LastWithSpace() || space_.is_short() || !asked_error_.ok(); };
  if (!is_decided()) {
    if (asked_ == 0) asked_at_ = Space::Clock::now();
    asked_ = std::max(asked_, number);
    Notify();
    if (!changed_.wait_until(lock, asked_at_ + *options_.max_space_wait, is_decided))
      return Status(Code::kOverloaded, "the disk is slow to provide space for the next segment");
  }
  // As in SpaceFor(), an error other than a shortage is left for the writer to report.
  asked_error_ = Status();
  return number <= LastWithSpace() ? Status() : space_.shortage();
}

void SegmentStore::KeepReserveThrough(uint64_t number) {
  std::lock_guard lock(mutex_);
  if (std::exchange(reserve_through_, number) != number) Notify();
}

Status SegmentStore::ReserveThrough(uint64_t number, bool may_wait) {
  std::unique_lock lock(mutex_);
  while (number > LastWithSpace()) {
    // During a shortage, fail at once if the background thread will retry, or if reserving a file may not help.
    if (space_.is_short() && (options_.own_thread || reservation_failed_))
      return space_.shortage().code() == Code::kNoSpace ? space_.shortage() : Status();
    if (reserve_space_.is_short() && options_.own_thread) return reserve_space_.shortage();
    if (!may_wait && options_.own_thread) return Status();
    if (reserving_) {
      changed_.wait(lock);
    } else if (const Status status = GrowReserve(lock); !status.ok()) {
      return status.code() == Code::kNoSpace ? status : Status();
    }
  }
  return Status();
}

Status SegmentStore::reserve_space() const {
  std::lock_guard lock(mutex_);
  return reserve_space_.shortage();
}

Status SegmentStore::space() const {
  std::lock_guard lock(mutex_);
  return space_.shortage();
}

Status SegmentStore::SpaceToOpen(uint64_t number) const {
  std::lock_guard lock(mutex_);
  return headers_.contains(number) && number != unopened_ ? Status() : space_.shortage();
}

void SegmentStore::OnSpace(std::function<void()> callback) {
  std::lock_guard lock(mutex_);
  on_space_ = std::move(callback);
}

Status SegmentStore::Ensure(uint64_t number) {
  std::unique_lock lock(mutex_);
  const auto exists = [&] { return headers_.find(number) != headers_.end(); };
  // Only one segment is made at a time. Wait until the requested segment exists or no segment is being made.
  changed_.wait(lock, [&] { return exists() || !preparing_; });
  if (exists()) return Status();
  // Remember that this segment is needed: if the disk is full, the background thread keeps trying to create it.
  wanted_ = std::max(wanted_, number);
  return Prepare(lock, number);
}

// Fails if a segment file was removed while the journal is open, because acknowledged data is then lost (S56).
Status SegmentStore::CheckPresent() {
  if (options_.lock != nullptr) {
    if (Status status = options_.lock->CheckPlace(); !status.ok()) return status;
  }
  std::vector<uint64_t> expected;
  {
    std::lock_guard lock(mutex_);
    for (const auto& [number, header] : headers_) expected.push_back(number);
  }
  Result<std::vector<std::string>> names = files_.List(options_.directory);
  if (!names.ok()) return names.status();
  const std::vector<uint64_t> present = SegmentNumbers(names.value());
  std::lock_guard lock(mutex_);
  for (const uint64_t number : expected) {
    // Skip segments that were released while the mutex was unlocked: their files may already be deleted.
    if (number < released_ || headers_.find(number) == headers_.end()) continue;
    if (!std::binary_search(present.begin(), present.end(), number)) return Removed(PathOf(number));
  }
  return Status();
}

Status SegmentStore::CheckStillThere(const File& file) {
  const Space::Clock::time_point now = Space::Clock::now();
  const Space::Clock::duration age = now - looked_at_;
  // A journal without threads belongs to a test, whose calls to the disk must not depend on the time.
  if (age < kLookEvery || !options_.own_thread) return Status();
  looked_at_ = now;
  Status status;
  if (age >= kPollEvery) {
    status = CheckPresent();
  } else if (options_.lock != nullptr) {
    status = options_.lock->CheckPlace();
  }
  // A shortage only prevents the listing of the older segments, which the background thread repeats.
  if (!status.ok() && !status.is_short()) return status;
  return files_.IsGone(file) ? Removed(file.path()) : Status();
}

Result<SegmentStore::Writable> SegmentStore::OpenForWriting(uint64_t number) {
  if (Status status = Ensure(number); !status.ok()) return status;
  Result<Writable> opened = Retry([&] { return OpenExisting(number); });
  std::unique_lock lock(mutex_);
  const bool is_short = opened.status().is_short();
  if (is_short || unopened_ == number) {
    // Set or clear `unopened_`. While it is set, the background thread retries opening the segment (TryToOpen()).
    unopened_ = is_short ? number : 0;
    NoteSpace(lock, is_short ? opened.status() : Status());
    Notify();
  }
  return opened;
}

// Opens a segment for the writer, together with the checksums of what its sectors held before (prior_content.h).
Result<SegmentStore::Writable> SegmentStore::OpenExisting(uint64_t number) {
  if (Status status = CheckPresent(); !status.ok()) return status;
  SegmentHeader header;
  std::optional<MadeSegment> made;
  {
    std::lock_guard lock(mutex_);
    header = headers_[number];
    if (made_ && made_->header.number == number) made.swap(made_);
  }
  Result<std::unique_ptr<File>> file = OpenFile(number);
  if (!file.ok()) return file.status();
  if (made) return Writable{std::move(file.value()), header, std::move(made->prior)};
  Result<PriorContent> prior = LoadPriorContent(*file.value(), header);
  if (!prior.ok()) return prior.status();
  return Writable{std::move(file.value()), header, std::move(prior.value())};
}

bool SegmentStore::Prepared(uint64_t number) {
  if (!options_.own_thread) return true;
  PrepareAhead(number);
  std::lock_guard lock(mutex_);
  if (headers_.find(number) != headers_.end()) return number != unopened_;
  // The segment does not exist. If the attempt to make it failed for a reason other than a shortage, return true
  // anyway, so that the writer calls OpenForWriting(). That call tries again, and reports the error.
  return !preparing_ && tried_ >= number && !space_.is_short();
}

void SegmentStore::OnPrepared(std::function<void()> callback) {
  std::lock_guard lock(mutex_);
  on_prepared_ = std::move(callback);
}

Result<std::shared_ptr<File>> SegmentStore::OpenForReading(uint64_t number) {
  std::lock_guard lock(mutex_);
  if (stopped_) return Status(Code::kClosed, "the journal was closed");
  for (const auto& [open_number, file] : reading_) {
    if (open_number == number) return file;
  }
  Result<std::unique_ptr<File>> opened = files_.Open(PathOf(number), OpenMode::kRead, options_.volume.direct);
  if (opened.status().code() == Code::kExhausted && !reading_.empty()) {
    reading_.clear();
    opened = files_.Open(PathOf(number), OpenMode::kRead, options_.volume.direct);
  }
  if (!opened.ok()) return opened.status();
  std::shared_ptr<File> file = std::move(opened.value());
  reading_.emplace_back(number, file);
  if (reading_.size() > kMaxReadingFiles) reading_.pop_front();
  return file;
}

void SegmentStore::PrepareAhead(uint64_t number) {
  if (!options_.own_thread) return;
  std::lock_guard lock(mutex_);
  if (number <= wanted_ || headers_.find(number) != headers_.end()) return;
  wanted_ = number;
  Notify();
}

void SegmentStore::Finish(const Trailer& trailer, std::unique_ptr<SectorSums> sums) {
  std::lock_guard lock(mutex_);
  finished_.push_back({trailer, std::move(sums)});
  Notify();
}

void SegmentStore::Written() {
  if (written_.load(std::memory_order_relaxed) || written_.exchange(true)) return;
  std::lock_guard lock(mutex_);
  next_poll_ = Space::Clock::now() + kPollEvery;
  Notify();
}

void SegmentStore::OnLost(std::function<void(const Status&)> callback) {
  std::lock_guard lock(mutex_);
  on_lost_ = std::move(callback);
}

void SegmentStore::GiveUpFreeSegments() {
  std::lock_guard lock(mutex_);
  give_up_free_segments_ = true;
  has_stopped_preparing_ = true;  // Otherwise the files would be written and deleted in turns.
  Notify();
}

void SegmentStore::GiveBackBelow(uint64_t number) {
  std::lock_guard lock(mutex_);
  give_back_below_ = number;
  give_up_free_segments_ = true;
  Notify();
}

bool SegmentStore::HasUnfilled() const { return std::ranges::find(free_segments_, unfilled_) != free_segments_.end(); }

bool SegmentStore::MayPrepare(uint32_t files) const {
  if (has_stopped_preparing_ || space_.is_short() || reserving_) return false;
  if (HasUnfilled()) return true;
  // The next segments of a journal that starts small have other sizes than a free segment.
  if (small_sizes_.contains(headers_.rbegin()->first + 1)) return false;
  return free_segments_.size() < options_.max_free_segments &&
         headers_.size() + reserved_.size() + free_segments_.size() < files;
}

bool SegmentStore::LacksPrepared(uint32_t files) const {
  std::lock_guard lock(mutex_);
  return MayPrepare(files);
}

void SegmentStore::PrepareFreeSegment(uint32_t files, const std::function<Result<bool>(File&)>& fill) {
  std::unique_lock lock(mutex_);
  if (!MayPrepare(files)) return;
  // While `reserving_` is set, no other thread picks a free segment. So no zero can land in a file that has blocks.
  reserving_ = true;
  const bool is_new = !HasUnfilled();
  const uint64_t number = is_new ? next_prepared_free_segment_++ : unfilled_;
  lock.unlock();
  const Result<bool> has_holes = [&]() -> Result<bool> {
    const bool direct = options_.volume.direct;
    if (is_new) {
      const Status status = CreatePreparedFreeSegment(files_, options_.directory, next_new_free_segment_++, number,
                                                      options_.segment_bytes, direct);
      return status.ok() ? Result<bool>(true) : status;
    }
    Result<std::unique_ptr<File>> file =
        files_.Open(JoinPath(options_.directory, FreeSegmentName(number)), OpenMode::kReadWrite, direct);
    return file.ok() ? fill(*file.value()) : file.status();
  }();
  // After a failed write or sync, nobody knows what the file holds (R30). A file that could not be opened is unchanged.
  const bool is_suspect = !has_holes.ok() && has_holes.status().code() != Code::kExhausted;
  if (is_suspect && !is_new) (void)files_.Remove(JoinPath(options_.directory, FreeSegmentName(number)));
  lock.lock();
  if (is_suspect) std::erase(free_segments_, number);
  // Free segments are used from the back, and this one is the least ready.
  if (is_new && has_holes.ok()) free_segments_.insert(free_segments_.begin(), number);
  unfilled_ = has_holes.ok() && has_holes.value() ? number : 0;
  if (!has_holes.ok()) has_stopped_preparing_ = true;
  reserving_ = false;
  Notify();
}

void SegmentStore::WakeAt(Space::Clock::time_point at) {
  std::lock_guard lock(mutex_);
  wake_at_ = at;
}

void SegmentStore::Wake() {
  std::lock_guard lock(mutex_);
  Notify();
}

void SegmentStore::OnIdle(std::function<bool()> callback) {
  std::lock_guard lock(mutex_);
  on_idle_ = std::move(callback);
  Notify();
}

void SegmentStore::Notify() {
  ++notices_;
  changed_.notify_all();
}

void SegmentStore::Release(uint64_t number) {
  std::lock_guard lock(mutex_);
  released_ = std::max(released_, number);
  Notify();
}

void SegmentStore::Hold(bool is_held) {
  std::lock_guard lock(mutex_);
  if (is_held) {
    ++holds_;
  } else if (holds_ > 0) {
    --holds_;
  }
  Notify();
}

bool SegmentStore::Released(uint64_t number) const {
  std::lock_guard lock(mutex_);
  return number < released_;
}

void SegmentStore::Stop() {
  {
    std::lock_guard lock(mutex_);
    stopped_ = true;
    Notify();
  }
  thread_.Join();
  CloseReadingFiles();
}

bool SegmentStore::CloseReadingFiles() {
  std::lock_guard lock(mutex_);
  const bool any = !reading_.empty();
  reading_.clear();
  return any;
}

// Runs `attempt`. If file descriptors ran out, closes the files kept for later reads and tries once more.
template <typename Attempt>
std::invoke_result_t<Attempt> SegmentStore::Retry(Attempt attempt) {
  auto result = attempt();
  return result.status().code() == Code::kExhausted && CloseReadingFiles() ? attempt() : std::move(result);
}

uint64_t SegmentStore::count() const {
  std::lock_guard lock(mutex_);
  return headers_.size();
}

uint64_t SegmentStore::free_segments() const {
  std::lock_guard lock(mutex_);
  return free_segments_.size();
}

SegmentHeader SegmentStore::NewHeader(uint64_t number) {
  SegmentHeader header;
  header.cluster_id = options_.identity.cluster_id;
  header.storage_uuid = options_.identity.storage_uuid;
  header.number = number;
  header.nonce = files_.RandomNumber();
  header.segment_bytes = SizeOf(number);
  if (small_sizes_.contains(number)) header.grown_bytes = options_.segment_bytes;
  header.alignment = options_.volume.alignment;
  header.created_millis = files_.NowMillis();
  return header;
}

// The functions from here to RunOnce() unlock the mutex during disk work and callbacks. The parameter `lock` must be
// locked on entry.

// Reserves disk space for one more segment.
Status SegmentStore::Reserve(std::unique_lock<std::mutex>& lock) {
  SCRIPTORIUM_ASSERT(lock.owns_lock() && !reserving_, "one thread at a time reserves disk space");
  reserving_ = true;
  const uint64_t bytes = SizeOf(headers_.rbegin()->first + reserved_.size() + 1);
  std::optional<uint64_t> free_segment;
  if (!free_segments_.empty()) {
    free_segment = free_segments_.back();
    free_segments_.pop_back();
  }
  lock.unlock();
  const Result<uint64_t> found = Retry([&] { return FindSpace(free_segment, bytes); });
  lock.lock();
  if (found.ok()) reserved_.push_back(found.value());
  // If only descriptors or memory ran out, the free segment itself is fine. Put it back for a later attempt.
  if (free_segment && found.status().code() == Code::kExhausted) free_segments_.push_back(*free_segment);
  reserving_ = false;
  Notify();
  return found.status();
}

// Returns how many more files the space reserve needs.
uint64_t SegmentStore::LackingInReserve() const {
  return reserve_through_ - std::min(reserve_through_, LastWithSpace());
}

// Returns when the background thread should next try to grow the space reserve.
Space::Clock::time_point SegmentStore::ReserveDueAt() const {
  const bool must_wait = reserving_ || space_.is_short() || reserve_through_ == reserve_failed_at_;
  if (must_wait || LackingInReserve() == 0) return Space::Clock::time_point::max();
  return reserve_space_.is_short() ? reserve_space_.next_try() : Space::Clock::time_point();
}

// Adds one file to the space reserve. A shortage of the reserve ends only when the reserve is whole: see Work().
Status SegmentStore::GrowReserve(std::unique_lock<std::mutex>& lock) {
  const Status status = Reserve(lock);
  if (status.code() == Code::kNoSpace) {
    Note(lock, reserve_space_, status);
  } else if (!status.ok() && reserve_space_.is_short()) {
    Note(lock, reserve_space_, reserve_space_.shortage());  // This only postpones the next attempt.
  } else if (!status.ok()) {
    reserve_failed_at_ = reserve_through_;
  }
  return status;
}

// Reserves disk space for one more of the segments that SpaceSoonFor() has asked for.
void SegmentStore::ReserveAsked(std::unique_lock<std::mutex>& lock) {
  if (asked_ > LastWithSpace() && !space_.is_short()) {
    const Status status = Reserve(lock);
    if (!status.is_short()) asked_error_ = status;
    NoteSpace(lock, status);
    if (status.ok() && asked_ > LastWithSpace()) return;
  }
  asked_ = 0;
  Notify();
}

// Finds a file of the size `bytes` for a future segment: `free_segment` if it is usable, or else a new free segment.
// Returns the number of the chosen free segment.
Result<uint64_t> SegmentStore::FindSpace(std::optional<uint64_t> free_segment, uint64_t bytes) {
  const std::string& directory = options_.directory;
  const bool direct = options_.volume.direct;
  if (free_segment) {
    const Status status = CheckFreeSegment(files_, directory, *free_segment, bytes, direct);
    if (status.ok()) return *free_segment;
    if (status.code() == Code::kExhausted) return status;
    // Delete this free segment instead of trying it again: it has the wrong size, or the disk cannot read it.
    (void)files_.Remove(JoinPath(directory, FreeSegmentName(*free_segment)));
  }
  const uint64_t number = next_new_free_segment_++;
  const Status status = EnsureSpace(files_, JoinPath(directory, FreeSegmentName(number)), bytes, direct).status();
  return status.ok() ? Result<uint64_t>(number) : status;
}

// Makes the segment `number`, and tries a second file if the first is faulty.
Status SegmentStore::Prepare(std::unique_lock<std::mutex>& lock, uint64_t number) {
  SCRIPTORIUM_ASSERT(lock.owns_lock() && !preparing_, "one segment is made at a time");
  preparing_ = true;
  tried_ = std::max(tried_, number);
  Status status = Make(lock, number);
  // The error may come from an unreadable free segment. Make() has deleted such a file, so a second call uses another.
  if (!status.ok() && !status.is_short() && !stopped_) status = Make(lock, number);
  preparing_ = false;
  Notify();
  return status;
}

// Turns the first reserved file into the segment `number`. Reserves a file first if there is none.
Status SegmentStore::Make(std::unique_lock<std::mutex>& lock, uint64_t number) {
  SCRIPTORIUM_ASSERT(!headers_.contains(number), "an existing segment is never made again");
  changed_.wait(lock, [&] { return !reserving_; });
  if (reserved_.empty()) {
    if (Status status = Reserve(lock); !status.ok()) {
      NoteSpace(lock, status);
      return status;
    }
  }
  SCRIPTORIUM_ASSERT(!reserved_.empty(), "a segment is made only from reserved disk space");
  const SegmentHeader header = NewHeader(number);
  const uint64_t free_segment = reserved_.front();
  lock.unlock();
  Result<MadeSegment> made = Retry([&] {
    return UseFreeSegment(files_, options_.directory, free_segment, header, options_.volume.direct, &stopped_);
  });
  const Code code = made.status().code();
  const bool is_useless = !made.ok() && code != Code::kClosed && code != Code::kExhausted;
  if (is_useless) (void)files_.Remove(JoinPath(options_.directory, FreeSegmentName(free_segment)));
  lock.lock();
  SCRIPTORIUM_ASSERT(!reserved_.empty() && reserved_.front() == free_segment,
                     "no other thread takes the file from which a segment is being made");
  if (made.ok() || is_useless) reserved_.pop_front();
  reservation_failed_ = made.status().is_short();
  // The other reserved files must be chosen anew if they were meant for segments of other sizes.
  if (reservation_failed_ || (is_useless && small_sizes_.contains(number))) {
    free_segments_.insert(free_segments_.end(), reserved_.begin(), reserved_.end());
    reserved_.clear();
  }
  if (made.ok()) {
    SCRIPTORIUM_ASSERT(made.value().header.number == number, "a new segment has the number that was asked for");
    headers_[number] = made.value().header;
    made_ = std::move(made.value());
  }
  NoteSpace(lock, made.status());
  return made.status();
}

// Records the result of an attempt to get disk space, and calls the OnSpace() callback if a shortage began or ended.
void SegmentStore::Note(std::unique_lock<std::mutex>& lock, Space& space, const Status& tried) {
  if (!space.Tried(tried, Space::Clock::now()) || !on_space_) return;
  const auto callback = on_space_;
  lock.unlock();
  callback();
  lock.lock();
}

bool SegmentStore::DueToRetry() const {
  return options_.own_thread && space_.is_short() && space_.next_try() <= Space::Clock::now();
}

// Does the most urgent piece of background work. Returns false if there is none.
bool SegmentStore::Work(std::unique_lock<std::mutex>& lock) {
  // Without a thread, no retry may depend on the time, because tests must be repeatable.
  const auto now = options_.own_thread ? Space::Clock::now() : Space::Clock::time_point();
  if (asked_ != 0 && !reserving_) {
    ReserveAsked(lock);
  } else if (unopened_ != 0 && DueToRetry()) {
    TryToOpen(lock);
  } else if ((wanted_ > tried_ || DueToRetry()) && !preparing_) {
    // During a shortage, try to make the next segment even if none was requested, to find out if the shortage is over.
    const uint64_t number = space_.is_short() ? std::max(wanted_, headers_.rbegin()->first + 1) : wanted_;
    // Ignore errors here: the writer tries again when it needs the segment, and then reports the error.
    if (headers_.find(number) == headers_.end()) (void)Prepare(lock, number);
    tried_ = number;
    if (!space_.is_short() || headers_.find(number) != headers_.end()) CallPrepared(lock);
  } else if (!finished_.empty()) {
    WriteNextTrailer(lock);
  } else if (freed_ < released_ && holds_ == 0) {
    Free(lock);
  } else if (ReserveDueAt() <= now) {
    (void)GrowReserve(lock);
  } else if (reserve_space_.is_short() && LackingInReserve() == 0) {
    Note(lock, reserve_space_, Status());
  } else if (free_segments_.size() > (give_up_free_segments_ ? 0 : options_.max_free_segments) + LackingInReserve()) {
    RemoveFreeSegment(lock);
  } else if (options_.own_thread && next_poll_ <= Space::Clock::now()) {
    Inspect(lock);
  } else {
    give_up_free_segments_ = false;
    return false;
  }
  return true;
}

void SegmentStore::CallPrepared(std::unique_lock<std::mutex>& lock) {
  const auto callback = on_prepared_;
  lock.unlock();
  if (callback) callback();
  lock.lock();
}

// Tests whether segment `unopened_` can be opened now. The writer failed to open it for lack of descriptors or memory.
void SegmentStore::TryToOpen(std::unique_lock<std::mutex>& lock) {
  SCRIPTORIUM_ASSERT(unopened_ != 0, "opening is retried only after it has failed");
  const std::string path = PathOf(unopened_);
  lock.unlock();
  const Status status = files_.Open(path, OpenMode::kReadWrite, options_.volume.direct).status();
  lock.lock();
  NoteSpace(lock, status.is_short() ? status : Status());
  if (status.is_short()) return;
  unopened_ = 0;
  CallPrepared(lock);
}

// Checks that the journal's files are still in place, and calls the OnLost() callback if they are not.
void SegmentStore::Inspect(std::unique_lock<std::mutex>& lock) {
  next_poll_ = Space::Clock::time_point::max();
  written_ = false;
  const auto callback = on_lost_;
  lock.unlock();
  const Status status = CheckPresent();
  if (!status.ok() && !status.is_short() && callback) callback(status);
  lock.lock();
}

// Writes the trailer of the oldest finished segment. Errors are ignored: without a trailer, recovery reads the blocks.
void SegmentStore::WriteNextTrailer(std::unique_lock<std::mutex>& lock) {
  SCRIPTORIUM_ASSERT(!finished_.empty(), "a trailer is written only for a finished segment");
  Finished finished = std::move(finished_.front());
  finished_.pop_front();
  const auto found = headers_.find(finished.trailer.number);
  if (found == headers_.end() || !CanWriteTrailer(found->second, options_.volume.alignment)) return;
  const SegmentHeader header = found->second;
  lock.unlock();
  Result<std::unique_ptr<File>> file = OpenFile(header.number);
  if (file.ok()) {
    const bool sums = finished.sums != nullptr;
    const Status status = sums ? finished.sums->Write(*file.value(), header, &finished.trailer) : Status();
    if (status.ok()) (void)WriteTrailer(*file.value(), header, finished.trailer);
  }
  lock.lock();
}

// Removes the released segments from the journal, oldest first. Each becomes a free segment or is deleted, unless the
// blob store needs out-of-line values in it. To keep segment N, the blob store creates an empty file `kept-N.log`
// (src/storage/blobs/kept-segments.ts). This function then renames the segment over that empty file.
void SegmentStore::Free(std::unique_lock<std::mutex>& lock) {
  SCRIPTORIUM_ASSERT(freed_ < released_, "segments are freed only after they were released");
  const uint64_t below = released_;
  std::vector<uint64_t> numbers;
  for (auto at = headers_.begin(); at != headers_.end() && at->first < below; at = headers_.erase(at)) {
    numbers.push_back(at->first);
  }
  std::erase_if(reading_, [&](const auto& open) { return open.first < below; });
  size_t free_slots = options_.max_free_segments - std::min<size_t>(options_.max_free_segments, free_segments_.size());
  // The space reserve is refilled by renaming. If the file were deleted, another program could take its space.
  const size_t for_reserve = LackingInReserve();
  const uint64_t give_back_below = give_back_below_;
  lock.unlock();
  std::vector<uint64_t> free_segments;
  const Result<std::vector<std::string>> names = Retry([&] { return files_.List(options_.directory); });
  Status status = names.status();
  for (auto number = numbers.begin(); number != numbers.end() && status.ok(); ++number) {
    const std::string kept_name = KeptSegmentName(*number);
    if (std::find(names.value().begin(), names.value().end(), kept_name) != names.value().end()) {
      status = files_.Rename(PathOf(*number), JoinPath(options_.directory, kept_name));
    } else if (free_segments.size() < for_reserve + (*number < give_back_below ? 0 : free_slots) &&
               !small_sizes_.contains(*number)) {
      status = files_.Rename(PathOf(*number), JoinPath(options_.directory, FreeSegmentName(*number)));
      free_segments.push_back(*number);
    } else {
      status = files_.Remove(PathOf(*number));
    }
  }
  if (status.ok()) status = files_.SyncDirectory(options_.directory);
  lock.lock();
  // If the directory could not be listed, no file was touched. Put the segments back into `headers_`, so that the next
  // call frees them.
  if (!names.ok()) {
    for (const uint64_t number : numbers) headers_[number] = SegmentHeader();
  }
  freed_ = below;
  space_.Freed();
  reserve_space_.Freed();
  if (status.ok()) free_segments_.insert(free_segments_.begin(), free_segments.begin(), free_segments.end());
}

void SegmentStore::RemoveFreeSegment(std::unique_lock<std::mutex>& lock) {
  const std::string path = JoinPath(options_.directory, FreeSegmentName(free_segments_.back()));
  free_segments_.pop_back();
  lock.unlock();
  (void)files_.Remove(path);
  lock.lock();
  space_.Freed();
}

bool SegmentStore::RunOnce() {
  SCRIPTORIUM_ASSERT(!options_.own_thread, "background work runs either on the store's thread or on the caller's");
  std::unique_lock lock(mutex_);
  return Work(lock);
}

void SegmentStore::Run() {
  std::unique_lock lock(mutex_);
  while (!stopped_) {
    const uint64_t noticed = notices_;
    if (Work(lock)) continue;
    const auto callback = on_idle_;
    wake_at_ = Space::Clock::time_point::max();
    lock.unlock();
    const bool has_more_work = callback && callback();
    lock.lock();
    if (has_more_work) continue;
    const auto changed = [&] { return stopped_ || notices_ != noticed; };
    const auto next = std::min({space_.is_short() ? space_.next_try() : ReserveDueAt(), next_poll_, wake_at_});
    if (next == Space::Clock::time_point::max()) {
      changed_.wait(lock, changed);
    } else {
      changed_.wait_until(lock, next, changed);
    }
  }
  while (!finished_.empty()) WriteNextTrailer(lock);
}

}  // namespace scriptorium
