// Tests a journal without threads on a full disk: which writes are refused, which still fit into the reserve, and how
// the journal continues when there is room again.
#include "write/space.h"

#include "test/support/check.h"
#include "test/support/fixture.h"
#include "test/support/full_disk.h"
#include "test/support/verify.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

constexpr uint64_t kSegment = 1 << 20;
constexpr uint32_t kEntryBytes = 9000;

// A journal in segments of 1 MiB on a disk that can be full, without threads.
struct Fixture {
  explicit Fixture(uint64_t seed) : memory(seed), disk(memory) {
    FormatOptions format = TinyFormat();
    format.segment_bytes = kSegment;
    CHECK_OK(Journal::Format(disk, format));
    Open();
  }
  void Open() {
    journal.reset();
    recorder = Recorder();
    Result<std::unique_ptr<Journal>> opened = Journal::Open(disk, TinyOpen(), recorder);
    CHECK_OK(opened.status());
    journal = std::move(opened.value());
  }
  uint64_t Tail() {
    uint64_t tail = 0;
    journal->VisitSublog(0, [&](const Sublog& log) { tail = log.tail().index; });
    return tail;
  }
  void Finish() {
    while (journal->Drive(true)) continue;
  }
  Status Append(uint32_t entry_bytes = kEntryBytes) {
    const Status status = journal->Append(MakeBatch(0, 1, Tail() + 1, 1, entry_bytes)).status();
    Finish();
    return status;
  }
  // Makes the disk full, and appends until the journal refuses.
  void Fill() {
    disk.SetFull(true);
    Status status;
    while (status.ok()) status = Append();
    CHECK_CODE(status, Code::kNoSpace);
  }
  Status Vote(uint64_t term) {
    const Result<uint64_t> write_sequence = journal->SaveHardState(0, {term, Incarnation(static_cast<uint8_t>(term))});
    Finish();
    if (write_sequence.ok()) CHECK_EQUAL(recorder.durable, write_sequence.value());
    return write_sequence.status();
  }

  FaultFileSystem memory;
  FullDisk disk;
  Recorder recorder;
  std::unique_ptr<Journal> journal;
};

}  // namespace

TEST("retries on a full disk back off exponentially up to a limit, and reset when space is freed") {
  const Status full(Code::kNoSpace, "full");
  const Space::Clock::time_point now{std::chrono::hours(1)};
  Space space;
  CHECK(!space.is_short());
  CHECK(!space.Tried(Status(Code::kIoError, "another failure"), now));
  CHECK(!space.is_short());
  CHECK(space.Tried(full, now));
  CHECK_CODE(space.shortage(), Code::kNoSpace);
  CHECK(space.next_try() == now + Space::kFirstPause);
  CHECK(!space.Tried(full, now));
  CHECK(space.next_try() == now + 2 * Space::kFirstPause);
  CHECK(!space.Tried(Status(Code::kIoError, "another failure"), now));
  CHECK(space.is_short());
  CHECK(space.next_try() == now + 4 * Space::kFirstPause);  // Other failures back off too.
  for (int tries = 0; tries < 20; ++tries) CHECK(!space.Tried(full, now));
  CHECK(space.next_try() == now + Space::kLongestPause);
  space.Freed();
  CHECK(space.next_try() <= now);
  CHECK(!space.Tried(full, now));
  CHECK(space.next_try() == now + Space::kFirstPause);
  CHECK(space.Tried(Status(), now));
  CHECK(!space.is_short());
  CHECK(!space.Tried(Status(), now));
}

TEST("the reserve of a segment is 256 minimal blocks, but at most an eighth of the segment") {
  CHECK_EQUAL(ReservedBytes(64 << 20, 4096), uint64_t{1 << 20});
  CHECK_EQUAL(ReservedBytes(16 << 20, 4096), uint64_t{1 << 20});
  CHECK_EQUAL(ReservedBytes(16 << 20, 64 << 10), uint64_t{2 << 20});
  CHECK_EQUAL(ReservedBytes(64 << 10, 4096), uint64_t{8 << 10});
}

