// Tests individual durability guarantees at the point where each could break: votes, truncations, records of a later
// version, clock jumps, and files that are deleted under an open journal.
#include "test/support/healthy.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

std::string HardStateOf(Journal& journal) {
  std::string text;
  journal.VisitSublog(0, [&](const Sublog& log) {
    text = std::to_string(log.hard_state().term) + "/" + ToHex(log.hard_state().voted_for);
  });
  return text;
}

std::string VoteText(uint64_t term, uint8_t vote) { return std::to_string(term) + "/" + ToHex(Incarnation(vote)); }

// Returns a journal with a vote and a batch, then a second vote in its own block. The journal is sealed if `closed`,
// and otherwise looks as after a kill.
Healthy MakeVoted(bool closed) {
  FaultFileSystem disk(7);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  Recorder recorder;
  Result<std::unique_ptr<Journal>> journal = Journal::Open(disk, TinyOpen(), recorder);
  CHECK_OK(journal.status());
  CHECK_OK(journal.value()->SaveHardState(0, {1, Incarnation(1)}).status());
  CHECK_OK(journal.value()->Append(MakeBatch(0, 1, 1, 1, 100)).status());
  CHECK(journal.value()->Drive(true));
  CHECK_OK(journal.value()->SaveHardState(0, {2, Incarnation(2)}).status());
  CHECK(journal.value()->Drive(true));
  if (closed) CHECK_OK(journal.value()->Close());
  Healthy made;
  made.disk = disk.AfterRestart();
  made.blocks = InspectDirectory(*made.disk, kDirectory, SIZE_MAX).blocks;
  return made;
}

// Replaces the second vote with another record, and updates the checksums so that the seal still links to the block.
Bytes ReplaceVote(const Healthy& healthy, RecordType type, std::span<const uint8_t> payload) {
  Bytes bytes = healthy.disk->Content(kFirst);
  BlockHeader header = healthy.blocks[1].header;
  uint8_t* at = &bytes[header.offset];
  const auto ordinal = Load<uint64_t>(at + kBlockHeaderBytes + 16);
  std::fill_n(at + kBlockHeaderBytes, header.content_bytes, uint8_t{0});
  header.content_bytes = static_cast<uint32_t>(RecordBytes(payload.size()));
  at[kBlockHeaderBytes] = static_cast<uint8_t>(type);
  Store<uint32_t>(at + kBlockHeaderBytes + 4, static_cast<uint32_t>(payload.size()));
  Store<uint64_t>(at + kBlockHeaderBytes + 16, ordinal);
  std::copy(payload.begin(), payload.end(), at + kBlockHeaderBytes + kRecordHeaderBytes);
  header.content_crc = Crc32c(at + kBlockHeaderBytes, header.content_bytes);
  EncodeBlockHeader(&header, at);
  BlockHeader linked = healthy.blocks[2].header;
  linked.previous_crc = header.header_crc;
  EncodeBlockHeader(&linked, &bytes[linked.offset]);
  healthy.disk->SetContent(kFirst, bytes);
  return bytes;
}

}  // namespace

TEST("S22: a flipped bit in a vote's block never brings back an older vote") {
  for (const bool closed : {true, false}) {
    const Healthy healthy = MakeVoted(closed);
    const BlockSummary& block = healthy.blocks[1];
    CHECK_EQUAL(block.header.record_count, 1U);
    const Bytes whole = healthy.disk->Content(kFirst);
    int refused = 0;
    for (size_t bit = 0; bit < 8 * (kBlockHeaderBytes + block.header.content_bytes); ++bit) {
      healthy.disk->SetContent(kFirst, Flipped(whole, 8 * size_t{block.header.offset} + bit));
      Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
      if (journal.ok()) {
        CHECK_EQUAL(HardStateOf(*journal.value()), VoteText(2, 2));
      } else {
        CHECK_CODE(journal.status(), closed ? Code::kCorrupt : Code::kUncertainTail);
        ++refused;
      }
    }
    CHECK(refused > 300);
  }
}

static void ZeroSecondVote(const Healthy& healthy) {
  healthy.disk->SetContent(kFirst, Patched(healthy.disk->Content(kFirst), healthy.blocks[1].header.offset,
                                           Bytes(healthy.blocks[1].header.block_bytes)));
}

TEST("S22: recovery keeps the previous vote when no byte of an unsealed vote reached the disk") {
  const Healthy open = MakeVoted(false);
  ZeroSecondVote(open);
  Result<std::unique_ptr<Journal>> journal = Open(*open.disk);
  CHECK_OK(journal.status());
  CHECK_EQUAL(HardStateOf(*journal.value()), VoteText(1, 1));
}

TEST("S22: recovery refuses a journal whose sealed vote has vanished") {
  const Healthy sealed = MakeVoted(true);
  ZeroSecondVote(sealed);
  CHECK_CODE(Open(*sealed.disk).status(), Code::kCorrupt);
}

