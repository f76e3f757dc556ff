// Tests compaction: the journal moves live batches out of mostly unneeded segments, so that disk usage follows the
// amount of live data.
#include <atomic>
#include <functional>
#include <thread>

#include "test/support/check.h"
#include "test/support/fixture.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

struct Listener final : JournalListener {
  void OnDurable(uint64_t) override {}
  void OnFailure(const Status& status) override { CHECK_OK(status); }
  void OnDamage(const DamagedRange& range) override { damage.push_back(range); }
  std::vector<DamagedRange> damage;
};

struct Fixture {
  Fixture() {
    CHECK_OK(Journal::Format(disk, TinyFormat()));
    Open();
  }
  void Open() {
    journal.reset();
    Result<std::unique_ptr<Journal>> opened = Journal::Open(disk, TinyOpen(), listener);
    CHECK_OK(opened.status());
    journal = std::move(opened.value());
  }
  void Reopen() {
    CHECK_OK(journal->Close());
    Open();
  }
  void Finish() {
    while (journal->Drive(true)) continue;
  }
  // Fills this many segments from a busy log, and puts one batch of a different quiet log into each.
  void LeaveLiveBatches(uint64_t segments) {
    for (uint64_t segment = 0; segment < segments; ++segment) {
      CHECK_OK(journal->Append(Quiet(++quiet)).status());
      for (int batch = 0; batch < 8; ++batch) {
        CHECK_OK(journal->Append(MakeBatch(0, 1, ++busy, 1, 9000)).status());
        Finish();
      }
      Finish();
    }
  }
  void DropBusy() {
    CHECK_OK(journal->TruncatePrefix(0, {busy, 1}).status());
    Finish();
  }
  // Calls `read` again and again on other threads, while compaction moves the batch of the first quiet log.
  void MoveWhileReading(const std::function<void()>& read) {
    // With many readers, some are waiting for the journal's mutex from before a copy is durable until the index has it.
    constexpr int kReaders = 8;
    const uint32_t segment = PlaceOf(1).segment;
    std::atomic<int> started = 0;
    std::atomic<bool> is_over = false;
    std::vector<std::thread> readers;
    for (int reader = 0; reader < kReaders; ++reader) {
      readers.emplace_back([&] {
        ++started;
        while (!is_over) read();
      });
    }
    while (started < kReaders) std::this_thread::yield();
    DropBusy();
    is_over = true;
    for (std::thread& reader : readers) reader.join();
    CHECK(PlaceOf(1).segment > segment);
  }
  static Bytes Quiet(uint64_t sublog) { return MakeBatch(sublog, 1, 1, 2, 40); }
  ReadPlan::Piece PlaceOf(uint64_t sublog) {
    ReadPlan::Piece piece{};
    journal->VisitSublog(sublog, [&](const Sublog& log) {
      const BatchEntry& entry = log.batches().at(0);
      piece = {sublog, 1, entry.segment, entry.offset, entry.bytes};
    });
    return piece;
  }
  Status Read(uint64_t sublog) {
    Result<ReadPlan> plan = journal->PlanRead(sublog, 1, SIZE_MAX);
    if (!plan.ok()) return plan.status();
    Bytes bytes(plan.value().bytes);
    Status status = journal->Read(plan.value(), bytes.data());
    if (status.ok()) CHECK(bytes == Quiet(sublog));
    return status;
  }

  FaultFileSystem disk{21};
  Listener listener;
  std::unique_ptr<Journal> journal;
  uint64_t busy = 0;
  uint64_t quiet = 0;
};

}  // namespace

TEST("S46: compaction frees segments that hold one live batch each, and then stops writing") {
  Fixture logs;
  logs.LeaveLiveBatches(30);
  CHECK(logs.journal->stats().segments >= 30);
  logs.DropBusy();
  CHECK(logs.journal->stats().segments <= 3);
  const uint64_t blocks = logs.journal->stats().blocks;
  logs.Finish();
  CHECK_EQUAL(logs.journal->stats().blocks, blocks);
  const std::string holds = Describe(*logs.journal);
  // Reopening must not add segments either.
  for (int round = 0; round < 5; ++round) {
    logs.Reopen();
    logs.Finish();
    CHECK_EQUAL(Describe(*logs.journal), holds);
    CHECK(logs.journal->stats().segments <= 3);
  }
  for (uint64_t sublog = 1; sublog <= logs.quiet; ++sublog) CHECK_OK(logs.Read(sublog));
}

