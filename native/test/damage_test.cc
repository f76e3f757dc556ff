// Damages chosen bytes and files of a healthy journal on a simulated disk, and checks what opening it reports.
#include "test/support/healthy.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

// Checks that opening fails with this code, file and offset, that inspection agrees, and that no file has changed.
void CheckRefused(FaultFileSystem& disk, Code code, const std::string& file, uint64_t offset) {
  const std::vector<std::string> paths = disk.Paths();
  std::vector<Bytes> before;
  for (const std::string& path : paths) before.push_back(disk.Content(path));
  const Status status = Open(disk).status();
  CHECK_CODE(status, code);
  if (!file.empty()) {
    CHECK_EQUAL(status.file(), file);
    CHECK_EQUAL(status.offset(), offset);
  }
  const Status verdict = InspectDirectory(disk, kDirectory, 10).verdict;
  CHECK_CODE(verdict, code);
  CHECK_EQUAL(verdict.message(), status.message());
  CHECK(disk.Paths() == paths);
  for (size_t at = 0; at < paths.size(); ++at) CHECK(disk.Content(paths[at]) == before[at]);
}

// Checks that the journal opens with one damaged block and this many damaged batches. With 0 batches, the damage must
// be a block header that recovery rebuilt.
void CheckLoses(const Healthy& healthy, size_t batches) {
  Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
  CHECK_OK(journal.status());
  CHECK_EQUAL(CountDamaged(*journal.value()), batches);
  CHECK_EQUAL(journal.value()->report().damaged_blocks, uint64_t{1});
  CHECK_EQUAL(journal.value()->report().rebuilt_blocks, uint64_t{batches == 0 ? 1U : 0U});
  CHECK_EQUAL(journal.value()->report().last_sequence, healthy.blocks.back().header.sequence);
  CHECK_OK(InspectDirectory(*healthy.disk, kDirectory, 10).verdict);
}

}  // namespace

TEST("S06: recovery drops a last block as torn when the write stopped at any sector boundary") {
  const Healthy healthy = Make(4, false);
  const BlockSummary& last = healthy.blocks.back();
  const std::string expected = Make(3, false).holds;
  const Bytes whole = healthy.disk->Content(PathOf(last));
  for (uint32_t kept = 0; kept * 512 < last.header.content_bytes; ++kept) {
    Bytes torn = whole;
    std::fill(torn.begin() + last.header.offset + 512 * kept,
              torn.begin() + last.header.offset + last.header.block_bytes, uint8_t{0});
    healthy.disk->SetContent(PathOf(last), torn);
    Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
    CHECK_OK(journal.status());
    CHECK_EQUAL(Describe(*journal.value()), expected);
    CHECK_EQUAL(journal.value()->report().torn, kept > 0);
    CHECK_EQUAL(journal.value()->report().sealed, false);
  }
}

TEST("S07: recovery refuses a fully written last block whose headers are damaged") {
  const Healthy healthy = Make(4, false);
  const BlockSummary& last = healthy.blocks.back();
  const Bytes whole = healthy.disk->Content(PathOf(last));
  for (const size_t byte : {size_t{0}, size_t{8}, size_t{60}, size_t{64}, size_t{100}}) {
    healthy.disk->SetContent(PathOf(last), Flipped(whole, 8 * (last.header.offset + byte)));
    CheckRefused(*healthy.disk, Code::kUncertainTail, PathOf(last), last.header.offset);
  }
}

TEST("S07: recovery loses only the damaged batch when the rest of the last block verifies") {
  const Healthy healthy = Make(4, false);
  const BlockSummary& last = healthy.blocks.back();
  const Bytes whole = healthy.disk->Content(PathOf(last));
  for (const size_t byte : {size_t{200}, size_t{2000}, size_t{9000}}) {
    healthy.disk->SetContent(PathOf(last), Flipped(whole, 8 * (last.header.offset + byte)));
    CheckLoses(healthy, 1);
  }
}

