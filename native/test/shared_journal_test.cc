// Tests a scribe's journal that several shards share: batches are stamped with the number of their log, a log can be
// deleted, and a quiet log keeps no old segment alive, even through power cuts and on a full disk.
#include <algorithm>

#include "test/support/check.h"
#include "test/support/fixture.h"
#include "tools/inspect.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

constexpr uint64_t kBusy = 0;
constexpr uint64_t kQuiet = 7;
constexpr uint64_t kDoomed = 8;
constexpr uint32_t kBusyBytes = 9000;

// A batch as a leader sends it: it says sublog 0.
Bytes Sent(uint64_t index, uint32_t entry_bytes) { return MakeBatch(0, 1, index, 1, entry_bytes); }

struct Scribe {
  explicit Scribe(FileSystem& disk, bool reserves = true, WriteMode mode = WriteMode::kSync) {
    OpenOptions options = TinyOpen(mode);
    options.reserves_when_shared = reserves;
    options.max_free_segments = 0;
    Result<std::unique_ptr<Journal>> opened = Journal::Open(disk, options, recorder);
    status = opened.status();
    if (opened.ok()) journal = std::move(opened.value());
  }
  void Finish() {
    while (journal->Drive(true)) continue;
  }
  // Returns true if the record has become durable.
  bool Stores(const Result<uint64_t>& write_sequence) {
    Finish();
    return write_sequence.ok() && recorder.durable >= write_sequence.value();
  }
  bool Appends(uint64_t sublog, uint32_t entry_bytes) {
    return Stores(journal->AppendAll(Sent(State(sublog).tail.index + 1, entry_bytes), 0, sublog));
  }
  bool DropsAll(uint64_t sublog) { return Stores(journal->TruncatePrefix(sublog, State(sublog).tail)); }
  SublogBase State(uint64_t sublog) const {
    SublogBase base;
    journal->VisitSublog(sublog, [&](const Sublog& log) { base = log.Base(); });
    return base;
  }
  Result<Bytes> Read(uint64_t sublog, uint64_t index, bool is_unstamped = true) {
    Result<ReadPlan> plan = journal->PlanRead(sublog, index, 1);
    if (!plan.ok()) return plan.status();
    plan.value().is_unstamped = is_unstamped;
    Bytes bytes(plan.value().bytes);
    if (Status read = journal->Read(plan.value(), bytes.data()); !read.ok()) return read;
    Bytes recent(bytes.size());
    CHECK(!journal->ReadRecent(plan.value(), recent.data()) || recent == bytes);
    return bytes;
  }
  void CheckEntries(uint64_t sublog, uint32_t entry_bytes) {
    const SublogBase state = State(sublog);
    for (uint64_t index = state.log_start.index + 1; index <= state.tail.index; ++index) {
      const Result<Bytes> read = Read(sublog, index);
      CHECK_OK(read.status());
      CHECK(read.value() == Sent(index, entry_bytes));
    }
  }

  Recorder recorder;
  Status status;
  std::unique_ptr<Journal> journal;
};

bool HasFirstSegment(const FaultFileSystem& disk) {
  const std::vector<std::string> paths = disk.Paths();
  return std::find(paths.begin(), paths.end(), JoinPath(kDirectory, SegmentName(1))) != paths.end();
}

// What the script below has been told is durable.
struct Promised {
  bool has_voted = false;
  bool is_deleted = false;
  uint64_t quiet_tail = 0;
  uint64_t busy_tail = 0;
};

// A busy log fills and drops segments twice, beside a quiet log and a log that is deleted. So compaction moves the
// quiet log's batches, and then moves the copies. Stops at the first failure.
Promised RunScript(FaultFileSystem& disk, WriteMode mode) {
  Promised promised;
  Scribe scribe(disk, true, mode);
  if (!scribe.status.ok()) return promised;
  promised.has_voted = scribe.Stores(scribe.journal->SaveHardState(kQuiet, {5, Incarnation(3)}));
  if (!promised.has_voted || !scribe.Appends(kDoomed, 50)) return promised;
  for (int round = 0; round < 2; ++round) {
    for (int batch = 0; batch < 16; ++batch) {
      if (!scribe.Appends(kBusy, kBusyBytes)) return promised;
      ++promised.busy_tail;
      if (batch % 8 != 0) continue;
      if (!scribe.Appends(kQuiet, 40)) return promised;
      ++promised.quiet_tail;
    }
    if (!scribe.DropsAll(kBusy) || !scribe.Stores(scribe.journal->TruncatePrefix(kDoomed, kDeletedStart))) break;
    promised.is_deleted = true;
  }
  return promised;
}

}  // namespace

