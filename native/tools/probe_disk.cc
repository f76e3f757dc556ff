// Measures how fast a disk makes writes durable, for each write mode, queue depth and write size (probe_disk.h).
#include "tools/probe_disk.h"

#include <algorithm>
#include <chrono>
#include <numeric>
#include <random>

#include "base/aligned_buffer.h"
#include "base/little_endian.h"
#include "format/segment.h"
#include "write/write_mode.h"

namespace scriptorium {
namespace {

using Clock = std::chrono::steady_clock;

constexpr uint64_t kScratchBytes = 64 << 20;
constexpr uint32_t kSizes[] = {4 << 10, 64 << 10, 128 << 10, 1 << 20};
constexpr uint32_t kDepths[] = {1, 2, 4, 8};
constexpr uint32_t kMinWrites = 3;
// The time limit for filling the scratch file, as a multiple of the time limit of one measurement.
constexpr uint64_t kFillMeasurements = 10;
// A measurement of bandwidth (the largest writes, with a deep queue) gets this many times the usual time limit. The
// reason is that a throttled disk gets its I/O budget in slices of up to 100 ms, and the measurement must span several.
constexpr uint64_t kBandwidthMeasurements = 5;

double MicrosBetween(Clock::time_point from, Clock::time_point to) {
  return std::chrono::duration<double, std::micro>(to - from).count();
}

// Returns true if more than `millis` milliseconds have passed since `start`. A limit of 0 never expires.
bool HasTimedOut(Clock::time_point start, uint64_t millis) {
  return millis > 0 && MicrosBetween(start, Clock::now()) > millis * 1e3;
}

// The bytes that the probe writes. A disk that compresses would look too fast with a regular pattern, and a disk that
// deduplicates would look too fast with repeated blocks. New random bytes for each write would slow the probe down. So
// the bytes are drawn once, and each write stamps every 4 KiB with a number that is never used again.
class ProbeContent {
 public:
  ProbeContent() {
    std::mt19937_64 random(Clock::now().time_since_epoch().count());
    for (size_t at = 0; at < bytes_.size(); at += sizeof(uint64_t)) Store<uint64_t>(bytes_.data() + at, random());
  }

  // Returns `size` new bytes. A buffer must not change while it is written, so each write in flight has its own `slot`.
  const uint8_t* Next(uint32_t slot, size_t size) {
    uint8_t* const bytes = bytes_.data() + size_t{slot} * kSizes[3];
    for (size_t at = 0; at < size; at += kSizes[0]) Store(bytes + at, ++stamp_);
    return bytes;
  }

