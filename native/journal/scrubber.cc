// Implements Scrubber (scrubber.h), which reads the whole journal again and again to find damage.
#include "journal/scrubber.h"

#include <algorithm>

#include "base/assert.h"
#include "journal/journal.h"

namespace scriptorium {
namespace {

// Shortens `plan` so that it covers about `max_bytes` of the disk, and returns the number of disk bytes that it covers.
// That number includes the gaps between batches, which arise because each write is padded to a whole block.
size_t Shorten(ReadPlan* plan, size_t max_bytes) {
  size_t covered = 0;
  size_t kept = 0;
  plan->bytes = 0;
  for (; kept < plan->pieces.size() && covered < max_bytes; ++kept) {
    const ReadPlan::Piece& piece = plan->pieces[kept];
    const ReadPlan::Piece& before = plan->pieces[kept == 0 ? 0 : kept - 1];
    const uint32_t end = before.offset + before.bytes;
    const uint32_t gap = piece.segment == before.segment && piece.offset >= end ? piece.offset - end : 0;
    covered += piece.bytes + std::min(gap, kMaxAlignment);
    plan->bytes += piece.bytes;
  }
  plan->pieces.resize(kept);
  return covered;
}

}  // namespace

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
  if (sublogs_.empty()) sublogs_ = journal_.Sublogs();
  while (FindNext()) {
    Result<ReadPlan> plan = journal_.PlanRead(sublogs_[sublog_], index_, kStepBytes);
    if (!plan.ok()) {
      // The next batches of this sublog were just truncated or are not durable yet. Go on with the next sublog.
      NextSublog();
      continue;
    }
    disk_bytes_ = Shorten(&plan.value(), kStepBytes);
    const ReadPlan& read = plan.value();
    SCRIPTORIUM_ASSERT(read.bytes > 0, "a step of the scrubber reads at least one batch");
    bytes_.resize(read.bytes);
    const uint64_t known = counters_.damaged;
    if (journal_.Read(read, bytes_.data()).ok()) {
      // Go on after the last batch that was read. The read has verified that batch, so its header can be trusted.
      const size_t last = read.pieces.back().bytes;
      index_ = ParseBatchHeader(std::span(bytes_).last(last)).value().last_index() + 1;
    } else if (counters_.damaged == known) {
      // The read failed without finding new damage. Skip the rest of this sublog until the next pass.
      // A read that does find new damage needs no handling: it marks the batch, and FindNext() skips marked batches.
      NextSublog();
    }
    counters_.scrubbed_bytes += read.bytes;
    return read.bytes;
  }
  ++counters_.scrub_passes;
  sublogs_.clear();
  sublog_ = 0;
  return 0;
}

void Scrubber::NextSublog() {
  ++sublog_;
  index_ = 0;
}

// Advances `sublog_` and `index_` to the next batch that is not known to be damaged. Returns false if none is left.
bool Scrubber::FindNext() {
  for (; sublog_ < sublogs_.size(); NextSublog()) {
    bool found = false;
    journal_.VisitSublog(sublogs_[sublog_], [&](const Sublog& log) {
      index_ = std::max(index_, log.log_start().index + 1);
      if (index_ > log.tail().index) return;
      size_t at = log.Find(index_);
      while (at < log.batches().size() && log.Unreadable(at)) ++at;
      if (at == log.batches().size()) return;
      index_ = std::max(index_, log.batches()[at].first_index);
      found = true;
    });
    if (found) return true;
  }
  return false;
}

void Scrubber::Run() {
  for (;;) {
    const size_t bytes = Step();
    if (bytes == 0) {
      if (!Wait(kBetweenPasses)) return;
      continue;
    }
    // Pause once to stay within the configured rate. While the journal keeps writing, pause again to leave the disk to
    // the appends.
    for (int yields = 0; yields <= kMaxYields; ++yields) {
      const uint64_t blocks = counters_.blocks;
      const size_t paid_for = yields == 0 ? bytes : disk_bytes_;
      if (!Wait(std::chrono::nanoseconds(paid_for * 1'000'000'000 / bytes_per_second_))) return;
      if (counters_.blocks == blocks) break;
    }
  }
}

// Sleeps for `time` and returns true. Returns false as soon as the scrubber is stopped.
bool Scrubber::Wait(std::chrono::nanoseconds time) {
  std::unique_lock lock(mutex_);
  return !changed_.wait_for(lock, time, [this] { return stopped_; });
}

}  // namespace scriptorium
