// Tests the life cycle of segments: opening a full segment by its footer, releasing a segment without live batches, and
// reusing its file under a new nonce.
#include "format/free_segment.h"
#include "format/sector_sums.h"
#include "format/superblock.h"
#include "test/support/check.h"
#include "test/support/fixture.h"
#include "tools/inspect.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

Recorder ignored;

std::unique_ptr<Journal> MustOpen(FaultFileSystem& disk, uint32_t max_free_segments = 2) {
  OpenOptions options = TinyOpen();
  options.max_free_segments = max_free_segments;
  static Recorder recorder;
  recorder = Recorder();
  Result<std::unique_ptr<Journal>> opened = Journal::Open(disk, options, recorder);
  CHECK_OK(opened.status());
  return std::move(opened.value());
}

void Finish(Journal& journal) {
  while (journal.Drive(true)) continue;
}

uint64_t TailOf(Journal& journal, uint64_t sublog) {
  uint64_t tail = 0;
  journal.VisitSublog(sublog, [&](const Sublog& log) { tail = log.tail().index; });
  return tail;
}

void Fill(Journal& journal, uint64_t sublog, int batches) {
  for (int batch = 0; batch < batches; ++batch) {
    CHECK_OK(journal.Append(MakeBatch(sublog, 1, TailOf(journal, sublog) + 1, 1, 9000)).status());
    Finish(journal);
  }
}

void DropAll(Journal& journal, uint64_t sublog) {
  CHECK_OK(journal.TruncatePrefix(sublog, {TailOf(journal, sublog), 1}).status());
  Finish(journal);
}

bool Exists(const FaultFileSystem& disk, const std::string& name) {
  const std::vector<std::string> paths = disk.Paths();
  return std::find(paths.begin(), paths.end(), JoinPath(kDirectory, name)) != paths.end();
}

}  // namespace

TEST("recovery gives the same log from footers as from reading every block after a trailer is damaged") {
  FaultFileSystem disk(11);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  auto journal = MustOpen(disk);
  Fill(*journal, 3, 14);
  CHECK_OK(journal->SaveHardState(5, {8, Incarnation(2)}).status());
  CHECK_OK(journal->TruncateSuffix(3, 13).status());
  Finish(*journal);
  const std::string holds = Describe(*journal);
  CHECK_OK(journal->Close());
  journal.reset();
  const std::string first = JoinPath(kDirectory, SegmentName(1));
  const Bytes whole = disk.Content(first);
  const Inspection inspection = InspectDirectory(disk, kDirectory, SIZE_MAX);
  CHECK_OK(inspection.verdict);
  uint64_t full = 0;
  for (const BlockSummary& block : inspection.blocks) full = std::max(full, block.segment - 1);
  CHECK(full >= 3);
  {
    auto opened = MustOpen(disk);
    CHECK_EQUAL(opened->report().footers, full);
    CHECK_EQUAL(opened->report().batches, 14U);
    CHECK_EQUAL(opened->report().last_sequence, inspection.report.last_sequence);
    CHECK_EQUAL(opened->report().records, inspection.report.records);
    CHECK_EQUAL(Describe(*opened), holds);
  }
  // Without its trailer, the segment is read block by block. The trailer is then rewritten without the sector
  // checksums, which only the original writer knew.
  Bytes damaged = whole;
  damaged.at(whole.size() - 4000) ^= 1;
  disk.SetContent(first, damaged);
  {
    auto opened = MustOpen(disk);
    CHECK_EQUAL(opened->report().footers, full - 1);
    CHECK_EQUAL(Describe(*opened), holds);
    Finish(*opened);
    Bytes unsummed = whole;
    const size_t trailer = whole.size() - kSegmentTrailerBytes;
    std::fill_n(unsummed.begin() + trailer + 80, 8, uint8_t{0});
    Store<uint32_t>(&unsummed[whole.size() - 4], Crc32c(&unsummed[trailer], kSegmentTrailerBytes - 4));
    CHECK(disk.Content(first) == unsummed);
  }
  CHECK_EQUAL(MustOpen(disk)->report().footers, full);
}

