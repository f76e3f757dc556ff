// Tests a journal with real threads on a full disk, in every write mode, driven by its own thread or by the caller.
// The journal must report the shortage and continue without being reopened. These tests also run under ThreadSanitizer.
#include "test/support/full_disk.h"
#include "test/support/scratch.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

constexpr uint32_t kEntryBytes = 9000;

struct Setting {
  WriteMode mode;
  DrivenBy driven_by;
};

std::vector<Setting> Settings() {
  std::vector<Setting> settings;
  for (const WriteMode mode : {WriteMode::kRing, WriteMode::kDataSync, WriteMode::kSync}) {
    if (mode == WriteMode::kRing && !RingIsHere()) continue;
    for (const DrivenBy driven_by : {DrivenBy::kThread, DrivenBy::kCaller}) settings.push_back({mode, driven_by});
  }
  return settings;
}

uint64_t TailOf(const Journal& journal) {
  uint64_t tail = 0;
  journal.VisitSublog(0, [&](const Sublog& log) { tail = log.tail().index; });
  return tail;
}

// Returns `count` concatenated batches that continue the log.
Bytes Batches(const Journal& journal, int count) {
  Bytes all;
  for (int batch = 1; batch <= count; ++batch) {
    const Bytes one = MakeBatch(0, 1, TailOf(journal) + static_cast<uint64_t>(batch), 1, kEntryBytes);
    all.insert(all.end(), one.begin(), one.end());
  }
  return all;
}

// This many batches exceed one segment.
constexpr int kTooMany = 150;

// Appends kTooMany batches at once. `shortage` runs after their space was reserved, so the journal accepts them.
template <typename Shortage>
uint64_t AppendTooMuch(Journal& journal, Shortage shortage) {
  CHECK_OK(journal.Admit(kTooMany, Batches(journal, kTooMany).size()));
  shortage();
  Result<uint64_t> last = 0;
  for (int batch = 0; batch < kTooMany && last.ok(); ++batch) last = journal.Append(Batches(journal, 1));
  CHECK_OK(last.status());
  return last.value();
}

std::unique_ptr<Journal> MustOpen(FileSystem& disk, const Scratch& scratch, const Setting& setting, Durable& durable) {
  Result<std::unique_ptr<Journal>> opened =
      Journal::Open(disk, Options(scratch, setting.mode, setting.driven_by), durable);
  CHECK_OK(opened.status());
  return std::move(opened.value());
}

}  // namespace

TEST("S27: accepted batches wait when their reserved space is lost, and become durable once there is room") {
  for (const Setting& setting : Settings()) {
    const Scratch scratch;
    FormatScratch(scratch);
    FullDisk disk(PosixFileSystem());
    std::string holds;
    {
      Durable durable;
      const auto journal = MustOpen(disk, scratch, setting, durable);
      const uint64_t last = AppendTooMuch(*journal, [&] { disk.BreakPromises(); });
      DriveUntil(*journal, [&] { return durable.spaces == 1; });
      CHECK(journal->stats().no_space);
      Bytes one = Batches(*journal, 1);
      CHECK_CODE(journal->Append(one).status(), Code::kNoSpace);
      CHECK_CODE(journal->FinishAndAppend(one).status(), Code::kNoSpace);
      CHECK_CODE(journal->SaveHardState(0, {2, {}}).status(), Code::kNoSpace);
      CHECK(durable.durable < last);
      disk.SetFull(false);
      DriveUntil(*journal, durable, last);
      CHECK_EQUAL(durable.spaces.load(), 2);
      CHECK(!journal->stats().no_space);
      const Result<uint64_t> more = journal->Append(one);
      CHECK_OK(more.status());
      DriveUntil(*journal, durable, more.value());
      holds = Describe(*journal);
      CHECK_OK(journal->Close());
    }
    Durable durable;
    CHECK_EQUAL(Describe(*MustOpen(disk, scratch, setting, durable)), holds);
  }
}

TEST("S27: a journal with batches waiting for space fails to close and to reopen until space is freed") {
  for (const Setting& setting : Settings()) {
    const Scratch scratch;
    FormatScratch(scratch);
    FullDisk disk(PosixFileSystem());
    uint64_t kept = 0;
    {
      Durable durable;
      const auto journal = MustOpen(disk, scratch, setting, durable);
      AppendTooMuch(*journal, [&] { disk.BreakPromises(); });
      DriveUntil(*journal, [&] { return durable.spaces == 1; });
      // Only the durable batches can be read.
      Result<ReadPlan> plan = journal->PlanRead(0, 1, SIZE_MAX);
      CHECK_OK(plan.status());
      kept = plan.value().pieces.size();
      CHECK(kept > 0 && kept < kTooMany);
      durable.may_fail = Code::kNoSpace;
      CHECK_CODE(journal->Close(), Code::kNoSpace);
      CHECK_EQUAL(durable.failures.load(), 1);
    }
    Durable durable;
    const Status refused = Journal::Open(disk, Options(scratch, setting.mode, setting.driven_by), durable).status();
    CHECK_CODE(refused, Code::kNoSpace);
    CHECK(refused.message().find("free some disk space") != std::string::npos);
    disk.SetFull(false);
    const auto journal = MustOpen(disk, scratch, setting, durable);
    CHECK(TailOf(*journal) >= kept && TailOf(*journal) < kTooMany);
    const Result<uint64_t> more = journal->Append(Batches(*journal, 1));
    CHECK_OK(more.status());
    DriveUntil(*journal, durable, more.value());
  }
}