TEST("S23: an acknowledged vote survives a crash at any later operation") {
  for (const WriteMode mode : {WriteMode::kSync, WriteMode::kRing}) {
    int kept = 0;
    bool ended = false;
    for (uint64_t operation = 1; !ended; ++operation) {
      FaultFileSystem disk(operation);
      CHECK_OK(Journal::Format(disk, TinyFormat()));
      Recorder recorder;
      Result<std::unique_ptr<Journal>> journal = Journal::Open(disk, TinyOpen(mode), recorder);
      CHECK_OK(journal.status());
      const uint64_t before = disk.operations();
      disk.Plan(before + operation, Fault::kCrash);
      uint64_t acknowledged = 0;
      for (uint64_t term = 1; term <= 5 && recorder.failures == 0; ++term) {
        Result<uint64_t> write_sequence =
            journal.value()->SaveHardState(0, {term, Incarnation(static_cast<uint8_t>(term))});
        if (!write_sequence.ok()) break;
        while (journal.value()->Drive(true)) continue;
        if (recorder.durable >= write_sequence.value()) acknowledged = term;
      }
      ended = !disk.crashed();
      for (uint64_t seed = 0; seed < 8; ++seed) {
        const auto left = disk.AfterCrash(seed == 0 ? Survival::kNothing : Survival::kRandom, seed);
        Result<std::unique_ptr<Journal>> again = Open(*left);
        CHECK_OK(again.status());
        HardState state;
        again.value()->VisitSublog(0, [&](const Sublog& log) { state = log.hard_state(); });
        CHECK(state.term >= acknowledged);
        CHECK(state.term == 0 || state.voted_for == Incarnation(static_cast<uint8_t>(state.term)));
        kept += acknowledged > 0 ? 1 : 0;
      }
    }
    CHECK(kept > 20);
  }
}

TEST("S20 S48: a crash applies a truncation fully or not at all, and never keeps later appends without it") {
  for (const WriteMode mode : {WriteMode::kSync, WriteMode::kRing}) {
    std::vector<std::string> states;
    Model model;
    int cut = 0;
    bool ended = false;
    for (uint64_t operation = 1; !ended; ++operation) {
      FaultFileSystem disk(operation);
      CHECK_OK(Journal::Format(disk, TinyFormat()));
      Recorder recorder;
      Result<std::unique_ptr<Journal>> journal = Journal::Open(disk, TinyOpen(mode), recorder);
      CHECK_OK(journal.status());
      Model lived;
      states.assign(1, "");
      const auto took = [&](const Result<uint64_t>& write_sequence) {
        if (write_sequence.ok()) states.push_back(lived.Describe());
        journal.value()->Drive(false);
      };
      for (uint32_t index = 1; index <= 5; ++index) {
        const Bytes batch = MakeBatch(0, 1, index, 1, 3000);
        lived.Append(batch);
        took(journal.value()->Append(batch));
      }
      while (journal.value()->Drive(true)) continue;
      const size_t durable = states.size() - 1;
      disk.Plan(disk.operations() + operation, Fault::kCrash);
      lived.CutSuffix(0, 3);
      took(journal.value()->TruncateSuffix(0, 3));
      for (uint32_t index = 3; index <= 5; ++index) {
        const Bytes batch = MakeBatch(0, 2, index, 1, 2000);
        lived.Append(batch);
        took(journal.value()->Append(batch));
      }
      while (journal.value()->Drive(true)) continue;
      ended = !disk.crashed();
      for (uint64_t seed = 0; seed < 8; ++seed) {
        const auto left = disk.AfterCrash(seed == 0 ? Survival::kNothing : Survival::kRandom, seed);
        Result<std::unique_ptr<Journal>> again = Open(*left);
        CHECK_OK(again.status());
        const std::string holds = Describe(*again.value());
        const auto found = std::find(states.begin() + static_cast<ptrdiff_t>(durable), states.end(), holds);
        CHECK(found != states.end());
        cut += found - states.begin() > static_cast<ptrdiff_t>(durable) ? 1 : 0;
      }
    }
    CHECK(cut > 5);
  }
}