TEST("S18 S49: a segment may be missing only after the journal has released it") {
  FaultFileSystem disk(12);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  auto journal = MustOpen(disk, 1);
  Fill(*journal, 0, 16);
  Fill(*journal, 1, 1);
  Result<ReadPlan> plan = journal->PlanRead(0, 2, SIZE_MAX);
  CHECK_OK(plan.status());
  const auto before = disk.AfterRestart();
  DropAll(*journal, 0);
  CHECK(!Exists(disk, SegmentName(1)));
  CHECK(!Exists(disk, SegmentName(2)));
  CHECK(Exists(disk, FreeSegmentName(1)));
  CHECK(!Exists(disk, FreeSegmentName(2)));
  CHECK_EQUAL(journal->stats().free_segments, 1U);
  // A read that was planned before the release fails with kRangeGone.
  Bytes bytes(plan.value().bytes);
  CHECK_CODE(journal->Read(plan.value(), bytes.data()), Code::kRangeGone);
  Finish(*journal);
  const std::string holds = Describe(*journal);
  CHECK_OK(journal->Close());
  journal.reset();
  CHECK_EQUAL(Describe(*MustOpen(disk)), holds);
  CHECK_OK(InspectDirectory(disk, kDirectory, 1).verdict);
  // On the disk from before the release, the same missing file is corruption.
  before->Erase(JoinPath(kDirectory, SegmentName(1)));
  const Status missing = Journal::Open(*before, TinyOpen(), ignored).status();
  CHECK_CODE(missing, Code::kCorrupt);
  CHECK_EQUAL(missing.message(), JoinPath(kDirectory, SegmentName(1)) + ": this segment is missing");
}

TEST("S21 S06: recovery detects a torn write in a reused segment and ignores the segment's old blocks") {
  FaultFileSystem disk(13);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  auto journal = MustOpen(disk);
  Fill(*journal, 0, 5);
  DropAll(*journal, 0);
  CHECK(Exists(disk, FreeSegmentName(1)));
  Fill(*journal, 0, 4);
  CHECK(!Exists(disk, FreeSegmentName(1)));
  const std::string before = Describe(*journal);
  const auto earlier = disk.AfterRestart();
  Fill(*journal, 0, 1);
  const std::string after = Describe(*journal);
  const auto stopped = disk.AfterRestart();
  const Inspection inspection = InspectDirectory(*stopped, kDirectory, SIZE_MAX);
  const BlockSummary last = inspection.blocks.back();
  const std::string path = JoinPath(kDirectory, SegmentName(last.segment));
  CHECK(inspection.segments.back().used_before);
  CHECK_EQUAL(inspection.segments.back().number, last.segment);
  // The bytes after the last block are left from the file's first use.
  const Bytes whole = stopped->Content(path);
  Result<std::unique_ptr<File>> file = stopped->Open(path, OpenMode::kRead, false);
  CHECK_OK(file.status());
  Result<PriorContent> prior = LoadPriorContent(*file.value(), inspection.segments.back());
  CHECK_OK(prior.status());
  CHECK(prior.value().AllUnwritten(
      std::span<const uint8_t>(whole).subspan(last.header.offset + last.header.block_bytes, 4096),
      last.header.offset + last.header.block_bytes));
  CHECK_EQUAL(Describe(*MustOpen(*stopped)), after);
  // Only the first sectors of the last block reach the disk. The old content follows them.
  const Bytes old = earlier->Content(path);
  for (uint32_t kept = 0; kept * 512 < last.header.content_bytes; ++kept) {
    Bytes torn = whole;
    std::copy(old.begin() + last.header.offset + 512 * kept, old.end(), torn.begin() + last.header.offset + 512 * kept);
    stopped->SetContent(path, torn);
    stopped->Erase(JoinPath(kDirectory, kSuperblockName));  // Forgets what an earlier opening noted there.
    auto opened = MustOpen(*stopped);
    CHECK_EQUAL(Describe(*opened), before);
    CHECK_EQUAL(opened->report().torn, kept > 0);
  }
  // No sector of the last block reaches the disk, and the old block in its place has a flipped bit.
  Bytes corrupt = whole;
  std::copy(old.begin() + last.header.offset, old.end(), corrupt.begin() + last.header.offset);
  BlockHeader left;
  CHECK(ParseBlockHeader(&corrupt[last.header.offset], &left));
  corrupt.at(last.header.offset + 300) ^= 1;
  stopped->SetContent(path, corrupt);
  CHECK_EQUAL(Describe(*MustOpen(*stopped)), before);
  // With a damaged table of prior content, recovery cannot recognise torn writes and must refuse to guess.
  Bytes bytes = whole;
  bytes.at(8192 + 400) ^= 1;
  stopped->SetContent(path, bytes);
  CHECK_CODE(Journal::Open(*stopped, TinyOpen(), ignored).status(), Code::kCorrupt);
}

