// Implements GroupCommit. group_commit.h explains its threads, its ordering rules and how it handles failures.
//
// Terms in this file:
// - A block is "waiting" while it is only in memory, in `stream_`.
// - A block is "in flight" from the start of its write until its records are reported as durable.
// - The "pending bytes" are the total size of the records in all waiting blocks and all blocks in flight.
// - A batch is "promised" if AdmitAll() has guaranteed that it will not be refused for lack of space or memory.
// - A "seal" is an empty record that is written after a pause. Its block shows that the earlier blocks were durable.
#include "write/group_commit.h"

#include <algorithm>

#include "base/assert.h"

namespace scriptorium {
namespace {

using Clock = std::chrono::steady_clock;

uint64_t MicrosSince(Clock::time_point start) {
  return static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(Clock::now() - start).count());
}

}  // namespace

GroupCommit::GroupCommit(const Options& options, const Start& start, SegmentStore& segments,
                         std::unique_ptr<WriteQueue> queue, BaseSource base, JournalListener& listener,
                         Counters& counters)
    : options_(options),
      segments_(segments),
      listener_(listener),
      counters_(counters),
      stream_(options.max_block_bytes, start.stream, segments, std::move(base)),
      sealed_(start.sealed),
      queue_(std::move(queue)),
      durable_sequence_(start.stream.next_sequence - 1),
      previous_crc_(start.previous_crc),
      segment_previous_crc_(start.stream.segment.previous_crc),
      last_data_sequence_(start.last_data_sequence),
      zeros_(segments, start.stream.position, [this] { OnPrepared(); }),
      window_(options.window_bytes),
      durable_end_(start.stream.position.Encode()) {
  SCRIPTORIUM_ASSERT(options_.depth >= 1, "at least one block may be in flight");
  SCRIPTORIUM_ASSERT(options_.driven_by != DrivenBy::kThread || options_.depth == 1,
                     "the writer thread has one block in flight at a time");
  segments_.OnSpace([this] { listener_.OnSpace(); });
  segments_.OnPrepared([this] { OnPrepared(); });
}

Status GroupCommit::StartThread() {
  if (options_.driven_by == DrivenBy::kThread) return thread_.Start("writer", [this] { RunWriter(); });
  if (options_.driven_by == DrivenBy::kCaller) return thread_.Start("commit timer", [this] { RunTimer(); });
  return Status();
}

GroupCommit::~GroupCommit() { (void)Close(); }

Result<GroupCommit::Appended> GroupCommit::Append(RecordType type, uint64_t sublog, std::span<const uint8_t> payload) {
  const NewRecord record{type, sublog, payload};
  return Append({&record, 1}, {type, payload.size()}, type == RecordType::kBatch);
}

