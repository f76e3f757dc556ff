// Tests the zeros that the journal writes ahead of the log to make small writes cheaper: when it writes them, and that
// they never overwrite a block.
#include <thread>

#include "test/support/full_disk.h"
#include "test/support/scratch.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

constexpr uint64_t kSegmentBytes = 8 << 20;
constexpr uint32_t kSmall = 100;
constexpr uint32_t kLarge = 60 << 10;

// Counts the blocks that land in a hole, where a real disk needs a second flush.
class CountingQueue final : public WriteQueue {
 public:
  explicit CountingQueue(int& in_holes) : in_holes_(in_holes) {}
  void Submit(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment, uint64_t tag) override {
    const Hole hole = file.NextHole(offset);
    if (hole.begin < hole.end && hole.begin < offset + bytes) ++in_holes_;
    queue_->Submit(file, from, bytes, offset, alignment, tag);
  }
  void Reap(bool wait, std::vector<Completion>* completions) override { queue_->Reap(wait, completions); }

 private:
  int& in_holes_;
  const std::unique_ptr<WriteQueue> queue_ = BlockingWriteQueue(WriteMode::kSync);
};

// A journal on the simulated disk that has just left its first segment, which has zeros from the start.
struct Growing {
  Growing() : Growing(kSegmentBytes, false) {
    while (journal->stats().segments < 2) Append(1, kLarge);
  }
  Growing(uint64_t segment_bytes, bool defers_zeros) {
    FormatOptions format = TinyFormat();
    format.segment_bytes = segment_bytes;
    format.defers_zeros = defers_zeros;
    CHECK_OK(Journal::Format(*disk, format));
    Open();
  }
  void Open() {
    disk->UseQueues([this] { return std::make_unique<CountingQueue>(in_holes); });
    recorder = Recorder();
    Result<std::unique_ptr<Journal>> opened = Journal::Open(*disk, TinyOpen(), recorder);
    CHECK_OK(opened.status());
    journal = std::move(opened.value());
  }
  void CutPower(uint64_t seed) {
    std::unique_ptr<FaultFileSystem> after = disk->AfterCrash(Survival::kRandom, seed);
    journal.reset();
    disk = std::move(after);
    Open();
  }
  // Appends one block after the other. Returns how many of them landed in a hole.
  int Append(int blocks, uint32_t bytes) {
    in_holes = 0;
    for (int block = 0; block < blocks; ++block) {
      const Bytes batch = MakeBatch(0, 1, model.Tail(0) + 1, 1, bytes);
      CHECK_OK(journal->Append(batch).status());
      model.Append(batch);
      while (journal->Drive(true)) continue;
    }
    return in_holes;
  }

  std::unique_ptr<FaultFileSystem> disk = std::make_unique<FaultFileSystem>(1);
  int in_holes = 0;
  Recorder recorder;
  Model model;
  std::unique_ptr<Journal> journal;
};

// A new journal on the simulated disk, whose first segment has zeros only at its beginning.
struct Fresh : Growing {
  static constexpr uint64_t kBytes = 2 << 20;

  Fresh() : Growing(kBytes, true) {}
  void Rest(uint32_t files) {
    journal->PrepareWhileIdle(files);
    while (journal->Drive(true)) continue;
  }
  // Appends large blocks until the journal has begun the segment `number`. Returns how many of them landed in a hole.
  int AppendInto(uint64_t number) {
    int blocks_in_holes = 0;
    while (journal->stats().segments < number) blocks_in_holes += Append(1, kLarge);
    return blocks_in_holes + Append(1, kLarge);
  }
};

}  // namespace

TEST("the journal writes no zeros ahead of large blocks") {
  Growing log;
  CHECK(log.Append(300, kLarge) >= 300);
  CHECK(log.journal->stats().segments >= 4);
}

TEST("the journal starts writing zeros when blocks become small, and stops when they become large again") {
  Growing log;
  CHECK(log.Append(400, kSmall) > 0);
  CHECK_EQUAL(log.Append(600, kSmall), 0);
  CHECK_EQUAL(log.journal->stats().segments, uint64_t{2});
  log.Append(100, kLarge);
  CHECK(log.Append(100, kLarge) >= 100);
  CHECK(Describe(*log.journal) == log.model.Describe());
}

