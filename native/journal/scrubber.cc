// Implements Scrubber (scrubber.h), which reads the whole journal again and again to find damage.
#include "journal/scrubber.h"

#include <algorithm>

#include "base/assert.h"
#include "journal/journal.h"

namespace scriptorium {

Status Scrubber::Start(uint64_t bytes_per_second) {
  SCRIPTORIUM_ASSERT(bytes_per_second > 0, "the scrubber is started only with a positive rate");
  bytes_per_second_ = bytes_per_second;
  return thread_.Start("scrubber", [this] { Run(); });
}

void Scrubber::Stop() {
  {
    std::lock_guard lock(mutex_);
    stopped_ = true;
    changed_.notify_one();
  }
  thread_.Join();
}

size_t Scrubber::Step() {
  const ReadPlan plan = journal_.VisitIndex([&](const LogIndex& index, Position durable_end) {
    if (!pass_) {
      pass_.emplace(index);
      pass_bytes_ = index.use().total_bytes();
    }
    return pass_->Next(index, durable_end, kStepBytes);
  });
  if (plan.pieces.empty()) {
    ++counters_.scrub_passes;
    pass_.reset();
    bytes_ = {};
    return 0;
  }
  bytes_.resize(plan.bytes);
  size_t disk_bytes = DiskBytesOf(plan, journal_.read_alignment());
  // A read reports damage to the journal's listener by itself, but ends at the first batch that it cannot return.
  if (!journal_.Read(plan, bytes_.data()).ok()) {
    for (const ReadPlan::Piece& piece : plan.pieces) {
      const ReadPlan alone{piece.bytes, false, {piece}};
      (void)journal_.Read(alone, bytes_.data());
      disk_bytes += DiskBytesOf(alone, journal_.read_alignment());
    }
  }
  counters_.scrubbed_bytes += disk_bytes;
  return disk_bytes;
}

void Scrubber::Run() {
  for (;;) {
    const size_t disk_bytes = Step();
    if (disk_bytes == 0) {
      if (!Wait(kBetweenPasses)) return;
      continue;
    }
    // Pause once to stay within the permitted rate. While the journal keeps writing, pause again to leave the disk to
    // the appends.
    const Seconds pause(static_cast<double>(disk_bytes) / static_cast<double>(bytes_per_second_));
    Seconds paused{0};
    for (int yields = 0; yields <= kMaxYields; ++yields) {
      const uint64_t blocks = counters_.blocks;
      if (!Wait(pause)) return;
      paused += pause;
      if (counters_.blocks == blocks) break;
    }
    const double share_of_pass = std::min(1.0, static_cast<double>(bytes_.size()) / static_cast<double>(pass_bytes_));
    if (counters_.scrub_passes > 0 && !Wait(kPassTime * share_of_pass - paused)) return;
  }
}

// Sleeps for `time` and returns true. Returns false as soon as the scrubber is stopped.
bool Scrubber::Wait(Seconds time) {
  std::unique_lock lock(mutex_);
  return !changed_.wait_for(lock, time, [this] { return stopped_; });
}

}  // namespace scriptorium
