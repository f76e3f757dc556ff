// Tests the journal on the real disk in every write mode, driven by its own thread or by a caller that polls its event
// descriptor. These tests also run under ThreadSanitizer.
#include <thread>

#include "test/support/scratch.h"

using namespace scriptorium;
using namespace scriptorium::test;

TEST("S37 S38: batches that many threads append across segments survive a restart in every write mode") {
  for (const WriteMode mode : {WriteMode::kRing, WriteMode::kDataSync, WriteMode::kSync}) {
    if (mode == WriteMode::kRing && !RingIsHere()) continue;
    for (const DrivenBy driven_by : {DrivenBy::kThread, DrivenBy::kCaller}) {
      const Scratch scratch;
      FormatScratch(scratch);
      constexpr uint64_t kSublogs = 3;
      constexpr uint64_t kBatches = 300;
      std::string before;
      {
        Durable durable;
        Result<std::unique_ptr<Journal>> opened =
            Journal::Open(PosixFileSystem(), Options(scratch, mode, driven_by), durable);
        CHECK_OK(opened.status());
        Journal& journal = *opened.value();
        CHECK(journal.stats().write_mode == mode);
        CHECK_EQUAL(journal.event_descriptor() >= 0, mode == WriteMode::kRing && driven_by == DrivenBy::kCaller);
        std::atomic<uint64_t> last{0};
        std::vector<std::thread> appenders;
        for (uint64_t sublog = 0; sublog < kSublogs; ++sublog) {
          appenders.emplace_back([&, sublog] {
            for (uint64_t index = 1; index <= kBatches; ++index) {
              Result<uint64_t> write_sequence = journal.Append(MakeBatch(sublog, 1, index, 1, 40 + 97 * (index % 60)));
              CHECK_OK(write_sequence.status());
              uint64_t seen = last;
              while (seen < write_sequence.value() && !last.compare_exchange_weak(seen, write_sequence.value()))
                continue;
            }
          });
        }
        DriveUntil(journal, durable, kSublogs * kBatches);
        for (std::thread& appender : appenders) appender.join();
        DriveUntil(journal, durable, last);
        before = Describe(journal);
        CHECK_OK(journal.Close());
      }
      Durable durable;
      Result<std::unique_ptr<Journal>> again =
          Journal::Open(PosixFileSystem(), Options(scratch, mode, driven_by), durable);
      CHECK_OK(again.status());
      CHECK(again.value()->report().sealed);
      CHECK(Describe(*again.value()) == before);
    }
  }
}

TEST("a caller-driven journal writes a lingering block and then a seal when their timers expire") {
  if (!RingIsHere()) return;
  const Scratch scratch;
  FormatScratch(scratch);
  Durable durable;
  OpenOptions options = Options(scratch, WriteMode::kRing, DrivenBy::kCaller);
  options.batching = std::make_shared<LingerBatching>(BatchingPolicy::Micros(2000), 1 << 20);
  Result<std::unique_ptr<Journal>> opened = Journal::Open(PosixFileSystem(), options, durable);
  CHECK_OK(opened.status());
  Journal& journal = *opened.value();
  Result<uint64_t> write_sequence = journal.Append(MakeBatch(0, 1, 1, 1, 100));
  CHECK_OK(write_sequence.status());
  journal.Drive(false);
  CHECK_EQUAL(journal.stats().blocks, uint64_t{0});
  for (const uint64_t blocks : {1, 2}) {
    while (journal.stats().blocks < blocks) {
      pollfd ready{journal.event_descriptor(), POLLIN, 0};
      // The journal's timer reaps its own write if that has completed already. The ring then signals nothing.
      CHECK(poll(&ready, 1, 10'000) == 1 || journal.stats().blocks >= blocks);
      journal.Drive(false);
    }
  }
  CHECK_EQUAL(durable.durable.load(), write_sequence.value());
}

TEST("the journal keeps recent blocks in memory only after a reader has asked for them") {
  const Scratch scratch;
  FormatScratch(scratch);
  Durable durable;
  OpenOptions options = Options(scratch, WriteMode::kDataSync, DrivenBy::kThread);
  options.window_bytes = 64 << 10;
  Result<std::unique_ptr<Journal>> opened = Journal::Open(PosixFileSystem(), options, durable);
  CHECK_OK(opened.status());
  Journal& journal = *opened.value();
  uint64_t tail = 0;
  const auto append = [&] { DriveUntil(journal, durable, journal.Append(MakeBatch(1, 1, ++tail, 1, 10'000)).value()); };
  const auto is_last_in_memory = [&] {
    const ReadPlan plan = journal.PlanRead(1, tail, 1).value();
    return journal.ReadRecent(plan, std::vector<uint8_t>(plan.bytes).data());
  };
  for (int count = 0; count < 10; ++count) append();
  CHECK(!is_last_in_memory());
  for (int count = 0; count < 10; ++count) {
    append();
    CHECK(is_last_in_memory());
  }
}