TEST("S27: the journal detects a full disk early enough to store votes, also after reopening") {
  for (const Setting& setting : Settings()) {
    const Scratch scratch;
    FormatScratch(scratch);
    FullDisk disk(PosixFileSystem());
    std::string holds;
    for (uint64_t term = 2; term < 4; ++term) {
      Durable durable;
      const auto journal = MustOpen(disk, scratch, setting, durable);
      if (term > 2) {
        CHECK_EQUAL(Describe(*journal), holds);
        CHECK(journal->stats().no_space);
      }
      disk.SetFull(true);
      Status status;
      while (status.ok()) {
        const Result<uint64_t> write_sequence = journal->Append(Batches(*journal, 1));
        status = write_sequence.status();
        if (write_sequence.ok()) DriveUntil(*journal, durable, write_sequence.value());
      }
      CHECK_CODE(status, Code::kNoSpace);
      const Result<uint64_t> vote = journal->SaveHardState(0, {term, Incarnation(1)});
      CHECK_OK(vote.status());
      DriveUntil(*journal, durable, vote.value());
      holds = Describe(*journal);
      CHECK_OK(journal->Close());
    }
    disk.SetFull(false);
    Durable durable;
    const auto journal = MustOpen(disk, scratch, setting, durable);
    CHECK(!journal->stats().no_space);
    const Result<uint64_t> more = journal->Append(Batches(*journal, 1));
    CHECK_OK(more.status());
    DriveUntil(*journal, durable, more.value());
  }
}

TEST("S27: a full disk keeps room for votes and truncations even when the background thread is stalled") {
  for (const Setting& setting : Settings()) {
    const Scratch scratch;
    FormatScratch(scratch);
    FullDisk disk(PosixFileSystem());
    Durable durable;
    auto journal = MustOpen(disk, scratch, setting, durable);
    const auto keep = [&](const Result<uint64_t>& write_sequence) {
      CHECK_OK(write_sequence.status());
      if (journal->event_descriptor() >= 0) journal->Drive(false);
      CHECK_OK(journal->blocked_on_space());
      DriveUntil(*journal, durable, write_sequence.value());
    };
    disk.latch().Shut();
    keep(journal->Append(Batches(*journal, 1)));
    DriveUntil(*journal, [&] { return disk.latch().holds(); });
    disk.SetFull(true);
    Result<uint64_t> write_sequence = journal->Append(Batches(*journal, 1));
    for (; write_sequence.ok(); write_sequence = journal->Append(Batches(*journal, 1))) {
      keep(write_sequence);
      CHECK(journal->stats().block_bytes < journal->stats().segment_bytes / 8 * 7);
    }
    CHECK_CODE(write_sequence.status(), Code::kNoSpace);
    Bytes many = Batches(*journal, kTooMany);
    CHECK_CODE(journal->AppendAll(many, 0).status(), Code::kNoSpace);
    const uint64_t tail = TailOf(*journal);
    for (uint64_t term = 2; term < 12; ++term) keep(journal->SaveHardState(0, {term, Incarnation(1)}));
    keep(journal->TruncateSuffix(0, tail));
    keep(journal->SaveCommitHint(0, {tail - 1, 1}));
    keep(journal->TruncatePrefix(0, {tail - 1, 1}));
    disk.latch().Open();
    CHECK_OK(journal->Close());
    // After a restart, the thread is stuck while it looks for space again.
    disk.latch().Shut();
    durable.durable = 0;
    journal = MustOpen(disk, scratch, setting, durable);
    DriveUntil(*journal, [&] { return disk.latch().holds(); });
    CHECK_CODE(journal->Append(Batches(*journal, 1)).status(), Code::kNoSpace);
    disk.list_latch().Shut();
    const Result<uint64_t> vote = journal->SaveHardState(0, {12, Incarnation(1)});
    if (journal->event_descriptor() < 0) DriveUntil(*journal, [&] { return disk.list_latch().holds(); });
    CHECK_OK(journal->blocked_on_space());
    disk.list_latch().Open();
    keep(vote);
    disk.latch().Open();
    CHECK_OK(journal->Close());
  }
}