TEST("S07 S08 R29: in a segment without a footer, the next segment's first block decides which blocks were durable") {
  const Healthy torn = Make(4, false);
  const BlockSummary& dropped = torn.blocks.back();
  const BlockSummary& kept = torn.blocks[torn.blocks.size() - 2];
  // With this sector lost, nothing in the segment shows that `kept` was durable. The log continues in the next segment.
  torn.disk->SetContent(kFirst, Patched(torn.disk->Content(kFirst), dropped.header.offset, Bytes(512)));
  Recorder recorder;
  Result<std::unique_ptr<Journal>> journal = Journal::Open(*torn.disk, TinyOpen(), recorder);
  CHECK_OK(journal.status());
  CHECK(journal.value()->report().torn);
  for (uint32_t index = 4; index <= 6; ++index) {
    CHECK_OK(journal.value()->Append(MakeBatch(0, 1, index, 1, 9000 + index)).status());
    CHECK(journal.value()->Drive(true));
  }
  const std::string holds = Describe(*journal.value());
  CHECK_OK(journal.value()->Close());
  Healthy healthy{torn.disk->AfterRestart(), {}, holds};
  healthy.blocks = InspectDirectory(*healthy.disk, kDirectory, SIZE_MAX).blocks;
  const Bytes whole = healthy.disk->Content(kFirst);
  const size_t at = kept.header.offset;
  for (const size_t byte : {size_t{8}, size_t{60}}) {
    healthy.disk->SetContent(kFirst, Flipped(whole, 8 * (at + byte)));
    CheckLoses(healthy, 0);
  }
  for (const size_t byte : {size_t{200}, size_t{5000}}) {
    healthy.disk->SetContent(kFirst, Flipped(whole, 8 * (at + byte)));
    CheckLoses(healthy, 1);
  }
  // Zeroed sectors must not make the durable block count as torn.
  healthy.disk->SetContent(kFirst, Patched(whole, at + 4096, Bytes(4096)));
  CheckLoses(healthy, 1);
  healthy.disk->SetContent(kFirst, Flipped(whole, 8 * (at + 70)));
  CheckRefused(*healthy.disk, Code::kCorrupt, kFirst, at);
  // The dropped block stays dropped, whatever bytes appear in its place.
  for (const uint8_t pattern : {uint8_t{0xff}, uint8_t{0x01}}) {
    Bytes changed = whole;
    std::fill_n(changed.begin() + dropped.header.offset, dropped.header.block_bytes, pattern);
    healthy.disk->SetContent(kFirst, changed);
    Result<std::unique_ptr<Journal>> again = Open(*healthy.disk);
    CHECK_OK(again.status());
    CHECK_EQUAL(Describe(*again.value()), holds);
  }
  const Healthy first_run = Make(4, false);
  Bytes changed = whole;
  const Bytes before = first_run.disk->Content(kFirst);
  std::copy_n(before.begin() + dropped.header.offset, dropped.header.block_bytes,
              changed.begin() + dropped.header.offset);
  healthy.disk->SetContent(kFirst, Flipped(changed, 8 * (size_t{dropped.header.offset} + 2000)));
  Result<std::unique_ptr<Journal>> again = Open(*healthy.disk);
  CHECK_OK(again.status());
  CHECK_EQUAL(Describe(*again.value()), holds);
}