Result<GroupCommit::Appended> GroupCommit::Append(std::span<const NewRecord> records, const Footprint& wanted,
                                                  bool may_be_promised) {
  const RecordType type = wanted.type;
  SCRIPTORIUM_ASSERT(type != RecordType::kBase && type != RecordType::kFooter && type != RecordType::kSeal,
                     "only the write path creates base, footer and seal records");
  Appended appended;
  bool wake;
  {
    const std::lock_guard lock(mutex_);
    const size_t record_bytes = RecordBytes(wanted.payload_bytes);
    const bool promised = may_be_promised && record_bytes <= promised_bytes_;
    if (Status status = Admit(wanted, promised); !status.ok()) return status;
    if (promised) promised_bytes_ -= record_bytes;
    appended = stream_.Append(records, wanted);
    pending_bytes_ += appended.bytes;
    SCRIPTORIUM_ASSERT(appended.write_sequence + 1 == stream_.next_ordinal(),
                       "an append returns the write sequence number of the newest record");
    if (type == RecordType::kRelease) {
      SCRIPTORIUM_ASSERT(records[0].payload.size() == kReleaseBytes, "a release record holds one segment number");
      const auto lowest_needed = Load<uint64_t>(records[0].payload.data());
      SCRIPTORIUM_ASSERT(releases_.empty() || releases_.back().second < lowest_needed,
                         "each release record frees more segments than the previous one");
      releases_.emplace_back(appended.write_sequence, lowest_needed);
    }
    if (type == RecordType::kMovedBatch) last_move_ = appended.write_sequence;
    // A sleeping background thread must be woken in two cases:
    // - With DrivenBy::kThread, it has to write this record.
    // - If the previous record was a seal, the thread sleeps without a timeout (see IdleFor()). It must now start the
    //   timeout after which it writes the next seal.
    wake = thread_waits_ && (sealed_ || options_.driven_by == DrivenBy::kThread);
    if (wake) thread_waits_ = false;
    sealed_ = false;
  }
  if (wake) work_.notify_one();
  // With DrivenBy::kCaller, the journal's user calls Drive() after each of its own appends. But the journal itself
  // appends the records of compaction (kMovedBatch) and those that free old segments (kRelease). The user does not know
  // of these records, and must be asked to call Drive() for them.
  const bool is_internal = type == RecordType::kMovedBatch || type == RecordType::kRelease;
  if (is_internal && options_.driven_by == DrivenBy::kCaller) listener_.OnDriveable();
  return appended;
}

Status GroupCommit::Admit(const Footprint& wanted, bool promised) {
  // Two kinds of records skip this check of the limit on pending bytes, because they are checked in advance:
  // - AdmitAll() checks promised batches.
  // - AdmitSmall() checks small records, such as votes. The journal's user must call it before appending them.
  const bool is_limited = HoldsBatch(wanted.type) && !promised;
  Status status = is_limited ? AdmitPending(RecordBytes(wanted.payload_bytes)) : AdmitAny(promised);
  return status.ok() ? stream_.Admit(wanted, promised) : status;
}

// Returns an error if the journal has failed or is closing. Unless the record is `promised`, also returns an error
// while the disk is full.
Status GroupCommit::AdmitAny(bool promised) const {
  if (!failure_.ok()) return failure_;
  if (closing_) return Status(Code::kClosed, "the journal was closed");
  return promised ? Status() : space_.shortage();
}

// Like AdmitAny(), but also returns OVERLOADED if adding `record_bytes` would exceed the limit on pending bytes.
Status GroupCommit::AdmitPending(size_t record_bytes) const {
  if (Status status = AdmitAny(false); !status.ok()) return status;
  if (pending_bytes_ + record_bytes > options_.max_pending_bytes) {
    return Status(Code::kOverloaded, "more than maxPendingBytes wait for the disk");
  }
  return Status();
}

Status GroupCommit::AdmitAll(size_t batches, size_t record_bytes) {
  const std::lock_guard lock(mutex_);
  promised_bytes_ = 0;
  Status status = AdmitPending(record_bytes);
  if (status.ok()) status = stream_.AdmitBatches(batches, record_bytes);
  if (status.ok()) promised_bytes_ = record_bytes;
  return status;
}

Status GroupCommit::AdmitSmall() {
  const std::lock_guard lock(mutex_);
  Status status = AdmitPending(0);
  return status.ok() ? stream_.AdmitSmall() : status;
}

bool GroupCommit::NearEnd() const {
  const std::lock_guard lock(mutex_);
  return stream_.NearEnd();
}

// Appends a seal, unless the current segment has no records yet or its file does not exist yet.
void GroupCommit::AppendSeal() {
  SCRIPTORIUM_ASSERT(!sealed_, "a seal never follows a seal");
  sealed_ = true;
  if (!stream_.begun() || !segments_.Exists(stream_.open_segment())) return;
  seal_sequence_ = stream_.open_sequence();
  const NewRecord seal{RecordType::kSeal, 0, {}};
  pending_bytes_ += stream_.Append({&seal, 1}, {seal.type, 0}).bytes;
}