TEST("in a young journal, the zeros advance fast enough to fill a segment of twice the size in time") {
  FaultFileSystem disk(1);
  FormatOptions format = TinyFormat();
  format.first_segment_bytes = kSmallSegmentBytes;
  format.segment_bytes = 64 << 20;
  CHECK_OK(Journal::Format(disk, format));
  Recorder recorder;
  const auto journal = std::move(Journal::Open(disk, TinyOpen(), recorder).value());
  constexpr Position kReached{2, 2 << 20};
  const auto end = [&] { return journal->VisitIndex([](const LogIndex&, Position durable) { return durable; }); };
  for (uint64_t index = 1; end() < kReached; ++index) {
    CHECK_OK(journal->Append(MakeBatch(0, 1, index, 1, 12'000)).status());
    while (journal->Drive(true)) continue;
  }
  const auto file = disk.Open(JoinPath(kDirectory, SegmentName(kReached.segment)), OpenMode::kRead, false);
  // The next segment exists only for the last three quarters of the current one.
  CHECK(file.value()->NextHole(kReached.offset).begin >= kReached.offset * 2 * 4 / 3);
}

TEST("a power cut while zeros are unflushed loses no record, and zero filling resumes afterwards") {
  Growing log;
  for (uint64_t seed = 1; seed <= 3; ++seed) {
    log.Append(400, kSmall);
    CHECK_EQUAL(log.Append(50, kSmall), 0);
    log.CutPower(seed);
    CHECK(Describe(*log.journal) == log.model.Describe());
  }
}

TEST("a stalled write of zeros delays only a block that would overlap it") {
  if (!RingIsHere()) return;
  const Scratch scratch;
  FormatOptions format = TinyFormat();
  format.directory = scratch.path();
  format.segment_bytes = kSegmentBytes;
  FullDisk disk(PosixFileSystem(), true);
  CHECK_OK(Journal::Format(disk, format));
  Durable durable;
  const OpenOptions options = Options(scratch, WriteMode::kRing, DrivenBy::kCaller);
  Result<std::unique_ptr<Journal>> opened = Journal::Open(disk, options, durable);
  CHECK_OK(opened.status());
  Journal& journal = *opened.value();
  Model model;
  const auto append = [&](uint32_t bytes) {
    const Bytes batch = MakeBatch(0, 1, model.Tail(0) + 1, 1, bytes);
    model.Append(batch);
    Result<uint64_t> write_sequence = journal.Append(batch);
    CHECK_OK(write_sequence.status());
    journal.Drive(false);
    return write_sequence.value();
  };
  for (int block = 0; block < 17; ++block) DriveUntil(journal, durable, append(512 << 10));
  disk.zeros_latch().Shut();
  for (int block = 0; !disk.zeros_latch().holds(); ++block) {
    CHECK(block < 1000);
    DriveUntil(journal, durable, append(kSmall));
  }
  DriveUntil(journal, durable, append(kSmall));
  const uint64_t write_sequence = append(2 * ZeroFiller::kGapBytes);
  while (journal.Drive(true)) continue;
  CHECK(durable.durable < write_sequence);
  disk.zeros_latch().Open();
  DriveUntil(journal, durable, write_sequence);
  CHECK_OK(journal.Close());
  Durable again;
  Result<std::unique_ptr<Journal>> reopened = Journal::Open(disk, options, again);
  CHECK_OK(reopened.status());
  CHECK(Describe(*reopened.value()) == model.Describe());
}

TEST("a journal whose zeros are deferred writes into holes, unless it has been idle") {
  Fresh hurried;
  CHECK_EQUAL(hurried.Append(10, kLarge), 0);
  CHECK(hurried.Append(15, kLarge) > 0);
  Fresh rested;
  rested.Rest(1);
  rested.Rest(0);
  CHECK_EQUAL(rested.journal->stats().free_segments, uint64_t{0});
  CHECK_EQUAL(rested.Append(25, kLarge), 0);
}

TEST("an idle journal prepares free segments, and after a restart no block of theirs lands in a hole") {
  Fresh log;
  log.Rest(3);
  CHECK_EQUAL(log.journal->stats().free_segments, uint64_t{2});
  CHECK_OK(log.journal->Close());
  log.Open();
  CHECK_EQUAL(log.AppendInto(3), 0);
  CHECK_EQUAL(log.journal->stats().free_segments, uint64_t{0});
  CHECK(log.AppendInto(4) > 0);
  log.CutPower(1);
  CHECK(Describe(*log.journal) == log.model.Describe());
}

TEST("a prepared free segment becomes a segment without being filled again") {
  const auto writes_to_free_segments = [](uint32_t files) {
    Fresh log;
    log.Rest(files);
    log.Rest(0);
    const uint64_t before = log.disk->operations();
    log.AppendInto(2);
    int writes = 0;
    for (uint64_t at = before + 1; at <= log.disk->operations(); ++at) writes += log.disk->SiteOf(at) == "write spare-";
    return writes;
  };
  CHECK_EQUAL(writes_to_free_segments(1), 1);
  CHECK_EQUAL(writes_to_free_segments(2), 1);
}

TEST("an idle journal writes no zeros after large blocks, until small blocks outweigh them") {
  Growing log;
  const auto operations_of_a_rest = [&] {
    const uint64_t before = log.disk->operations();
    log.journal->PrepareWhileIdle(4);
    while (log.journal->Drive(true)) continue;
    log.journal->PrepareWhileIdle(0);
    return log.disk->operations() - before;
  };
  CHECK_EQUAL(operations_of_a_rest(), uint64_t{0});
  CHECK(log.Append(20, kLarge) >= 20);
  log.Append(30, kSmall);
  CHECK_EQUAL(operations_of_a_rest(), uint64_t{0});
  log.Append(150, 16 << 10);
  CHECK(operations_of_a_rest() > 0);
  CHECK_EQUAL(log.Append(40, kLarge), 0);
}

TEST("an idle journal prepares no more free segments than it may keep") {
  Fresh log;
  log.Rest(10);
  CHECK_EQUAL(log.journal->stats().free_segments, uint64_t{TinyOpen().max_free_segments});
}

TEST("prepared free segments that were given up are not prepared again") {
  Fresh log;
  log.Rest(3);
  log.journal->GiveUpFreeSegments();
  log.Rest(3);
  CHECK_EQUAL(log.journal->stats().free_segments, uint64_t{0});
}

TEST("a disk without room for a prepared free segment is no shortage for the journal") {
  Fresh log;
  log.disk->SetFull(true);
  log.Rest(3);
  CHECK_EQUAL(log.journal->stats().free_segments, uint64_t{0});
  CHECK_OK(log.journal->space());
  CHECK_EQUAL(log.Append(3, kSmall), 0);
}

TEST("a power cut or an error at any step of an idle journal loses no record, and leaves usable files") {
  for (const Fault fault : {Fault::kCrash, Fault::kError, Fault::kNoSpace}) {
    for (uint64_t step = 1;; ++step) {
      Fresh log;
      log.Append(2, kSmall);
      const uint64_t planned = log.disk->operations() + step;
      log.disk->Plan(planned, fault);
      log.Rest(2);
      if (log.disk->operations() < planned) {
        CHECK(step > 10);
        break;
      }
      if (fault == Fault::kCrash) log.CutPower(step);
      CHECK(Describe(*log.journal) == log.model.Describe());
      log.Rest(step % 2 == 0 ? 2 : 0);
      log.Append(40, kLarge);
      log.CutPower(step);
      CHECK(!log.journal->report().torn);
      CHECK(Describe(*log.journal) == log.model.Describe());
    }
  }
}

TEST("a journal with threads writes zeros only after a rest, and a stalled piece delays no block before it") {
  if (!RingIsHere()) return;
  const Scratch scratch;
  FormatOptions format = TinyFormat();
  format.directory = scratch.path();
  format.segment_bytes = kSegmentBytes;
  format.defers_zeros = true;
  FullDisk disk(PosixFileSystem(), true);
  CHECK_OK(Journal::Format(disk, format));
  Durable durable;
  const auto opening_at = std::chrono::steady_clock::now();
  Result<std::unique_ptr<Journal>> opened =
      Journal::Open(disk, Options(scratch, WriteMode::kRing, DrivenBy::kCaller), durable);
  CHECK_OK(opened.status());
  Journal& journal = *opened.value();
  disk.zeros_latch().Shut();
  journal.PrepareWhileIdle(2);
  while (!disk.zeros_latch().holds()) std::this_thread::sleep_for(std::chrono::milliseconds(1));
  CHECK(std::chrono::steady_clock::now() - opening_at >= ZeroFiller::kIdleAfter);
  Result<uint64_t> write_sequence = journal.Append(MakeBatch(0, 1, 1, 1, kSmall));
  CHECK_OK(write_sequence.status());
  DriveUntil(journal, durable, write_sequence.value());
  disk.zeros_latch().Open();
  CHECK_OK(journal.Close());
}