TEST("S08 S09 R29: a flipped bit in a durable block damages at most one batch, or makes opening fail") {
  const Healthy healthy = Make(4, true);
  for (const BlockSummary& block : healthy.blocks) {
    if (block.header.sequence == healthy.blocks.back().header.sequence) continue;  // The seal itself.
    const Bytes whole = healthy.disk->Content(PathOf(block));
    const size_t meaningful = kBlockHeaderBytes + block.header.content_bytes;
    const size_t batch = meaningful - RoundUp(MakeBatch(0, 1, 1, 1, 9001).size(), 8);
    const bool holds_batch = block.header.content_bytes > 9000;
    const size_t record = block.header.offset + batch - kRecordHeaderBytes;
    const size_t end = holds_batch ? batch + Load<uint32_t>(&whole[record + 4]) : 0;
    for (size_t bit = 0; bit < meaningful * 8; bit += bit < 1400 ? 1 : 997) {
      healthy.disk->SetContent(PathOf(block), Flipped(whole, 8 * size_t{block.header.offset} + bit));
      if (bit / 8 < kBlockHeaderBytes) {
        // Recovery rebuilds the header from the block's records and the next block.
        CheckLoses(healthy, 0);
      } else if (bit / 8 >= batch + kBatchHeaderBytes && bit / 8 < end) {
        CheckLoses(healthy, 1);
      } else {
        CheckRefused(*healthy.disk, Code::kCorrupt, PathOf(block), block.header.offset);
      }
    }
    healthy.disk->SetContent(PathOf(block), whole);
  }
  CHECK_OK(Open(*healthy.disk).status());
}

TEST("S10: a zeroed sector in a durable block is never mistaken for a torn write") {
  const Healthy healthy = Make(4, true);
  const BlockSummary& block = healthy.blocks[3];
  const Bytes whole = healthy.disk->Content(PathOf(block));
  for (uint32_t sector = 0; sector * 512 < block.header.content_bytes; ++sector) {
    const Bytes damaged = Patched(whole, block.header.offset + 512 * sector, Bytes(512));
    if (damaged == whole) continue;
    healthy.disk->SetContent(PathOf(block), damaged);
    if (sector == 0) {
      CheckRefused(*healthy.disk, Code::kCorrupt, PathOf(block), block.header.offset);
    } else {
      CheckLoses(healthy, 1);
    }
  }
}

TEST("S12 S13: recovery reports a misplaced or lost block write as corrupt") {
  const Healthy healthy = Make(4, true);
  const BlockSummary& second = healthy.blocks[1];
  const BlockSummary& third = healthy.blocks[2];
  const Bytes whole = healthy.disk->Content(kFirst);
  const Bytes block(whole.begin() + third.header.offset,
                    whole.begin() + third.header.offset + third.header.block_bytes);
  healthy.disk->SetContent(kFirst, Patched(whole, second.header.offset, block));
  CheckRefused(*healthy.disk, Code::kCorrupt, kFirst, second.header.offset);
  healthy.disk->SetContent(kFirst, Patched(whole, second.header.offset, Bytes(second.header.block_bytes)));
  CheckRefused(*healthy.disk, Code::kCorrupt, kFirst, second.header.offset);
}

TEST("S12 S13: reads and inspection find damage in a full segment that was opened by its footer") {
  const Healthy healthy = Make(6, true);
  const BlockSummary& second = healthy.blocks[1];
  const BlockSummary& third = healthy.blocks[2];
  const Bytes whole = healthy.disk->Content(kFirst);
  const Bytes block(whole.begin() + third.header.offset,
                    whole.begin() + third.header.offset + third.header.block_bytes);
  for (const Bytes& damage : {block, Bytes(second.header.block_bytes)}) {
    healthy.disk->SetContent(kFirst, Patched(whole, second.header.offset, damage));
    Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
    CHECK_OK(journal.status());
    CHECK_EQUAL(journal.value()->report().footers, 1U);
    Result<ReadPlan> plan = journal.value()->PlanRead(0, 2, 1);
    CHECK_OK(plan.status());
    Bytes bytes(plan.value().bytes);
    const Status status = journal.value()->Read(plan.value(), bytes.data());
    CHECK_CODE(status, Code::kCorrupt);
    CHECK_EQUAL(status.file(), kFirst);
    const Inspection inspection = InspectDirectory(*healthy.disk, kDirectory, 10);
    CHECK_OK(inspection.verdict);
    CHECK_EQUAL(inspection.damage.size(), 1U);
    CHECK_EQUAL(inspection.damage[0].from, 2U);
    CHECK_EQUAL(inspection.damage[0].at.offset, plan.value().pieces[0].offset);
  }
}