void GroupCommit::BeginSegment() {
  const std::lock_guard lock(mutex_);
  pending_bytes_ += stream_.BeginSegment();
}

bool GroupCommit::Drive(bool wait, bool is_idle) {
  const std::lock_guard lock(disk_mutex_);
  may_sleep_ = is_idle && in_flight_.empty() && counters_.last_durable_micros < kShortWaitMicros;
  bool moved = WriteAgain() || SubmitWaiting();
  may_sleep_ = false;
  while (Collect(wait && !moved)) {
    moved = true;
    SubmitWaiting();
  }
  // Return false while blocks wait for disk space. Otherwise a caller that loops until it gets false would spin.
  return moved && (closing_ || !BlockedOnSpace());
}

// Submits waiting blocks until the limit of blocks in flight is reached. Returns true if it submitted any.
bool GroupCommit::SubmitWaiting() {
  bool submitted = false;
  InFlight next;
  while (!failed_ && !is_short_ && in_flight_.size() < options_.depth && TakeNext(&next)) {
    Submit(std::move(next));
    submitted = true;
  }
  return submitted;
}

// Moves the oldest waiting block to `next`. Returns false if there is none, or if it cannot be written yet.
bool GroupCommit::TakeNext(InFlight* next) {
  uint32_t segment;
  {
    const std::lock_guard lock(mutex_);
    if (!failure_.ok() || stream_.empty()) return false;
    segment = stream_.front_segment();
  }
  // `segment` stays valid although mutex_ is now unlocked. To take the oldest waiting block, another thread would need
  // disk_mutex_, which this thread holds.
  if (!EnterSegment(segment)) return false;
  std::unique_lock lock(mutex_);
  // The batching policy may delay a block that is not full, so that the block "lingers" and collects more records.
  if (!stream_.has_full_block() && !closing_) {
    const Clock::time_point now = Clock::now();
    if (!lingering_since_) lingering_since_ = now;
    const auto age = std::chrono::duration_cast<BatchingPolicy::Micros>(now - *lingering_since_);
    const BatchingPolicy::Micros delay = options_.batching->Delay(stream_.waiting_bytes(), age);
    if (delay > BatchingPolicy::Micros(0)) {
      linger_until_ = now + delay;
      if (thread_waits_) work_.notify_one();
      return false;
    }
  }
  lingering_since_.reset();
  // A background thread may be writing zeros where this block belongs (zero_filler.h). The block must wait for that
  // write. With DrivenBy::kCaller, do not wait here: when the write ends, OnPrepared() asks the user to call Drive().
  while (!zeros_.Reserve(stream_.front_end())) {
    if (options_.driven_by == DrivenBy::kCaller && !closing_) return false;
    lock.unlock();
    zeros_.AwaitPiece();
    lock.lock();
  }
  next->block = stream_.Take();
  next->only_seal = next->block->sequence() == seal_sequence_ && next->block->record_count() == 1;
  next->done = false;
  return true;
}

// Makes `segment` the file that blocks are written to. Returns false if that file is not ready, or if blocks of the
// previous segment are still in flight.
bool GroupCommit::EnterSegment(uint32_t segment) {
  if (segment_.file != nullptr && segment_.header.number == segment) return true;
  if (!in_flight_.empty()) return false;
  bool begins_to_wait;
  {
    const std::lock_guard lock(mutex_);
    begins_to_wait = !std::exchange(waits_for_segment_, true);
  }
  if (options_.driven_by == DrivenBy::kCaller && !closing_ && !segments_.Prepared(segment)) {
    if (begins_to_wait && !segments_.space().ok()) listener_.OnBlockedOnSpace();
    return false;
  }
  Result<SegmentStore::Writable> opened = segments_.OpenForWriting(segment);
  if (!opened.ok()) {
    // After a shortage of disk space or file descriptors, try again later, unless the journal is closing.
    if (!opened.status().is_short() || closing_) {
      Fail(opened.status());
    } else if (begins_to_wait) {
      listener_.OnBlockedOnSpace();
    }
    return false;
  }
  {
    const std::lock_guard lock(mutex_);
    waits_for_segment_ = false;
  }
  SCRIPTORIUM_ASSERT(opened.value().file != nullptr, "a segment that was opened for writing has a file");
  segment_ = std::move(opened.value());
  return true;
}

