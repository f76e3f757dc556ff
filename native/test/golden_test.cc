// Freezes the disk format: a scripted journal on a deterministic disk must produce exactly the bytes in
// test/golden/disk. A difference means that the format has changed: raise kFormatVersion. GOLDEN=write rewrites the
// files.
#include <fstream>
#include <iterator>

#include "test/support/check.h"
#include "test/support/fixture.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

const std::string kGolden = "test/golden/disk/";

void Script(Journal& journal) {
  CHECK_OK(journal.SaveHardState(0, {2, Incarnation(0xa1)}).status());
  CHECK_OK(journal.Append(MakeBatch(0, 2, 2, 1, 0, 0)).status());
  CHECK_OK(journal.Append(MakeBatch(0, 2, 3, 3, 100)).status());
  CHECK_OK(journal.Append(MakeBatch(9, 2, 1, 2, 10)).status());
  CHECK(journal.Drive(true));
  CHECK_OK(journal.Append(MakeBatch(0, 2, 6, 1, 20000)).status());
  CHECK(journal.Drive(true));
  CHECK_OK(journal.TruncateSuffix(0, 6).status());
  CHECK_OK(journal.SaveHardState(0, {3, {}}).status());
  CHECK_OK(journal.Append(MakeBatch(0, 3, 6, 1, 21000)).status());
  CHECK(journal.Drive(true));
  CHECK_OK(journal.SaveCommitHint(0, {6, 3}).status());
  CHECK_OK(journal.TruncatePrefix(9, {1, 2}).status());
  CHECK_OK(journal.Append(MakeBatch(0, 3, 7, 2, 6000)).status());
}

// Covers every record type, a full segment with its trailer, and a reused segment.
std::unique_ptr<FaultFileSystem> Build() {
  FaultFileSystem disk(2026);
  FormatOptions format = TinyFormat();
  format.genesis.push_back(MakeBatch(0, 1, 1, 1, 48, 2));
  format.hard_state = HardState{1, {}};
  CHECK_OK(Journal::Format(disk, format));
  Recorder recorder;
  Result<std::unique_ptr<Journal>> opened = Journal::Open(disk, TinyOpen(), recorder);
  CHECK_OK(opened.status());
  Journal& journal = *opened.value();
  Script(journal);
  CHECK(journal.Drive(true));
  CHECK_OK(journal.TruncatePrefix(9, {2, 2}).status());
  CHECK_OK(journal.TruncatePrefix(0, {6, 3}).status());
  CHECK(journal.Drive(true));
  CHECK_EQUAL(journal.stats().free_segments, 1U);
  CHECK_OK(journal.Append(MakeBatch(0, 3, 9, 1, 30000)).status());
  CHECK(journal.Drive(true));
  CHECK_OK(journal.Append(MakeBatch(0, 3, 10, 1, 30000)).status());
  CHECK_OK(journal.Close());
  CHECK_EQUAL(journal.stats().free_segments, 0U);
  return disk.AfterRestart();
}

// Covers small segments, values (in records, in a footer and in a base), and a truncation inside a batch.
std::unique_ptr<FaultFileSystem> BuildExtended() {
  FaultFileSystem disk(2026);
  FormatOptions format = TinyFormat();
  format.first_segment_bytes = kMinSegmentBytes;
  format.segment_bytes = 2 * kMinSegmentBytes;
  CHECK_OK(Journal::Format(disk, format));
  Recorder recorder;
  const auto journal = std::move(Journal::Open(disk, TinyOpen(), recorder).value());
  Bytes first = MakeBatch(0, 1, 1, 3, 10), second = MakeBatch(0, 1, 3, 1, 36000);
  const Bytes one{'o', 'n', 'e'}, two{'t', 'w', 'o'};
  for (const Change& change :
       {Change{.batch = first, .value = one}, Change{.truncate_from = 3, .value = two}, Change{.batch = second}}) {
    CHECK_OK(journal->Apply({&change, 1}).status());
    CHECK(journal->Drive(true));
  }
  CHECK_OK(journal->Close());
  return disk.AfterRestart();
}

// Covers batches with a body in the footer of a full segment, and in the open segment. One of them was truncated.
std::unique_ptr<FaultFileSystem> BuildWithBodies() {
  FaultFileSystem disk(2026);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  Recorder recorder;
  const auto journal = std::move(Journal::Open(disk, TinyOpen(), recorder).value());
  CHECK_OK(journal->Append(MakeBatchWithBody(1, 1, 2, 0, 300)).status());
  CHECK_OK(journal->Append(MakeBatchWithBody(1, 3, 1, 300, 5000)).status());
  CHECK_OK(journal->TruncateSuffix(0, 3).status());
  for (uint32_t at = 0; at < 2; ++at) {
    CHECK(journal->Drive(true));
    CHECK_OK(journal->Append(MakeBatchWithBody(2, 3 + at, 1, 300 + 30000 * at, 30000)).status());
  }
  CHECK_OK(journal->Close());
  return disk.AfterRestart();
}

Bytes Golden(const std::string& name) {
  std::ifstream in(kGolden + name, std::ios::binary);
  return {std::istreambuf_iterator<char>(in), std::istreambuf_iterator<char>()};
}

// Returns the number of files.
int Compare(const std::unique_ptr<FaultFileSystem>& disk, const std::string& folder) {
  const char* mode = std::getenv("GOLDEN");
  int files = 0;
  for (const std::string& path : disk->Paths()) {
    const std::string name = path.substr(std::string(kDirectory).size() + 1);
    if (name == kLockName) continue;
    ++files;
    const Bytes bytes = disk->Content(path);
    if (mode != nullptr && std::string(mode) == "write") {
      std::ofstream out(kGolden + folder + name, std::ios::binary);
      out.write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
      continue;
    }
    const Bytes golden = Golden(folder + name);
    CHECK_EQUAL(golden.size(), bytes.size());
    for (size_t at = 0; at < bytes.size(); ++at) {
      if (golden[at] != bytes[at]) Fail(__FILE__, __LINE__, name + " differs at offset " + std::to_string(at));
    }
  }
  return files;
}

}  // namespace

TEST("a scribe's journal matches the golden files of format version 2") { CHECK_EQUAL(Compare(Build(), "v2/"), 5); }

TEST("an embedded log matches the golden files of format version 3") {
  CHECK_EQUAL(Compare(BuildExtended(), "v3/"), 4);
}

TEST("a journal with bodies matches its golden files, and knows the places of the bodies after a restart") {
  const std::unique_ptr<FaultFileSystem> disk = BuildWithBodies();
  CHECK_EQUAL(Compare(disk, "bodies/"), 4);
  Recorder recorder;
  const auto journal = std::move(Journal::Open(*disk, TinyOpen(), recorder).value());
  std::string places;
  for (const auto& [entry, last_index, body] : journal->FindBulk(0, 1, 9, 9)) {
    for (const uint64_t field : std::initializer_list<uint64_t>{last_index, entry.segment, body.offset, body.length}) {
      places += std::to_string(field) + " ";
    }
    const Result<ReadPlan> plan = journal->PlanRead(0, last_index, 1, true);
    CHECK_OK(plan.status());
    Bytes head(plan.value().bytes);
    CHECK_OK(journal->Read(plan.value(), head.data()));
    CHECK(head.size() == body.head_bytes && ParseBatch(head).ok());
  }
  CHECK(places == "2 1 0 300 3 1 300 30000 4 2 30300 30000 ");
  CHECK_OK(journal->Close());
}