TEST("S21: recovery refuses a segment whose header has another nonce than its blocks") {
  const Healthy healthy = Make(6, true);
  // A second journal with the same identity has different nonces.
  FaultFileSystem other(8);
  CHECK_OK(Journal::Format(other, TinyFormat()));
  const Bytes header = other.Content(kFirst);
  const Bytes whole = healthy.disk->Content(kFirst);
  healthy.disk->SetContent(kFirst, Patched(whole, 0, Bytes(header.begin(), header.begin() + 8192)));
  CHECK(!Open(*healthy.disk).ok());
}

TEST("S15: recovery refuses a truncated segment and names its length") {
  const Healthy healthy = Make(16, true);
  CHECK(healthy.disk->Paths().size() >= 5);  // LOCK, IDENTITY and three segments at least.
  const Bytes first = healthy.disk->Content(kFirst);
  for (const size_t bytes : {size_t{0}, size_t{100}, size_t{4096}, size_t{40000}, first.size() - 1}) {
    healthy.disk->SetContent(kFirst, Bytes(first.begin(), first.begin() + static_cast<ptrdiff_t>(bytes)));
    CheckRefused(*healthy.disk, Code::kCorrupt, kFirst, bytes);
  }
}

TEST("S16: recovery accepts a segment with extra bytes at its end") {
  const Healthy healthy = Make(16, true);
  const Bytes first = healthy.disk->Content(kFirst);
  Bytes longer = first;
  longer.resize(first.size() + 5000, 0xaa);
  healthy.disk->SetContent(kFirst, longer);
  CHECK_OK(Open(*healthy.disk).status());
}

TEST("S18: recovery refuses a journal with a missing segment and names the segment") {
  const Healthy healthy = Make(16, true);
  const Bytes second = healthy.disk->Content(kSecond);
  healthy.disk->Erase(kSecond);
  const Status missing = Open(*healthy.disk).status();
  CHECK_CODE(missing, Code::kCorrupt);
  CHECK_EQUAL(missing.message(), kSecond + ": this segment is missing");
  healthy.disk->SetContent(kSecond, second);
  healthy.disk->Erase(kFirst);
  CHECK_EQUAL(Open(*healthy.disk).status().message(), kFirst + ": this segment is missing");
}

TEST("S17: recovery accepts an empty segment file after the last used segment") {
  const Healthy healthy = Make(16, true);
  const std::string next = JoinPath(kDirectory, SegmentName(healthy.blocks.back().segment + 1));
  healthy.disk->SetContent(next, {});
  Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
  CHECK_OK(journal.status());
  CHECK_EQUAL(Describe(*journal.value()), healthy.holds);
}

TEST("S19: recovery ignores files whose names only resemble those of segments") {
  const Healthy healthy = Make(2, true);
  for (const char* name :
       {"segment-0000000000000001.log~", "segment-0000000000000001.log.tmp", "prepare.tmp", "notes"}) {
    healthy.disk->SetContent(JoinPath(kDirectory, name), Bytes(10, 0x55));
  }
  Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
  CHECK_OK(journal.status());
  CHECK_EQUAL(Describe(*journal.value()), healthy.holds);
}