// Fills in the header of a block, and starts its write.
void GroupCommit::Submit(InFlight next) {
  BlockBuffer& block = *next.block;
  SCRIPTORIUM_ASSERT(!is_short_, "no new block is submitted while earlier blocks wait for disk space");
  SCRIPTORIUM_ASSERT(block.sequence() == durable_sequence_ + in_flight_.size() + 1,
                     "blocks are submitted in sequence, without a gap");
  SCRIPTORIUM_ASSERT(block.position() >= durable_end(), "a block never overwrites durable data");
  SCRIPTORIUM_ASSERT(in_flight_.empty() || in_flight_.back().header.offset + in_flight_.back().header.block_bytes ==
                                               block.position().offset,
                     "each block in flight begins where the previous block ends");
  if (block.position().offset == segment_.header.blocks_begin()) {
    SCRIPTORIUM_ASSERT(in_flight_.empty(), "the first block of a segment waits until all earlier blocks are durable");
    segment_previous_crc_ = previous_crc_;
    sums_ = std::make_unique<SectorSums>(segment_.header.segment_bytes);
  }
  next.header = block.Finish(segment_.header.nonce, durable_sequence_, previous_crc_, segment_.prior, sums_.get());
  next.submitted = Clock::now();
  previous_crc_ = next.header.header_crc;
  in_flight_.push_back(std::move(next));
  ++in_flight_count_;
  Write(in_flight_.back());
}

void GroupCommit::Write(const InFlight& block) {
  SCRIPTORIUM_ASSERT(!failed_, "nothing is written after the journal has failed");
  SCRIPTORIUM_ASSERT(segment_.file != nullptr && block.block->position().segment == segment_.header.number,
                     "a block is written to the file of its own segment");
  const BlockHeader& header = block.header;
  const bool sleeps = std::exchange(may_sleep_, false) && header.block_bytes <= kSmallBlockBytes;
  queue_->SubmitAndWait(*segment_.file, block.block->data(), header.block_bytes, header.offset,
                        segment_.header.alignment, header.sequence, sleeps ? kShortWaitMicros : 0);
}

// True if the blocks in flight wait to be written again: a write has found the disk full, and all writes have ended.
bool GroupCommit::BlockedOnSpace() const {
  return is_short_ && std::all_of(in_flight_.begin(), in_flight_.end(), [](const InFlight& b) { return b.done; });
}

// After the disk was full, writes all blocks in flight again once the retry is due. Returns true if it did. Blocks that
// reported no error are written again too, because a failed fsync can affect any block.
bool GroupCommit::WriteAgain() {
  if (failed_ || !BlockedOnSpace()) return false;
  {
    const std::lock_guard lock(mutex_);
    if (options_.driven_by != DrivenBy::kNobody && !closing_ && Clock::now() < space_.next_try()) return false;
    writing_again_ = true;
  }
  SCRIPTORIUM_ASSERT(!in_flight_.empty(), "blocks that found the disk full stay in flight until they are written");
  for (InFlight& block : in_flight_) {
    block.done = false;
    Write(block);
  }
  return true;
}