TEST("readers on other threads always find a durable batch while compaction moves it") {
  for (int round = 0; round < 10; ++round) {
    Fixture logs;
    logs.LeaveLiveBatches(6);
    logs.MoveWhileReading([&] {
      CHECK_OK(logs.journal->PlanRead(1, 1, SIZE_MAX).status());
      logs.journal->VisitIndex(
          [](const LogIndex& index, Position end) { CHECK_OK(PlanThrough(index, end, 1, 2, SIZE_MAX).status()); });
    });
  }
}

TEST("a read with an outdated plan finds its batch while compaction moves that batch again") {
  Fixture logs;
  logs.LeaveLiveBatches(6);
  const ReadPlan outdated = logs.journal->PlanRead(1, 1, SIZE_MAX).value();
  const Bytes expected = Fixture::Quiet(1);
  for (int round = 0; round < 20; ++round) {
    logs.MoveWhileReading([&] {
      Bytes bytes(outdated.bytes);
      CHECK_OK(logs.journal->Read(outdated, bytes.data()));
      CHECK(bytes == expected);
    });
    logs.LeaveLiveBatches(6);
  }
}

TEST("S46: compaction moves batches only out of mostly unneeded segments, and moves each batch once") {
  Fixture logs;
  // One batch of each pair stays live, so the segments are half full.
  uint64_t index = 0;
  for (int pair = 0; pair < 100; ++pair) {
    CHECK_OK(logs.journal->Append(MakeBatch(5, 1, ++index, 1, 9000)).status());
    CHECK_OK(logs.journal->Append(MakeBatch(0, 1, ++logs.busy, 1, 9000)).status());
    logs.Finish();
  }
  const uint64_t segments = logs.journal->stats().segments;
  const uint64_t written = logs.journal->stats().block_bytes;
  logs.DropBusy();
  CHECK(logs.journal->stats().segments >= segments);
  CHECK(logs.journal->stats().block_bytes < written + 20'000);
  // Now a tenth of the data is live. Compaction moves all of that tenth, once.
  CHECK_OK(logs.journal->TruncatePrefix(5, {80, 1}).status());
  logs.Finish();
  CHECK(logs.journal->stats().segments < segments / 2);
  CHECK(logs.journal->stats().block_bytes < written + 400'000);
}

TEST("S46 S53: compaction moves a damaged batch, which stays damaged until it is repaired") {
  Fixture logs;
  logs.LeaveLiveBatches(12);
  // Damages the content of one batch and the header of another.
  constexpr uint64_t kDamaged[] = {2, 5};
  const size_t locations[] = {70, 34};
  for (int which = 0; which < 2; ++which) {
    const ReadPlan::Piece piece = logs.PlaceOf(kDamaged[which]);
    const std::string path = JoinPath(kDirectory, SegmentName(piece.segment));
    Bytes bytes = logs.disk.Content(path);
    bytes[piece.offset + locations[which]] ^= 0x10;
    logs.disk.SetContent(path, bytes);
  }
  logs.DropBusy();
  CHECK(logs.journal->stats().segments <= 3);
  CHECK_EQUAL(logs.listener.damage.size(), 2U);
  for (int round = 0; round < 2; ++round) {
    for (const uint64_t sublog : kDamaged) CHECK_CODE(logs.Read(sublog), Code::kCorrupt);
    CHECK_EQUAL(logs.journal->Damage().size(), 2U);
    CHECK_OK(logs.Read(3));
    logs.Reopen();
  }
  for (const uint64_t sublog : kDamaged) {
    CHECK_CODE(logs.Read(sublog), Code::kCorrupt);
    CHECK_OK(logs.journal->Repair(Fixture::Quiet(sublog)).status());
    logs.Finish();
    CHECK_OK(logs.Read(sublog));
  }
  logs.Reopen();
  for (uint64_t sublog = 1; sublog <= logs.quiet; ++sublog) CHECK_OK(logs.Read(sublog));
}