TEST("S21 R29: a block that lacks only its padding is not torn, so rot in its batch is reported as damage") {
  FaultFileSystem disk(13);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  auto journal = MustOpen(disk);
  Fill(*journal, 0, 5);
  DropAll(*journal, 0);
  Fill(*journal, 0, 4);
  const auto earlier = disk.AfterRestart();
  CHECK_OK(journal->Append(MakeBatch(0, 1, 10, 1, 1000)).status());
  Finish(*journal);
  const auto stopped = disk.AfterRestart();
  const BlockSummary last = InspectDirectory(*stopped, kDirectory, SIZE_MAX).blocks.back();
  const std::string path = JoinPath(kDirectory, SegmentName(last.segment));
  const Bytes whole = stopped->Content(path);
  const auto padding = static_cast<std::ptrdiff_t>(
      last.header.offset + RoundUp(kBlockHeaderBytes + last.header.content_bytes, kSectorBytes));
  // The padding keeps the file's old content, and one bit of the batch flips.
  Bytes bytes = earlier->Content(path);
  std::copy(whole.begin(), whole.begin() + padding, bytes.begin());
  CHECK(bytes != whole);
  bytes.at(last.header.offset + 600) ^= 1;
  stopped->SetContent(path, bytes);
  const auto opened = MustOpen(*stopped);
  CHECK_EQUAL(TailOf(*opened, 0), 10U);
  CHECK_EQUAL(opened->Damage().size(), 1U);
  CHECK_EQUAL(opened->Damage().front().from, 10U);
}

TEST("S21: the sector checksums after a footer match the segment, and are ignored once they are damaged") {
  FaultFileSystem disk(16);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  auto journal = MustOpen(disk);
  Fill(*journal, 0, 5);
  DropAll(*journal, 0);
  const std::string path = JoinPath(kDirectory, FreeSegmentName(1));
  const Bytes whole = disk.Content(path);
  Result<std::unique_ptr<File>> file = disk.Open(path, OpenMode::kRead, false);
  CHECK_OK(file.status());
  Result<ReadSegmentHeader> header = LoadSegmentHeader(*file.value(), 1, MakeIdentity());
  CHECK_OK(header.status());
  const uint32_t begin = header.value().header.blocks_begin();
  Bytes read(PriorTableBytes(whole.size()));
  NotePriorContent(whole, 0, read.data());
  Bytes summed(read.size());
  Result<bool> loaded = LoadSectorSums(*file.value(), header.value().header, summed.data());
  CHECK_OK(loaded.status());
  CHECK(loaded.value());
  const auto blocks = static_cast<std::ptrdiff_t>(PriorTableBytes(begin));
  CHECK(std::equal(read.begin() + blocks, read.end(), summed.begin() + blocks));

  Trailer trailer;
  CHECK(DecodeTrailer(&whole[whole.size() - kSegmentTrailerBytes], header.value().header, &trailer));
  for (size_t at = trailer.footer_end; at < trailer.footer_end + PriorTableBytes(trailer.footer_end); at += 7) {
    Bytes damaged = whole;
    damaged[at] ^= 0x10;
    disk.SetContent(path, damaged);
    Result<std::unique_ptr<File>> reopened = disk.Open(path, OpenMode::kRead, false);
    CHECK_OK(reopened.status());
    Result<bool> refused = LoadSectorSums(*reopened.value(), header.value().header, summed.data());
    CHECK_OK(refused.status());
    CHECK(!refused.value());
  }
}