// Evaluates the latest attempt to write the blocks in flight, after a write has found the disk full.
// - If a write of that attempt is still in progress, does nothing and returns false.
// - If a write has failed, schedules the next attempt and returns false.
// - If all writes have succeeded, returns true.
bool GroupCommit::SettleSpace() {
  if (completions_.empty() || !BlockedOnSpace()) return false;
  const Status shortage = std::exchange(shortage_, Status());
  is_short_ = !shortage.ok();
  bool changed;
  bool again;
  {
    const std::lock_guard lock(mutex_);
    changed = space_.Tried(shortage, Clock::now());
    again = std::exchange(writing_again_, false);
  }
  if (is_short_ && closing_ && again) {
    // The disk is still full while the journal closes. There is no later retry, so the journal fails.
    Fail(shortage);
    return false;
  }
  work_.notify_one();
  if (is_short_) segments_.GiveUpFreeSegments();
  if (changed) listener_.OnSpace();
  if (changed && is_short_) listener_.OnBlockedOnSpace();
  return !is_short_;
}

// Handles completed writes, and acknowledges the records that are now durable. Returns true if any write completed.
bool GroupCommit::Collect(bool wait) {
  completions_.clear();
  queue_->Reap(wait, &completions_);
  for (const Completion& completion : completions_) {
    if (completion.status.code() == Code::kNoSpace) {
      is_short_ = true;
      shortage_ = completion.status;
    } else if (!completion.status.ok()) {
      Fail(completion.status);
    }
    const auto block = std::find_if(in_flight_.begin(), in_flight_.end(),
                                    [&](const InFlight& other) { return other.header.sequence == completion.tag; });
    SCRIPTORIUM_ASSERT(block != in_flight_.end() && !block->done, "each write of a block completes exactly once");
    block->done = true;
  }
  if (!failed_ && !completions_.empty()) FailIfGone();
  if (!failed_ && (!is_short_ || SettleSpace())) Publish();
  return !completions_.empty();
}

// Fails the journal if the blocks in flight hold records, and their file or its directory is gone (S56).
void GroupCommit::FailIfGone() {
  if (std::all_of(in_flight_.begin(), in_flight_.end(), [](const InFlight& block) { return block.only_seal; })) return;
  if (const Status status = segments_.CheckStillThere(*segment_.file); !status.ok()) Fail(status);
}

// Removes the completed blocks at the front of `in_flight_`, makes them readable, and reports them to the listener.
// A completed block stays in flight until all earlier blocks have completed too.
void GroupCommit::Publish() {
  SCRIPTORIUM_ASSERT(!failed_ && !is_short_, "nothing is acknowledged after a write that has not succeeded");
  uint64_t write_sequence = 0;
  size_t bytes = 0;
  std::vector<BlockStream::Block> finished;
  uint64_t last_ordinal = 0;
  while (!in_flight_.empty() && in_flight_.front().done) {
    InFlight block = std::move(in_flight_.front());
    in_flight_.pop_front();
    SCRIPTORIUM_ASSERT(block.header.sequence == durable_sequence_ + 1, "blocks are acknowledged in sequence");
    Count(block);
    durable_sequence_ = block.header.sequence;
    last_ordinal = block.block->last_ordinal();
    if (!block.only_seal) {
      write_sequence = last_ordinal;
      last_data_sequence_ = block.header.sequence;
    }
    FinishSegment(block.header);
    bytes += block.block->content_bytes();
    const Position end{block.block->position().segment, block.header.offset + block.header.block_bytes};
    SCRIPTORIUM_ASSERT(end > durable_end(), "the durable end of the journal only moves forward");
    if (BlockStream::Block unused = window_.Keep(std::move(block.block))) finished.push_back(std::move(unused));
    durable_end_.store(end.Encode(), std::memory_order_release);
  }
  if (bytes == 0) return;
  {
    const std::lock_guard lock(mutex_);
    SCRIPTORIUM_ASSERT(bytes <= pending_bytes_, "the pending bytes include every block in flight");
    SCRIPTORIUM_ASSERT(last_ordinal < stream_.next_ordinal(), "only records that were appended become durable");
    pending_bytes_ -= bytes;
    for (BlockStream::Block& block : finished) stream_.Recycle(std::move(block));
    for (; !releases_.empty() && releases_.front().first <= last_ordinal; releases_.pop_front()) {
      SCRIPTORIUM_ASSERT(releases_.front().second <= segment_.header.number,
                         "the segment that is being written is never released");
      segments_.Release(releases_.front().second);
    }
    if (last_move_ != 0 && last_move_ <= last_ordinal) {
      last_move_ = 0;
      segments_.Wake();
    }
  }
  in_flight_count_ = in_flight_.size();
  if (write_sequence != 0) listener_.OnDurable(write_sequence);
}

