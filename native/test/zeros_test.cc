// Tests the zeros that the journal writes ahead of the log to make small writes cheaper: when it writes them, and that
// they never overwrite a block.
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
  Growing() {
    FormatOptions format = TinyFormat();
    format.segment_bytes = kSegmentBytes;
    CHECK_OK(Journal::Format(*disk, format));
    Open();
    while (journal->stats().segments < 2) Append(1, kLarge);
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