TEST("S20: recovery refuses a mix of segments from two diverged copies of a journal") {
  FaultFileSystem trunk(7);
  CHECK_OK(Journal::Format(trunk, TinyFormat()));
  Recorder recorder;
  Result<std::unique_ptr<Journal>> journal = Journal::Open(trunk, TinyOpen(), recorder);
  CHECK_OK(journal.status());
  for (uint32_t index = 1; index <= 2; ++index) {
    CHECK_OK(journal.value()->Append(MakeBatch(0, 1, index, 1, 9000)).status());
    CHECK(journal.value()->Drive(true));
  }
  // Each branch writes a different term at the same positions.
  const auto branch = [&](uint64_t term) {
    auto disk = trunk.AfterRestart();
    Recorder of_branch;
    Result<std::unique_ptr<Journal>> branched = Journal::Open(*disk, TinyOpen(), of_branch);
    CHECK_OK(branched.status());
    CHECK_OK(branched.value()->TruncateSuffix(0, 2).status());
    for (uint32_t index = 2; index <= 16; ++index) {
      CHECK_OK(branched.value()->Append(MakeBatch(0, term, index, 1, 9000)).status());
      CHECK(branched.value()->Drive(true));
    }
    CHECK_OK(branched.value()->Close());
    return disk->AfterRestart();
  };
  const auto left = branch(2);
  const auto right = branch(3);
  for (const std::string& path : {kFirst, kSecond, kThird}) {
    const Bytes own = left->Content(path);
    CHECK(own != right->Content(path));
    left->SetContent(path, right->Content(path));
    CHECK(!Open(*left).ok());
    CHECK(!InspectDirectory(*left, kDirectory, 0).verdict.ok());
    left->SetContent(path, own);
  }
  CHECK_OK(Open(*left).status());
}

TEST("S50: a record of the type reserved for snapshots is refused as an unsupported format, with no file changed") {
  const Healthy healthy = MakeVoted(true);
  const Bytes bytes = ReplaceVote(healthy, static_cast<RecordType>(6), Bytes(24));
  const uint64_t before = healthy.disk->Image().Fingerprint();
  const Status status = Open(*healthy.disk).status();
  CHECK_CODE(status, Code::kUnsupportedFormat);
  CHECK_EQUAL(status.offset(), uint64_t{healthy.blocks[1].header.offset});
  CHECK_CODE(InspectDirectory(*healthy.disk, kDirectory, 0).verdict, Code::kUnsupportedFormat);
  CHECK(healthy.disk->Content(kFirst) == bytes);
  CHECK_EQUAL(healthy.disk->Image().Fingerprint(), before);
}

TEST("S18: recovery refuses a release record that would release every segment") {
  for (const uint64_t needed : {1, 2, 1000}) {
    const Healthy healthy = MakeVoted(true);
    std::array<uint8_t, kReleaseBytes> payload;
    Store<uint64_t>(payload.data(), needed);
    const Bytes bytes = ReplaceVote(healthy, RecordType::kRelease, payload);
    CHECK_CODE(Open(*healthy.disk).status(), needed == 1 ? Code::kOk : Code::kCorrupt);
    CHECK_CODE(InspectDirectory(*healthy.disk, kDirectory, 0).verdict, needed == 1 ? Code::kOk : Code::kCorrupt);
    if (needed > 1) CHECK(healthy.disk->Content(kFirst) == bytes);
  }
}

TEST("S43: a wall clock that stops or jumps by decades does not affect the journal's content") {
  FaultFileSystem disk(7);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  Model model;
  uint32_t index = 0;
  for (const uint64_t now : {uint64_t{1'700'000'000'000}, uint64_t{0}, uint64_t{2'147'483'648'000},
                             uint64_t{4'000'000'000'000}, uint64_t{1}, uint64_t{1'700'000'000'000}}) {
    disk.SetNow(now);
    Recorder recorder;
    Result<std::unique_ptr<Journal>> journal = Journal::Open(disk, TinyOpen(), recorder);
    CHECK_OK(journal.status());
    if (index > 0) CHECK_EQUAL(Describe(*journal.value()), model.Describe());
    // Writes more than one segment, so that a segment is created under each clock value.
    for (int count = 0; count < 7; ++count) {
      ++index;
      const Bytes batch = MakeBatch(0, 1, index, 1, 9000 + index);
      CHECK_OK(journal.value()->Append(batch).status());
      model.Append(batch);
      CHECK(journal.value()->Drive(true));
    }
    CHECK_OK(journal.value()->Close());
  }
}

TEST("S56: an open journal fails and names the file after one of its segments is deleted") {
  for (const bool newest : {false, true}) {
    FaultFileSystem disk(7);
    CHECK_OK(Journal::Format(disk, TinyFormat()));
    Recorder recorder;
    Result<std::unique_ptr<Journal>> journal = Journal::Open(disk, TinyOpen(), recorder);
    CHECK_OK(journal.status());
    uint32_t index = 0;
    const auto append = [&] {
      ++index;
      if (!journal.value()->Append(MakeBatch(0, 1, index, 1, 9000)).ok()) return false;
      while (journal.value()->Drive(true)) continue;
      return recorder.failures == 0;
    };
    const auto segments = [&] { return InspectDirectory(disk, kDirectory, 0).segments.size(); };
    while (segments() < 2) CHECK(append());
    disk.Erase(newest ? kSecond : kFirst);
    while (append()) CHECK(index < 100);
    CHECK_CODE(recorder.failure, Code::kJournalFailed);
    CHECK(recorder.failure.message().find(newest ? kSecond : kFirst) != std::string::npos);
    CHECK_CODE(journal.value()->SaveHardState(0, {9, {}}).status(), Code::kJournalFailed);
  }
}