// Called for each durable block. If the block `last` ends its segment, asks the segment store to write the segment's
// trailer, which speeds up recovery.
void GroupCommit::FinishSegment(const BlockHeader& last) {
  std::optional<Trailer> trailer;
  {
    const std::lock_guard lock(mutex_);
    trailer = stream_.TakeTrailer(last.sequence);
  }
  if (!trailer) return;
  SCRIPTORIUM_ASSERT(in_flight_.empty(), "a segment is finished before a block of the next segment is submitted");
  SCRIPTORIUM_ASSERT(trailer->number == segment_.header.number && trailer->footer_end == last.offset + last.block_bytes,
                     "a trailer points to the end of its segment's last block");
  trailer->nonce = last.nonce;
  trailer->previous_crc = segment_previous_crc_;
  trailer->last_crc = last.header_crc;
  segments_.Finish(*trailer, std::move(sums_));
}

// Updates the statistics for a durable block. Also reports the progress to the zero filler and the segment store.
void GroupCommit::Count(const InFlight& block) {
  counters_.last_durable_micros = MicrosSince(block.submitted);
  segments_.Written();
  zeros_.Count(block.header.block_bytes);
  ++counters_.syncs;
  ++counters_.blocks;
  counters_.block_bytes += block.header.block_bytes;
  counters_.records += block.header.record_count;
  const uint32_t begin = segment_.header.blocks_begin();
  if (block.header.offset == begin) {
    begun_sequence_ = block.header.sequence;
    segments_.Wake();
  }
  // Request the next segment once a quarter of the current segment is used, so that the file is ready in time.
  if (block.header.offset - begin >= (segment_.header.blocks_end() - begin) / 4) {
    segments_.PrepareAhead(uint64_t{segment_.header.number} + 1);
  }
}

void GroupCommit::Fail(const Status& cause) {
  SCRIPTORIUM_ASSERT(!cause.ok(), "a journal fails only with an error");
  if (failed_) return;
  failed_ = true;
  // Report a full disk as NO_SPACE, not as a failed journal. Otherwise an operator would suspect a broken disk.
  const bool full = cause.code() == Code::kNoSpace || (cause.is_short() && in_flight_.empty());
  const Status status = full ? cause : cause.As(Code::kJournalFailed);
  {
    // Store the failure before calling the listener, so that no record is accepted after the call.
    const std::lock_guard lock(mutex_);
    failure_ = status;
    stream_.Clear();
  }
  work_.notify_one();
  listener_.OnFailure(status);
}

void GroupCommit::GiveUp(const Status& cause) {
  const std::lock_guard lock(disk_mutex_);
  Fail(cause);
}

// Runs the background thread for DrivenBy::kThread. The thread writes blocks, waits for the disk, and writes a seal
// when no record has arrived for a while.
void GroupCommit::RunWriter() {
  for (;;) {
    if (Drive(true)) continue;
    std::unique_lock lock(mutex_);
    if (!failure_.ok()) return;
    if (space_.is_short()) {
      work_.wait_until(lock, space_.next_try(), [&] { return closing_.load(); });
    } else if (!stream_.empty()) {
      // Sleep only if the batching policy delays the block. Without a delay, the new records can be written at once.
      if (lingering_since_) {
        thread_waits_ = true;
        work_.wait_until(lock, linger_until_);
        thread_waits_ = false;
      }
      work_.wait(lock, [&] { return !waits_for_segment_ || closing_; });
    } else if (closing_) {
      if (sealed_) return;
      AppendSeal();
    } else if (IdleFor(lock) && stream_.empty() && !sealed_ && !closing_) {
      AppendSeal();
    }
  }
}