TEST("S27: with a limit on the wait for space, a stalled allocation refuses batches and holds up no vote") {
  const Scratch scratch;
  FormatScratch(scratch);
  FullDisk disk(PosixFileSystem());
  Durable durable;
  OpenOptions options = Options(scratch, WriteMode::kSync, DrivenBy::kThread);
  options.max_space_wait = std::chrono::milliseconds(1);
  const auto journal = std::move(Journal::Open(disk, options, durable).value());
  DriveUntil(*journal, durable, journal->SaveHardState(0, {1, {}}).value());
  // The latch stalls the allocations of every thread but this one. `appender` stands for the fast path.
  disk.latch().Shut();
  const Bytes many = Batches(*journal, kTooMany);
  std::thread appender([&] { CHECK_CODE(journal->AppendAll(many, 0).status(), Code::kOverloaded); });
  DriveUntil(*journal, [&] { return disk.latch().holds(); });
  DriveUntil(*journal, durable, journal->SaveHardState(0, {2, Incarnation(1)}).value());
  appender.join();
  disk.latch().Open();
  DriveUntil(*journal, [&] { return journal->AppendAll(many, 0).ok(); });
  CHECK_OK(journal->Close());
}

TEST("S28: accepted batches wait while file descriptors are exhausted, and become durable afterwards") {
  for (const Setting& setting : Settings()) {
    const Scratch scratch;
    FormatScratch(scratch);
    FullDisk disk(PosixFileSystem());
    Durable durable;
    const auto journal = MustOpen(disk, scratch, setting, durable);
    // In the first round the next segment must be created. In the second it exists and must be opened.
    for (int round = 0; round < 2; ++round) {
      const int changed = durable.spaces;
      const uint64_t last = AppendTooMuch(*journal, [&] { disk.SetExhausted(true); });
      DriveUntil(*journal, [&] { return durable.spaces > changed; });
      CHECK(journal->stats().shortage == Code::kExhausted);
      CHECK_CODE(Journal::Open(disk, Options(scratch, setting.mode, setting.driven_by), durable).status(),
                 Code::kExhausted);
      disk.SetExhausted(false);
      DriveUntil(*journal, durable, last);
      CHECK(journal->stats().shortage == Code::kOk);
      // The last write triggered the preparation of the third segment.
      DriveUntil(*journal, [&] { return journal->stats().segments >= 3; });
    }
    const std::string holds = Describe(*journal);
    CHECK_OK(journal->Close());
    CHECK_EQUAL(Describe(*MustOpen(disk, scratch, setting, durable)), holds);
  }
}

TEST("S27: a full copy-on-write disk refuses both batches and votes until there is room again") {
  const Setting setting{WriteMode::kSync, DrivenBy::kThread};
  const Scratch scratch;
  FormatScratch(scratch);
  FullDisk disk(PosixFileSystem(), true);
  std::string holds;
  {
    Durable durable;
    const auto journal = MustOpen(disk, scratch, setting, durable);
    DriveUntil(*journal, durable, journal->Append(Batches(*journal, 1)).value());
    int changed = 0;
    // A seal or the background thread may hit the full disk first. The append is then refused, so try again.
    const auto append_to_full_disk = [&] {
      for (;;) {
        disk.SetFull(true);
        Result<uint64_t> write_sequence = journal->Append(Batches(*journal, 1));
        if (write_sequence.status().code() != Code::kNoSpace) return write_sequence;
        disk.SetFull(false);
        changed += 2;
        DriveUntil(*journal, [&] { return durable.spaces == changed; });
      }
    };
    const Result<uint64_t> last = append_to_full_disk();
    CHECK_OK(last.status());
    DriveUntil(*journal, [&] { return durable.spaces == changed + 1; });
    CHECK(journal->stats().no_space);
    CHECK_CODE(journal->blocked_on_space(), Code::kNoSpace);
    CHECK_CODE(journal->Append(Batches(*journal, 1)).status(), Code::kNoSpace);
    CHECK_CODE(journal->SaveHardState(0, {2, {}}).status(), Code::kNoSpace);
    CHECK(durable.durable < last.value());
    disk.SetFull(false);
    DriveUntil(*journal, durable, last.value());
    changed += 2;
    DriveUntil(*journal, [&] { return durable.spaces == changed; });
    const Result<uint64_t> vote = journal->SaveHardState(0, {2, {}});
    CHECK_OK(vote.status());
    DriveUntil(*journal, durable, vote.value());
    holds = Describe(*journal);
    CHECK_OK(append_to_full_disk().status());
    durable.may_fail = Code::kNoSpace;
    CHECK_CODE(journal->Close(), Code::kNoSpace);
  }
  disk.SetFull(false);
  Durable durable;
  CHECK_EQUAL(Describe(*MustOpen(disk, scratch, setting, durable)), holds);
}