TEST("S02 S04 S05: opening refuses a directory of another format version, cluster, storage uuid or scribe") {
  const Healthy healthy = Make(2, true);
  const std::string path = JoinPath(kDirectory, kIdentityName);
  const Bytes identity = healthy.disk->Content(path);
  const auto resealed = [](Bytes bytes) {
    Store<uint32_t>(&bytes[124], Crc32c(bytes.data(), 124));
    return bytes;
  };
  const std::string first = JoinPath(kDirectory, SegmentName(1));
  const Bytes segment = healthy.disk->Content(first);
  for (const uint8_t version : Bytes{1, kExtendedFormatVersion + 1}) {
    healthy.disk->SetContent(path, resealed(Patched(identity, 8, {version})));
    CheckRefused(*healthy.disk, Code::kUnsupportedFormat, "", 0);
    healthy.disk->SetContent(path, identity);
    Bytes other = Patched(segment, 8, {version});
    Store<uint32_t>(&other[kSegmentHeaderBytes - 4], Crc32c(other.data(), kSegmentHeaderBytes - 4));
    healthy.disk->SetContent(first, other);
    CheckRefused(*healthy.disk, Code::kUnsupportedFormat, "", 0);
    healthy.disk->SetContent(first, segment);
  }
  healthy.disk->SetContent(path, resealed(Patched(identity, 16, Bytes(16, 0xc2))));
  CheckRefused(*healthy.disk, Code::kWrongIdentity, "", 0);
  healthy.disk->SetContent(path, resealed(Patched(identity, 32, Bytes(16, 0x52))));
  CheckRefused(*healthy.disk, Code::kWrongIdentity, "", 0);
  healthy.disk->SetContent(path, identity);
  OpenOptions options = TinyOpen();
  options.expected.scribe_id = "scribe-2";
  Recorder recorder;
  const Status wrong = Journal::Open(*healthy.disk, options, recorder).status();
  CHECK_CODE(wrong, Code::kWrongIdentity);
  CHECK(wrong.message().find("scribe-1") != std::string::npos && wrong.message().find("scribe-2") != std::string::npos);
}

TEST("S09: random damage is refused, reported, or leaves a prefix of the written log") {
  const Healthy healthy = Make(4, false);
  const Bytes whole = healthy.disk->Content(kFirst);
  std::vector<std::string> prefixes;
  for (uint32_t batches = 0; batches <= 4; ++batches) prefixes.push_back(Make(batches, false).holds);
  uint64_t random = 3;
  int refused = 0;
  int damaged = 0;
  for (size_t sample = 0; sample < 3000; sample += Stride()) {
    Bytes bytes = whole;
    const uint64_t changes = 1 + NextRandom(&random) % 4;
    for (uint64_t change = 0; change < changes; ++change) {
      const size_t at = NextRandom(&random) % bytes.size();
      const size_t length = std::min<size_t>(1 + NextRandom(&random) % 2000, bytes.size() - at);
      for (size_t byte = at; byte < at + length; ++byte) {
        bytes[byte] = sample % 3 == 0 ? 0 : static_cast<uint8_t>(NextRandom(&random));
      }
    }
    healthy.disk->SetContent(kFirst, bytes);
    Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
    if (!journal.ok()) {
      ++refused;
      continue;
    }
    damaged += CountDamaged(*journal.value()) > 0 ? 1 : 0;
    const std::string holds = Describe(*journal.value());
    CHECK(journal.value()->report().damaged_blocks > 0 ||
          std::find(prefixes.begin(), prefixes.end(), holds) != prefixes.end());
  }
  CHECK(refused * Stride() > 500);
  CHECK(damaged * Stride() > 1000);
}

TEST("S14 S26 R29: reading a batch with a bad checksum fails with its file and offset") {
  const Healthy healthy = Make(3, true);
  Result<std::unique_ptr<Journal>> journal = Open(*healthy.disk);
  CHECK_OK(journal.status());
  Result<ReadPlan> plan = journal.value()->PlanRead(0, 2, 1);
  CHECK_OK(plan.status());
  const uint32_t offset = plan.value().pieces[0].offset;
  healthy.disk->SetContent(kFirst, Flipped(healthy.disk->Content(kFirst), 8 * (size_t{offset} + 500)));
  Bytes bytes(plan.value().bytes);
  const Status status = journal.value()->Read(plan.value(), bytes.data());
  CHECK_CODE(status, Code::kCorrupt);
  CHECK_EQUAL(status.file(), kFirst);
  CHECK_EQUAL(status.offset(), offset);
}