// Runs the background thread for DrivenBy::kCaller. The thread does only timed work: it writes blocks that the batching
// policy delayed, retries writes that found the disk full, and writes a seal when no record has arrived for a while.
void GroupCommit::RunTimer() {
  std::unique_lock lock(mutex_);
  while (!closing_ && failure_.ok()) {
    bool due = false;
    if (writing_again_) {
      work_.wait(lock, [&] { return !writing_again_ || closing_ || !failure_.ok(); });
    } else if (space_.is_short()) {
      due = !work_.wait_until(lock, space_.next_try(), [&] { return writing_again_ || closing_; });
    } else if (lingering_since_) {
      thread_waits_ = true;
      due = work_.wait_until(lock, linger_until_) == std::cv_status::timeout && lingering_since_.has_value();
      thread_waits_ = false;
    } else {
      const uint64_t ordinal = stream_.next_ordinal();
      due = IdleFor(lock) && stream_.next_ordinal() == ordinal && stream_.empty() && in_flight_count_ == 0 && !sealed_;
      if (due) AppendSeal();
    }
    if (!due || closing_) continue;
    lock.unlock();
    Drive(false);
    lock.lock();
  }
  if (!failure_.ok()) return;
  lock.unlock();
  // Wait for all writes. The kernel can cancel the writes of a thread that exits, for example on overlayfs.
  const std::lock_guard disk(disk_mutex_);
  AwaitWrites();
}

// Called when waiting blocks can be written: the next segment's file is ready, or a write of zeros has ended.
void GroupCommit::OnPrepared() {
  if (options_.driven_by == DrivenBy::kCaller) return listener_.OnDriveable();
  {
    const std::lock_guard lock(mutex_);
    waits_for_segment_ = false;
  }
  work_.notify_one();
}

// Sleeps until woken. Returns true if kSealAfter passes first. After a seal, sleeps without a timeout. With kCaller,
// only the first record after a seal wakes the thread, so the caller must check whether records have arrived.
bool GroupCommit::IdleFor(std::unique_lock<std::mutex>& lock) {
  thread_waits_ = true;
  bool idle = false;
  if (sealed_) {
    work_.wait(lock);
  } else {
    idle = work_.wait_for(lock, kSealAfter) == std::cv_status::timeout;
  }
  thread_waits_ = false;
  return idle;
}

Status GroupCommit::Close() {
  {
    const std::lock_guard lock(mutex_);
    closing_ = true;
  }
  work_.notify_one();
  thread_.Join();
  if (options_.driven_by != DrivenBy::kThread) {
    while (Drive(true)) continue;
    {
      const std::lock_guard lock(mutex_);
      if (failure_.ok() && !sealed_) AppendSeal();
    }
    while (Drive(true)) continue;
  }
  const std::lock_guard lock(disk_mutex_);
  AwaitWrites();
  SCRIPTORIUM_ASSERT(failed_ || in_flight_.empty(), "a journal that closes without an error has no block in flight");
  segment_.file.reset();
  return failure();
}

Status GroupCommit::free_space() const {
  const std::lock_guard lock(mutex_);
  return space_.shortage();
}

Status GroupCommit::blocked_on_space() const {
  const std::lock_guard lock(mutex_);
  // If records wait for their segment, ask SpaceToOpen() whether a shortage is the cause. The flag `waits_for_segment_`
  // does not prove a shortage, because the flag is also set briefly whenever a segment is opened.
  const bool waits = waits_for_segment_ && !space_.is_short() && !stream_.empty();
  return waits ? segments_.SpaceToOpen(stream_.front_segment()) : space_.shortage();
}

Status GroupCommit::failure() const {
  const std::lock_guard lock(mutex_);
  return failure_;
}

}  // namespace scriptorium