TEST("S09 S18: a damaged batch in the same block as the oldest base does not prevent opening") {
  FaultFileSystem disk(17);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  auto journal = MustOpen(disk, 0);
  Fill(*journal, 0, 12);
  CHECK_OK(journal->TruncatePrefix(0, {10, 1}).status());
  Finish(*journal);
  CHECK(!Exists(disk, SegmentName(1)));
  CHECK_OK(journal->Close());
  journal.reset();
  const Inspection inspection = InspectDirectory(disk, kDirectory, 100);
  const BlockSummary& first = inspection.blocks.front();
  const std::string path = JoinPath(kDirectory, SegmentName(first.segment));
  const Bytes whole = disk.Content(path);
  Bytes damaged = whole;
  damaged.at(first.header.offset + 4000) ^= 1;
  disk.SetContent(path, damaged);
  auto opened = MustOpen(disk);
  CHECK_EQUAL(TailOf(*opened, 0), 12U);
  CHECK(opened->Damage().size() <= 1);
  CHECK_EQUAL(InspectDirectory(disk, kDirectory, 100).report.damaged_blocks, 1U);
  opened.reset();
  // Only batches have their own checksums, so damage to the base itself makes opening fail.
  damaged.at(first.header.offset + 64 + 30) ^= 1;
  disk.SetContent(path, damaged);
  CHECK_CODE(Journal::Open(disk, TinyOpen(), ignored).status(), Code::kCorrupt);
}

TEST("S46: a live batch that was moved out of a released segment stays readable, also after a restart") {
  FaultFileSystem disk(15);
  CHECK_OK(Journal::Format(disk, TinyFormat()));
  auto journal = MustOpen(disk);
  CHECK_OK(journal->Append(MakeBatch(9, 1, 1, 3, 500)).status());
  CHECK_OK(journal->TruncatePrefix(9, {1, 1}).status());
  Fill(*journal, 0, 12);
  Result<ReadPlan> plan = journal->PlanRead(9, 2, 1);
  CHECK_OK(plan.status());
  CHECK_EQUAL(plan.value().pieces[0].segment, 1U);
  DropAll(*journal, 0);
  CHECK(!Exists(disk, SegmentName(1)));
  const Bytes expected = MakeBatch(9, 1, 1, 3, 500);
  Bytes bytes(plan.value().bytes);
  CHECK_OK(journal->Read(plan.value(), bytes.data()));
  CHECK(bytes == expected);
  Result<ReadPlan> again = journal->PlanRead(9, 2, 1);
  CHECK_OK(again.status());
  CHECK(again.value().pieces[0].segment > 1);
  Fill(*journal, 0, 8);
  Finish(*journal);
  const std::string holds = Describe(*journal);
  CHECK_OK(journal->Close());
  journal.reset();
  CHECK_OK(InspectDirectory(disk, kDirectory, 1).verdict);
  auto opened = MustOpen(disk);
  CHECK(opened->report().footers > 0);
  CHECK_EQUAL(Describe(*opened), holds);
}

TEST("S51: a journal with ten thousand logs releases segments and recovers every log") {
  FaultFileSystem disk(14);
  FormatOptions format = TinyFormat();
  format.segment_bytes = 4 << 20;
  CHECK_OK(Journal::Format(disk, format));
  constexpr uint64_t kSublogs = 10000;
  OpenOptions options = TinyOpen();
  options.max_pending_bytes = 64 << 20;
  Recorder recorder;
  Result<std::unique_ptr<Journal>> opened = Journal::Open(disk, options, recorder);
  CHECK_OK(opened.status());
  for (uint64_t index = 1; index <= 4; ++index) {
    for (uint64_t sublog = 0; sublog < kSublogs; ++sublog) {
      CHECK_OK(opened.value()->Append(MakeBatch(sublog, 1, index, 1, 100)).status());
    }
    Finish(*opened.value());
  }
  for (uint64_t sublog = 0; sublog < kSublogs; ++sublog) {
    CHECK_OK(opened.value()->TruncatePrefix(sublog, {3, 1}).status());
  }
  Finish(*opened.value());
  CHECK(!Exists(disk, SegmentName(1)));
  CHECK_OK(opened.value()->Close());
  opened.value().reset();
  Result<std::unique_ptr<Journal>> again = Journal::Open(disk, options, recorder);
  CHECK_OK(again.status());
  CHECK_EQUAL(again.value()->Sublogs().size(), kSublogs);
  for (uint64_t sublog = 0; sublog < kSublogs; sublog += 997) {
    again.value()->VisitSublog(sublog, [](const Sublog& log) {
      CHECK_EQUAL(log.log_start().index, 3U);
      CHECK_EQUAL(log.tail().index, 4U);
      CHECK_EQUAL(log.batches().size(), 1U);
      CHECK(!log.batches()[0].hole());
    });
  }
}