TEST("a batch is stored with the number of its log, and is read back as it was sent") {
  FaultFileSystem disk(31);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  for (int start = 0; start < 2; ++start) {
    Scribe scribe(disk);
    if (start == 0) CHECK(scribe.Stores(scribe.journal->Append(Sent(1, 30'000), kQuiet)));
    CHECK(scribe.Read(kQuiet, 1).value() == Sent(1, 30'000));
    CHECK(scribe.Read(kQuiet, 1, false).value() == MakeBatch(kQuiet, 1, 1, 1, 30'000));
    CHECK_EQUAL(scribe.State(0).tail.index, 0u);
    const Bytes named = MakeBatch(kQuiet, 1, 2, 1, 10);
    CHECK_CODE(scribe.journal->Append(named, kQuiet).status(), Code::kBadBatch);
    CHECK_CODE(scribe.journal->AppendAll(named, 0, 0).status(), Code::kBadBatch);
  }
}

TEST("R29: a damaged batch of a shard is repaired with a copy that says sublog 0") {
  FaultFileSystem disk(32);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  for (int start = 0; start < 2; ++start) {
    Scribe scribe(disk);
    if (start == 0) {
      CHECK(scribe.Appends(kQuiet, 40));
      const ReadPlan::Piece piece = scribe.journal->PlanRead(kQuiet, 1, 1).value().pieces.at(0);
      for (int batch = 0; batch < 8; ++batch) CHECK(scribe.Appends(kBusy, kBusyBytes));
      const std::string path = JoinPath(kDirectory, SegmentName(piece.segment));
      Bytes content = disk.Content(path);
      content.at(piece.offset + 70) ^= 1;
      disk.SetContent(path, content);
      CHECK_CODE(scribe.Read(kQuiet, 1).status(), Code::kCorrupt);
      CHECK(scribe.Stores(scribe.journal->Repair(Sent(1, 40), kQuiet)));
    }
    CHECK_EQUAL(scribe.State(kQuiet).tail.index, 1u);
    scribe.CheckEntries(kQuiet, 40);
  }
}

TEST("a deleted log frees its segments, is not listed, and never takes a batch again") {
  FaultFileSystem disk(33);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  for (int start = 0; start < 2; ++start) {
    Scribe scribe(disk);
    for (int batch = 0; start == 0 && batch < 12; ++batch) CHECK(scribe.Appends(kDoomed, kBusyBytes));
    if (start == 0) CHECK(scribe.Stores(scribe.journal->TruncatePrefix(kDoomed, kDeletedStart)));
    CHECK(!HasFirstSegment(disk));
    CHECK(scribe.journal->Sublogs().empty());
    for (const uint64_t index : {1, 13}) CHECK(!scribe.journal->Append(Sent(index, 1), kDoomed).ok());
  }
  CHECK(InspectDirectory(disk, kDirectory, 1).logs.empty());
}

TEST("an append that was admitted is accepted, although another log has used up the room since") {
  FaultFileSystem disk(34);
  FormatOptions format = TinyFormat();
  format.segment_bytes = 4 << 20;
  CHECK_OK(Journal::Format(disk, format));
  Scribe scribe(disk);
  // Together, the two batches exceed the limit on the bytes that wait for the disk.
  const Bytes batch = Sent(1, 600'000);
  CHECK_OK(scribe.journal->Admit(1, batch.size()));
  CHECK_OK(scribe.journal->AppendAll(batch, 0, kBusy).status());
  CHECK(scribe.Stores(scribe.journal->Append(batch, kQuiet)));
}

TEST("S38 S46: a quiet log's batches and vote survive a power cut at any step of freeing their segments") {
  for (const WriteMode mode : {WriteMode::kSync, WriteMode::kRing}) {
    FaultFileSystem whole(35);
    CHECK_OK(Journal::Format(whole, TinyFormat()));
    const uint64_t formatted = whole.operations();
    CHECK_EQUAL(RunScript(whole, mode).quiet_tail, 4u);
    const uint64_t operations = whole.operations();
    CHECK(!HasFirstSegment(whole));
    CHECK(Scribe(whole).journal->stats().segments <= 3);
    for (uint64_t operation = formatted + 1; operation <= operations; operation += Stride()) {
      FaultFileSystem disk(35);
      CHECK_OK(Journal::Format(disk, TinyFormat()));
      disk.Plan(operation, Fault::kCrash);
      const Promised promised = RunScript(disk, mode);
      for (const Survival survival : {Survival::kNothing, Survival::kRandom, Survival::kEverything}) {
        const auto after = disk.AfterCrash(survival, operation);
        Scribe scribe(*after);
        CHECK_OK(scribe.status);
        const SublogBase quiet = scribe.State(kQuiet);
        CHECK(!promised.has_voted || quiet.hard_state == (HardState{5, Incarnation(3)}));
        CHECK(quiet.log_start.index == 0 && quiet.tail.index >= promised.quiet_tail);
        CHECK(scribe.State(kBusy).tail.index >= promised.busy_tail);
        CHECK(!promised.is_deleted || scribe.State(kDoomed).log_start == kDeletedStart);
        scribe.CheckEntries(kBusy, kBusyBytes);
        scribe.CheckEntries(kDoomed, 50);
        // The interrupted compaction must also come to its end.
        CHECK(scribe.Appends(kBusy, kBusyBytes) && scribe.DropsAll(kBusy));
        scribe.CheckEntries(kQuiet, 40);
        CHECK(scribe.journal->stats().segments <= 3);
      }
    }
  }
}

TEST("S27 S46: a full disk is freed although a quiet log has batches in the oldest segment") {
  for (const bool reserves : {true, false}) {
    FaultFileSystem disk(36);
    FormatOptions format = TinyFormat();
    format.segment_bytes = 1 << 20;
    CHECK_OK(Journal::Format(disk, format));
    Scribe scribe(disk, reserves);
    for (int batch = 0; batch < 6; ++batch) CHECK(scribe.Appends(kQuiet, 50'000));
    for (int batch = 0; batch < 60; ++batch) CHECK(scribe.Appends(kBusy, 50'000));
    disk.SetFull(true);
    while (scribe.Appends(kBusy, 50'000)) continue;
    CHECK_CODE(scribe.journal->space(), Code::kNoSpace);
    CHECK(scribe.DropsAll(kBusy));
    // Without the reserve, compaction has no room for the copies, and the disk stays full.
    CHECK_EQUAL(HasFirstSegment(disk), !reserves);
    CHECK_EQUAL(scribe.Appends(kBusy, 50'000), reserves);
    scribe.CheckEntries(kQuiet, 50'000);
  }
}

TEST("S46: out-of-line values are copied forward only if they are a very small part of the old segments") {
  struct Case {
    uint8_t kind;
    int busy_batches;  // For each batch of the quiet log.
    bool is_freed;
  };
  for (const auto& [kind, busy_batches, is_freed] :
       {Case{kBatchCommand, 7, true}, Case{kBatchOutOfLineValue, 7, false}, Case{kBatchOutOfLineValue, 31, true}}) {
    FaultFileSystem disk(37);
    CHECK_OK(Journal::Format(disk, TinyFormat()));
    Scribe scribe(disk);
    for (uint64_t index = 1; index <= 5; ++index) {
      CHECK(scribe.Stores(scribe.journal->Append(MakeBatch(0, 1, index, 1, 16'000, kind), kQuiet)));
      for (int batch = 0; batch < busy_batches; ++batch) CHECK(scribe.Appends(kBusy, 16'000));
    }
    CHECK(scribe.DropsAll(kBusy));
    CHECK_EQUAL(HasFirstSegment(disk), !is_freed);
  }
}