 private:
  static_assert(kSizes[3] % kMaxAlignment == 0);
  // The journal writes large blocks from huge pages, so the probe does too. A virtual disk can be much slower with
  // small pages, and the journal would then seem faster than its disk.
  AlignedBuffer bytes_{size_t{kDepths[3]} * kSizes[3], kHugePageBytes};
  uint64_t stamp_ = 0;
};

struct Scratch {
  File& file;
  uint32_t alignment;
  // Number of bytes that Fill() has written. Measurements write only within these bytes, to imitate the journal. The
  // journal's small blocks usually overwrite zeros (zero_filler.h), which is faster than writing to new space.
  uint64_t filled = 0;
};

// Runs the measurement that the mode, depth and size in `row` describe, and stores the results in `row`.
void Measure(FileSystem& files, const Scratch& scratch, ProbeContent& content, ProbeLength length, ProbedWrites* row) {
  uint32_t writes = length.writes;
  Result<std::unique_ptr<WriteQueue>> queue = files.OpenQueue(row->mode, row->in_flight);
  if (!queue.ok()) {
    row->status = queue.status();
    return;
  }
  std::vector<Clock::time_point> submitted(writes);
  std::vector<uint32_t> slots(writes);
  std::vector<uint32_t> free_slots(row->in_flight);
  std::iota(free_slots.begin(), free_slots.end(), 0u);
  std::vector<double> micros;
  std::vector<Completion> completions;
  const Clock::time_point start = Clock::now();
  for (uint32_t next = 0; micros.size() < writes;) {
    for (; next < writes && !free_slots.empty(); ++next) {
      slots[next] = free_slots.back();
      free_slots.pop_back();
      const uint8_t* const bytes = content.Next(slots[next], row->bytes);
      submitted[next] = Clock::now();
      const uint64_t offset = uint64_t{next} * row->bytes % scratch.filled;
      queue.value()->Submit(scratch.file, bytes, row->bytes, offset, scratch.alignment, next);
    }
    completions.clear();
    queue.value()->Reap(true, &completions);
    const Clock::time_point now = Clock::now();
    for (const Completion& completion : completions) {
      if (!completion.status.ok()) row->status = completion.status;
      free_slots.push_back(slots[completion.tag]);
      micros.push_back(MicrosBetween(submitted[completion.tag], now));
    }
    if (next >= kMinWrites && HasTimedOut(start, length.millis)) writes = next;
  }
  if (!row->status.ok()) return;
  row->writes_per_second = writes * 1e6 / MicrosBetween(start, Clock::now());
  std::sort(micros.begin(), micros.end());
  row->p50_micros = micros[micros.size() / 2];
  row->p99_micros = micros[micros.size() * 99 / 100];
}

// Writes the scratch file in pieces of `chunk` bytes, until it is full or `millis` milliseconds have passed.
Status Fill(Scratch& scratch, ProbeContent& content, size_t chunk, uint64_t millis) {
  if (Status status = scratch.file.Allocate(kScratchBytes); !status.ok()) return status;
  const Clock::time_point start = Clock::now();
  // Even on a slow disk, fill enough for the deepest queue, so that writes in flight never overlap.
  const uint64_t min = kDepths[3] * chunk;
  for (; scratch.filled < kScratchBytes && (scratch.filled < min || !HasTimedOut(start, millis));
       scratch.filled += chunk) {
    const uint8_t* const bytes = content.Next(0, chunk);
    if (Status status = WriteFully(scratch.file, bytes, chunk, scratch.filled, scratch.alignment); !status.ok())
      return status;
  }
  return scratch.file.Sync();
}

}  // namespace

Result<DiskProbe> ProbeDisk(FileSystem& files, const std::string& directory, ProbeLength length) {
  Result<std::unique_ptr<DirectoryLock>> lock = files.Lock(JoinPath(directory, "LOCK"));
  if (!lock.ok()) return lock.status();
  Result<Volume> volume = files.Describe(directory);
  if (!volume.ok()) return volume.status();
  const uint32_t alignment = volume.value().alignment;
  Result<std::unique_ptr<File>> file =
      files.Open(JoinPath(directory, kPrepareName), OpenMode::kCreateOrReplace, volume.value().direct);
  if (!file.ok()) return file.status();
  Scratch scratch{*file.value(), alignment};
  ProbeContent content;
  if (Status status = Fill(scratch, content, kSizes[3], kFillMeasurements * length.millis); !status.ok()) return status;
  DiskProbe probe{volume.value(), {}};
  for (const uint32_t size : kSizes) {
    for (const WriteMode mode : {WriteMode::kSync, WriteMode::kDataSync, WriteMode::kRing}) {
      for (const uint32_t depth : kDepths) {
        if (depth > 1 && mode != WriteMode::kRing) continue;
        ProbedWrites row{mode, depth, std::max(size, alignment), 0, 0, 0, CheckSynced(volume.value(), mode)};
        const uint64_t times = size == kSizes[3] && depth >= kDepths[2] ? kBandwidthMeasurements : 1;
        if (row.status.ok()) Measure(files, scratch, content, {length.writes, times * length.millis}, &row);
        probe.rows.push_back(row);
      }
    }
  }
  return probe;
}

}  // namespace scriptorium