TEST("S27: a full disk refuses only batches, and only until there is room again") {
  Fixture full(31);
  full.Fill();
  const std::string before = Describe(*full.journal);
  const uint64_t tail = full.Tail();
  CHECK(tail > 60);
  CHECK_EQUAL(full.recorder.spaces, 1);
  CHECK(full.journal->stats().no_space);
  CHECK(full.journal->space().message().find(kDirectory) != std::string::npos);
  // Every way of appending a batch is refused.
  CHECK_CODE(full.Append(), Code::kNoSpace);
  Bytes several = MakeBatch(0, 1, tail + 1, 1, kEntryBytes);
  const Bytes second = MakeBatch(7, 1, 1, 1, kEntryBytes);
  several.insert(several.end(), second.begin(), second.end());
  CHECK_CODE(full.journal->FinishAndAppend(several).status(), Code::kNoSpace);
  CHECK_CODE(full.journal->Admit(2, several.size()), Code::kNoSpace);
  // An oversized batch still gets its usual error.
  CHECK_CODE(full.Append(kSegment - 8192), Code::kTooLarge);
  CHECK_EQUAL(Describe(*full.journal), before);
  // Votes and truncations still fit.
  CHECK_OK(full.journal->Admit(0, 0));
  for (uint64_t term = 2; term < 8; ++term) CHECK_OK(full.Vote(term));
  CHECK_OK(full.journal->TruncateSuffix(0, tail).status());
  CHECK_OK(full.journal->TruncatePrefix(0, {2, 1}).status());
  full.Finish();
  CHECK_EQUAL(full.recorder.failures, 0);
  CHECK_CODE(full.Append(), Code::kNoSpace);
  const std::string holds = Describe(*full.journal);
  const auto killed = full.memory.AfterRestart();
  {
    Recorder recorder;
    CHECK_EQUAL(Describe(*Journal::Open(*killed, TinyOpen(), recorder).value()), holds);
  }

  full.disk.SetFull(false);
  CHECK_OK(full.Append());
  CHECK_EQUAL(full.recorder.spaces, 2);
  CHECK(!full.journal->stats().no_space);
  several = second;
  CHECK_OK(full.journal->FinishAndAppend(several).status());
  for (int batch = 0; batch < 120; ++batch) CHECK_OK(full.Append());
  const std::string after = Describe(*full.journal);
  CHECK_OK(full.journal->Close());
  full.Open();
  CHECK_EQUAL(Describe(*full.journal), after);
}

TEST("S27: votes are refused once the reserve is used up, and earlier votes are kept") {
  Fixture full(32);
  full.Fill();
  uint64_t term = 2;
  while (full.Vote(term).ok()) ++term;
  // In segments of this size the reserve is an eighth, and each vote takes a page of it.
  CHECK(term > 20);
  CHECK_CODE(full.Vote(term), Code::kNoSpace);
  CHECK_CODE(full.journal->Admit(0, 0), Code::kNoSpace);
  CHECK_EQUAL(full.recorder.failures, 0);
  const std::string holds = Describe(*full.journal);
  CHECK_OK(full.journal->Close());
  full.Open();
  CHECK_EQUAL(Describe(*full.journal), holds);
  CHECK_CODE(full.Vote(term), Code::kNoSpace);
  full.disk.SetFull(false);
  CHECK_OK(full.Vote(term));
  CHECK_OK(full.Append());
}

TEST("an overloaded journal still accepts votes and a batch that it has already admitted") {
  Fixture slow(35);
  const Bytes batch = MakeBatch(0, 1, 1, 1, kEntryBytes);
  uint64_t index = 0;
  while (slow.journal->Admit(1, batch.size() + 200).ok()) {
    CHECK_OK(slow.journal->Append(MakeBatch(1, 1, ++index, 1, 1)).status());
  }
  CHECK_OK(slow.journal->Admit(1, batch.size()));
  for (uint64_t term = 2; term < 12; ++term) CHECK_OK(slow.journal->SaveHardState(0, {term, {}}).status());
  CHECK_OK(slow.journal->Append(batch).status());
  CHECK_CODE(slow.journal->Append(MakeBatch(1, 1, ++index, 1, 1)).status(), Code::kOverloaded);
  CHECK_CODE(slow.journal->Admit(0, 0), Code::kOverloaded);
  slow.Finish();
  CHECK_OK(slow.journal->Admit(0, 0));
}

TEST("S27: a full disk during the probe for write modes does not change the chosen mode") {
  OpenOptions options = TinyOpen();
  options.write_mode = std::nullopt;
  uint64_t probe_write = 0;
  for (int round = 0; round < 2; ++round) {
    FaultFileSystem disk(36);
    CHECK_OK(Journal::Format(disk, TinyFormat()));
    const uint64_t formatted = disk.operations();
    if (probe_write > 0) disk.Plan(probe_write, Fault::kNoSpace);
    Recorder recorder;
    CHECK(Journal::Open(disk, options, recorder).value()->stats().write_mode == WriteMode::kRing);
    for (probe_write = formatted + 1; disk.SiteOf(probe_write) != "durable write prepare.tmp";) ++probe_write;
  }
}

TEST("S27: truncating a prefix lets appends continue on a disk that stays full") {
  Fixture full(33);
  while (full.journal->stats().segments < 3) CHECK_OK(full.Append());
  full.Fill();
  const int asked = full.disk.asked();
  CHECK_OK(full.journal->TruncatePrefix(0, {full.Tail(), 1}).status());
  full.Finish();
  CHECK_EQUAL(full.journal->stats().segments, uint64_t{1});
  CHECK_EQUAL(full.journal->stats().free_segments, uint64_t{2});
  for (int batch = 0; batch < 100; ++batch) CHECK_OK(full.Append());
  CHECK_EQUAL(full.disk.asked(), asked);
  CHECK(!full.journal->stats().no_space);
  CHECK_EQUAL(full.recorder.failures, 0);
}

TEST("S27 S46: a truncated log's space is reused on a full disk although every segment holds a live batch") {
  Fixture full(34);
  uint64_t quiet = 0;
  for (uint64_t segments = 0; segments < 8;) {
    CHECK_OK(full.Append());
    if (full.journal->stats().segments == segments) continue;
    segments = full.journal->stats().segments;
    CHECK_OK(full.journal->Append(MakeBatch(++quiet, 1, 1, 1, 5)).status());
  }
  full.Fill();
  const int asked = full.disk.asked();
  CHECK_OK(full.journal->TruncatePrefix(0, {full.Tail(), 1}).status());
  full.Finish();
  for (int batch = 0; batch < 100; ++batch) CHECK_OK(full.Append());
  CHECK_EQUAL(full.disk.asked(), asked);
  CHECK_EQUAL(full.recorder.failures, 0);
  const std::string holds = Describe(*full.journal);
  CHECK(holds.find("sublog 8 start 0/0 tail 1/1") != std::string::npos);
  CHECK_OK(full.journal->Close());
  full.Open();
  CHECK_EQUAL(Describe(*full.journal), holds);
}

TEST("S27 S46: acknowledged records survive a disk that becomes full at any allocation") {
  int refusals = 0;
  // The first run has no full disk, and counts the allocations.
  int asked = 0;
  for (int from = 0; from <= asked; ++from) {
    FaultFileSystem memory(42);
    FullDisk disk(memory);
    disk.FillAt(from == 0 ? INT32_MAX : from);
    Workload workload(disk, [&memory] { return memory.operations(); });
    const Status status = workload.Run();
    if (from == 0) asked = disk.asked();
    // Formatting fails without the first segment. After that, the workload skips the writes that are refused.
    if (from == 1) {
      CHECK_CODE(status, Code::kNoSpace);
    } else {
      CHECK_OK(status);
      CHECK_EQUAL(workload.failures(), 0);
      refusals += workload.refusals();
    }
    for (const Survival survival : {Survival::kNothing, Survival::kEverything, Survival::kRandom}) {
      Verify(*memory.AfterCrash(survival, static_cast<uint64_t>(from)), workload.history(), true);
    }
  }
  std::printf("# space was asked for %d times, and something refused %d times\n", asked, refusals);
  CHECK(asked > 2);
  CHECK(refusals > 5);
}
