// Tests the journal features that only an embedded log uses: atomic changes, values, truncation inside a batch, a
// small first segment, and read-only views. A random workload is crashed at every disk operation, and views are opened
// while the workload runs. Inspection is tested here too, because it reads beside a writer in the same way.
#include "journal/journal_view.h"
#include "test/support/workload.h"
#include "tools/inspect.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

constexpr uint64_t kSublogs = 3;
constexpr uint64_t kQuiet = 2;
constexpr int kSteps = 70;

// The expected content of one log. Each entry is represented by its checksum.
struct Held {
  uint64_t start = 0;
  std::vector<uint32_t> entries;
  Bytes value;

  uint64_t tail() const { return start + entries.size(); }
  void Add(const Bytes& batches) {
    for (std::span<const uint8_t> rest = batches; !rest.empty();) {
      const BatchHeader header = ParseBatchHeader(rest).value();
      CHECK_OK(ParseBatch(rest.first(header.bytes())).status());
      const uint8_t* entry = &rest[kBatchHeaderBytes];
      for (uint64_t index = header.first_index; index <= header.last_index(); ++index) {
        if (index > start) entries.push_back(Crc32c(entry, 4 + Load<uint32_t>(entry)));
        entry += 4 + Load<uint32_t>(entry);
      }
      rest = rest.subspan(header.bytes());
    }
  }
  std::string Text() const {
    std::string text =
        "value " + std::to_string(Crc32c(value.data(), value.size())) + ", after " + std::to_string(start);
    for (const uint32_t entry : entries) text += " " + std::to_string(entry);
    return text + "\n";
  }
};

Result<std::string> TextOf(const JournalView& view) {
  std::string text;
  for (uint64_t sublog = 0; sublog < kSublogs; ++sublog) {
    const SublogBase log = view.VisitIndex([&](const LogIndex& index, Position) { return index.Find(sublog).Base(); });
    Held held{log.log_start.index, {}, log.value};
    if (log.tail.index > held.start) {
      const Result<ReadPlan> plan = view.VisitIndex([&](const LogIndex& index, Position end) {
        return PlanThrough(index, end, sublog, log.tail.index, SIZE_MAX);
      });
      CHECK_OK(plan.status());
      Bytes bytes(plan.value().bytes);
      if (Status status = view.Read(plan.value(), bytes.data()); !status.ok()) return status;
      held.Add(bytes);
    }
    text += held.Text();
  }
  return text;
}

std::string TextOf(FileSystem& disk) {
  const auto view = JournalView::Open(disk, kDirectory, {});
  CHECK_OK(view.status());
  const Result<std::string> text = TextOf(*view.value());
  CHECK_OK(text.status());
  return text.value();
}

// Makes random changes to a journal on a simulated disk, and records the expected state after each change.
class Writer {
 public:
  Writer(uint64_t seed, WriteMode mode) : disk(seed), random_(seed) {
    FormatOptions format = TinyFormat();
    format.first_segment_bytes = 64 << 10;
    format.segment_bytes = 192 << 10;
    CHECK_OK(Journal::Format(disk, format));
    journal = std::move(Journal::Open(disk, TinyOpen(mode), recorder).value());
    history.Formatted(0, Text());
  }

  void Run(int steps) {
    for (int step = 0; step < steps && !disk.crashed(); ++step) {
      Step();
      if (Below(3) == 0 || step == steps - 1) Flush();
    }
  }
  void Flush() {
    while (journal->Drive(true)) continue;
    history.Acknowledged(now, recorder.durable);
  }
  // Appends `count` entries atomically: in one batch, or with `is_split` in a batch each, as a DurableLog does.
  Status Append(uint64_t sublog, uint32_t count, uint32_t bytes, bool is_split = false) {
    Bytes batches;
    for (uint32_t done = 0; done < count; done += is_split ? 1 : count) {
      const Bytes batch = MakeBatch(sublog, 1, held_[sublog].tail() + 1 + done, is_split ? 1 : count, bytes);
      batches.insert(batches.end(), batch.begin(), batch.end());
    }
    return Apply({{.sublog = sublog, .batch = batches}});
  }
  const Held& held(uint64_t sublog) const { return held_[sublog]; }
  // The first change gets a new value.
  Status Apply(std::vector<Change> changes) {
    const Bytes value(Below(5) * kMaxValueBytes / 4, static_cast<uint8_t>(++now));
    changes[0].value = value;
    const Result<uint64_t> write_sequence = journal->Apply(changes);
    if (!write_sequence.ok()) return write_sequence.status();
    held_[changes[0].sublog].value = value;
    for (const Change& change : changes) {
      Held& log = held_[change.sublog];
      log.Add({change.batch.begin(), change.batch.end()});
      if (change.truncate_from) log.entries.resize(*change.truncate_from - 1 - log.start);
      for (; change.truncate_through && log.start < change.truncate_through->index; ++log.start)
        log.entries.erase(log.entries.begin());
    }
    history.Appended(now, write_sequence.value(), Text());
    return Status();
  }
  std::string Text() const { return held_[0].Text() + held_[1].Text() + held_[2].Text(); }

  Recorder recorder;
  FaultFileSystem disk;
  std::unique_ptr<Journal> journal;
  History history;
  uint64_t now = 0;

 private:
  uint32_t Below(uint64_t bound) { return static_cast<uint32_t>(NextRandom(&random_) % bound); }
  Change Trim(uint64_t sublog) {
    const uint64_t index = held_[sublog].tail() - Below(std::min<size_t>(held_[sublog].entries.size() + 1, 3));
    return {.sublog = sublog, .truncate_through = IndexTerm{index, index == 0 ? 0U : 1U}};
  }
  void Step() {
    const uint64_t sublog = Below(2);
    const Held& log = held_[sublog];
    const uint32_t choice = Below(10);
    const Status status = [&] {
      // Compaction must move this batch without the entries that were cut off it.
      if (now == 0) return Append(kQuiet, 5, 100);
      if (now == 1) return Apply({{.sublog = kQuiet, .truncate_from = 3}});
      if (now == 2) return Append(kQuiet, 2, 50);
      if (choice < 6) return Append(sublog, 1 + Below(5), Below(14000), choice < 3);
      if (choice < 8)
        return Apply({{.sublog = sublog, .truncate_from = log.start + 1 + Below(log.entries.size() + 1)}});
      return Apply({Trim(sublog), Trim(1 - sublog)});
    }();
    if (!disk.crashed()) CHECK_OK(status);
  }

  uint64_t random_;
  Held held_[kSublogs];
};

// The disk as a read-only process sees it. `between` runs before each access and in the middle of each read, so that a
// test can let the writer continue at those points.
class Beside final : public FileSystem {
 public:
  Beside(FileSystem& disk, std::function<void()> between) : disk_(disk), between_(std::move(between)) {}

  Result<std::unique_ptr<File>> Open(const std::string& path, OpenMode mode, bool direct) override {
    CHECK(mode == OpenMode::kRead);
    between_();
    Result<std::unique_ptr<File>> file = disk_.Open(path, mode, direct);
    if (!file.ok()) return file;
    return std::unique_ptr<File>(new Reading(std::move(file.value()), *this));
  }
  Result<std::vector<std::string>> List(const std::string& directory) override {
    between_();
    ++lists;
    return disk_.List(directory);
  }
  Result<Volume> Describe(const std::string& directory) override { return disk_.Describe(directory); }
  Status MakeDirectory(const std::string&) override { std::abort(); }
  Status SyncDirectory(const std::string&) override { std::abort(); }
  Status Rename(const std::string&, const std::string&) override { std::abort(); }
  Status Remove(const std::string&) override { std::abort(); }
  Result<std::unique_ptr<DirectoryLock>> Lock(const std::string&) override { std::abort(); }
  Result<std::unique_ptr<WriteQueue>> OpenQueue(WriteMode, uint32_t) override { std::abort(); }
  uint64_t RandomNumber() override { std::abort(); }
  uint64_t NowMillis() override { std::abort(); }

  int lists = 0;
  // This range of each read is fetched before the rest. A block can then seem to have a hole, although a later block
  // shows that it is durable.
  std::pair<size_t, size_t> older{4096, 8192};
  std::function<void(std::span<uint8_t> bytes, uint64_t offset)> on_read = [](auto, auto) {};

 private:
  struct Reading final : File {
    Reading(std::unique_ptr<File> file, const Beside& beside) : file(std::move(file)), beside(beside) {}
    Result<size_t> ReadAt(uint8_t* to, size_t bytes, uint64_t offset) override {
      beside.between_();
      const Result<size_t> read = file->ReadAt(to, bytes, offset);
      if (const auto [begin, end] = beside.older; bytes > end) {
        beside.between_();
        if (begin > 0) CHECK_OK(file->ReadAt(to, begin, offset).status());
        CHECK_OK(file->ReadAt(to + end, bytes - end, offset + end).status());
      }
      beside.on_read({to, bytes}, offset);
      return read;
    }
    Status DataSync() override { return file->DataSync(); }
    Result<uint64_t> Size() override { return file->Size(); }
    const std::string& path() const override { return file->path(); }
    Result<size_t> WriteAt(const uint8_t*, size_t, uint64_t) override { std::abort(); }
    Status Sync() override { std::abort(); }
    Status Allocate(uint64_t) override { std::abort(); }

    std::unique_ptr<File> file;
    const Beside& beside;
  };

  FileSystem& disk_;
  std::function<void()> between_;
};

// Checks that an inspection has found no fault of any kind, and lists its blocks without a gap or a repetition.
void CheckClean(const Inspection& inspection) {
  CHECK_OK(inspection.verdict);
  CHECK(!inspection.report.torn && inspection.report.damaged_blocks == 0 && inspection.damage.empty());
  CHECK_EQUAL(inspection.blocks.size(), inspection.report.blocks);
}

}  // namespace

TEST("a crash at any operation keeps every acknowledged change and leaves no change half applied") {
  for (const WriteMode mode : {WriteMode::kSync, WriteMode::kRing}) {
    Writer whole(1, mode);
    const uint64_t first = whole.disk.operations() + 1;
    whole.Run(kSteps);
    whole.journal->VisitSublog(kQuiet, [](const Sublog& log) { CHECK(log.batches().at(0).segment > 1); });
    for (uint64_t operation = first; operation <= whole.disk.operations(); operation += Stride()) {
      Writer writer(1, mode);
      writer.disk.Plan(operation, Fault::kCrash);
      writer.Run(kSteps);
      writer.Flush();
      for (const Survival survival : {Survival::kNothing, Survival::kEverything, Survival::kRandom}) {
        const auto after = writer.disk.AfterCrash(survival, operation);
        const std::string held = TextOf(*after);
        writer.history.Check(UINT64_MAX, held);
        Recorder recorder;
        CHECK_OK(Journal::Open(*after, TinyOpen(), recorder).status());
        CHECK_EQUAL(TextOf(*after), held);
      }
    }
  }
}

TEST("a view opened during writes shows one consistent state that includes all acknowledged changes") {
  int gone = 0;
  int whole = 0;
  for (uint64_t seed = 1; seed <= 40; seed += Stride()) {
    Writer writer(seed, WriteMode::kSync);
    writer.Run(static_cast<int>(seed % 40));
    const size_t oldest = writer.history.states().size() - 1;
    uint64_t random = seed;
    // Even seeds: the writer makes frequent small steps. Odd seeds: it occasionally fills several segments at once.
    Beside beside(writer.disk, [&] {
      if (NextRandom(&random) % (seed % 2 == 0 ? 4 : 70) == 0) writer.Run(seed % 2 == 0 ? 1 : 50);
    });
    const auto view = JournalView::Open(beside, kDirectory, {});
    CHECK_OK(view.status());
    const Result<std::string> text = TextOf(*view.value());
    ++(text.ok() ? whole : gone);
    const std::vector<std::string>& states = writer.history.states();
    if (text.ok())
      CHECK(std::find(states.begin() + static_cast<ptrdiff_t>(oldest), states.end(), text.value()) != states.end());
    if (!text.ok()) CHECK_CODE(text.status(), Code::kRangeGone);
  }
  if (Stride() == 1) CHECK(gone > 2 && whole > 2);
}

// A view that restarted whenever a block arrived would never finish opening beside a busy writer.
TEST("blocks written while a view opens cause neither a damage report nor a restart of the opening") {
  int lists = 0;
  for (int point = 0, accesses = 0; point <= accesses; ++point) {
    Writer writer(1, WriteMode::kSync);
    writer.Run(3);
    accesses = 0;
    Beside beside(writer.disk, [&] {
      if (++accesses != point) return;
      for (const uint32_t bytes : {10000U, 10U}) {
        CHECK_OK(writer.Append(0, 2, bytes));
        writer.Flush();
      }
    });
    const auto view = JournalView::Open(beside, kDirectory, {});
    CHECK_OK(view.status());
    CHECK(view.value()->VisitIndex([](const LogIndex& index, Position) { return index.Damage(); }).empty());
    if (point == 0) lists = beside.lists;
    CHECK_EQUAL(beside.lists, lists);
  }
}

TEST("data that a view has shown survives a power cut") {
  Writer writer(1, WriteMode::kSync);
  writer.Run(2);
  CHECK_OK(writer.Append(0, 1, 100));
  // The block is written, and the writer's flush never happens.
  const auto unflushed = writer.disk.AfterRestart();
  writer.Flush();
  const std::string path = JoinPath(kDirectory, SegmentName(1));
  const Bytes bytes = writer.disk.Content(path);
  CHECK_OK(WriteFully(*unflushed->Open(path, OpenMode::kReadWrite, false).value(), bytes.data(), bytes.size(), 0, 1));
  CHECK_EQUAL(TextOf(*unflushed), writer.Text());
  CHECK_EQUAL(TextOf(*unflushed->AfterCrash(Survival::kNothing, 1)), writer.Text());
}

TEST("a view reports a damaged durable block as corrupt instead of treating it as the end of the log") {
  Writer writer(1, WriteMode::kSync);
  for (int block = 0; block < 3; ++block) writer.Run(1);
  const std::string path = JoinPath(kDirectory, SegmentName(1));
  Bytes bytes = writer.disk.Content(path);
  std::fill_n(&bytes[16 << 10], 4096, 0);
  writer.disk.SetContent(path, bytes);
  CHECK_CODE(JournalView::Open(writer.disk, kDirectory, {}).status(), Code::kCorrupt);
}

TEST("a view does not report damage for a sector that it reads in the middle of a write") {
  Writer writer(1, WriteMode::kSync);
  writer.Run(2);
  const std::string before = writer.Text();
  const uint32_t block = writer.journal->VisitIndex([](const LogIndex&, Position end) { return end.offset; });
  CHECK_OK(writer.Append(0, 1, 2500));
  writer.Flush();
  // The tear lasts while recovery reads the block again, and while it tries to reconstruct it.
  Beside beside(writer.disk, [] {});
  int rereads = 0;
  beside.on_read = [&](std::span<uint8_t> bytes, uint64_t offset) {
    const uint64_t torn = block + 2000;
    if (offset == block) ++rereads;
    if (rereads <= 2 && offset <= torn && torn < offset + bytes.size()) bytes[torn - offset] ^= 0xff;
  };
  CHECK_EQUAL(TextOf(beside), before);
}

TEST("a view keeps all acknowledged entries when a segment is reused while the view reads it") {
  for (int point = 0, accesses = 0; point <= accesses; point += static_cast<int>(Stride())) {
    Writer writer(1, WriteMode::kSync);
    uint64_t tail = 0;
    // Blocks of one size, so that new ones begin where old ones did.
    const auto write_up_to = [&](Position end) {
      for (Position at{}; at < end; writer.Flush()) {
        if (tail > 0) CHECK_OK(writer.Apply({{.truncate_through = IndexTerm{tail, 1}}}));
        CHECK_OK(writer.Append(0, 1, 13000));
        writer.journal->VisitSublog(0, [&](const Sublog& log) {
          tail = log.tail().index;
          at = {log.batches().back().segment, log.batches().back().offset};
        });
      }
    };
    write_up_to({3, 44 << 10});
    const uint64_t acknowledged = tail;
    accesses = 0;
    Beside beside(writer.disk, [&] {
      if (++accesses == point) write_up_to({6, 0});
    });
    beside.older = {0, 32 << 10};
    const auto view = JournalView::Open(beside, kDirectory, {});
    CHECK_OK(view.status());
    const auto tail_of = [](const LogIndex& index, Position) { return index.Find(0).tail().index; };
    CHECK(view.value()->VisitIndex(tail_of) >= acknowledged);
  }
}

TEST("an inspection takes no block for damaged or torn because it was written during the inspection") {
  // A single new block can look uncertain. A second new block says that the first was durable, which can look corrupt.
  for (const int blocks : {1, 2}) {
    for (int point = 0, accesses = 0; point <= accesses; ++point) {
      Writer writer(1, WriteMode::kSync);
      writer.Run(3);
      accesses = 0;
      Beside beside(writer.disk, [&] {
        if (++accesses != point) return;
        for (int block = 0; block < blocks; ++block) {
          CHECK_OK(writer.Append(0, 2, 5000));
          writer.Flush();
        }
      });
      CheckClean(InspectDirectory(beside, kDirectory, SIZE_MAX));
    }
  }
}

TEST("an inspection finds no fault while the writer frees and reuses the segments that it reads") {
  for (int point = 0, accesses = 0; point <= accesses; point += static_cast<int>(Stride())) {
    Writer writer(1, WriteMode::kSync);
    writer.Run(30);
    accesses = 0;
    Beside beside(writer.disk, [&] {
      if (++accesses == point) writer.Run(60);
    });
    CheckClean(InspectDirectory(beside, kDirectory, SIZE_MAX));
  }
}

TEST("an inspection reports a damaged block only if the writer has not freed its segment meanwhile") {
  for (const bool is_freed : {false, true}) {
    Writer writer(1, WriteMode::kSync);
    const auto on_disk = [&] { return InspectDirectory(writer.disk, kDirectory, 1); };
    CHECK_OK(writer.Append(0, 1, 13000));
    writer.Flush();
    const BlockHeader damaged = on_disk().blocks.back().header;
    // Sublog 0 fills segment 1, and ends in segment 2. Sublog 1 keeps the later segments in use.
    for (uint32_t segment = 1; segment < 3; segment = on_disk().report.end.segment) {
      CHECK_OK(writer.Append(segment - 1, 1, 13000));
      writer.Flush();
    }
    const IndexTerm tail = on_disk().logs.at(0).tail;
    // The reader gets a wrong byte in the first batch. The writer frees its segment once a later segment is being read.
    Beside beside(writer.disk, [] {});
    bool has_read_damage = false;
    beside.on_read = [&](std::span<uint8_t> bytes, uint64_t offset) {
      if (damaged.offset < offset || damaged.offset + damaged.block_bytes > offset + bytes.size()) return;
      const std::span<uint8_t> block = bytes.subspan(damaged.offset - offset);
      if (BlockHeader header; ParseBlockHeader(block.data(), &header) && header.nonce == damaged.nonce) {
        block[2000] ^= 0xff;
        has_read_damage = true;
      } else if (is_freed && has_read_damage && on_disk().segments.at(0).number == 1) {
        CHECK_OK(writer.Apply({{.truncate_through = tail}}));
        writer.Flush();
      }
    };
    const Inspection inspection = InspectDirectory(beside, kDirectory, 0);
    CHECK_OK(inspection.verdict);
    CHECK_EQUAL(inspection.segments.at(0).number, is_freed ? 2U : 1U);
    CHECK_EQUAL(inspection.report.damaged_blocks, is_freed ? 0U : 1U);
  }
}

TEST("a writer that keeps adding segments does not hide real damage from an inspection or a view") {
  Writer writer(1, WriteMode::kSync);
  for (int block = 0; block < 3; ++block) writer.Run(1);
  const auto append = [&] {
    CHECK_OK(writer.Append(0, 1, 13000));
    writer.Flush();
  };
  // A segment whose header is lost cannot be opened, not even by its footer.
  while (InspectDirectory(writer.disk, kDirectory, 0).report.end.segment < 3) append();
  const std::string path = JoinPath(kDirectory, SegmentName(2));
  writer.disk.SetContent(path, Bytes(writer.disk.Content(path).size()));
  int lists = 0;
  Beside beside(writer.disk, [&] {
    if (std::exchange(lists, beside.lists) == beside.lists) return;
    for (int block = 0; block < 15; ++block) append();
  });
  CHECK_EQUAL(InspectDirectory(beside, kDirectory, 0).verdict.file(), path);
  CHECK_EQUAL(JournalView::Open(beside, kDirectory, {}).status().file(), path);
}

TEST("S27: on a full disk, batches and values leave room for a truncation, also in a small first segment") {
  Writer writer(1, WriteMode::kSync);
  writer.disk.SetFull(true);
  while (writer.Append(0, 3, 100).ok()) writer.Flush();
  while (writer.Apply({{.sublog = 0}}).ok()) writer.Flush();
  CHECK_CODE(writer.Apply({{.sublog = 0}}), Code::kNoSpace);
  CHECK_OK(writer.Apply({{.sublog = 0, .truncate_from = 2}}));
  writer.Flush();
  CHECK_EQUAL(TextOf(writer.disk), writer.Text());
  writer.disk.SetFull(false);
  CHECK_OK(writer.Append(0, 1, 70 << 10));
}

TEST("a view that is refreshed during writes shows one consistent state that includes all acknowledged changes") {
  int continued = 0;
  int anew = 0;
  for (uint64_t seed = 1; seed <= 20; seed += Stride()) {
    Writer writer(seed, seed % 3 == 0 ? WriteMode::kRing : WriteMode::kSync);
    uint64_t random = seed;
    Beside beside(writer.disk, [&] {
      if (NextRandom(&random) % (seed % 2 == 0 ? 12 : 300) == 0) writer.Run(seed % 2 == 0 ? 1 : 50);
    });
    const auto view = JournalView::Open(beside, kDirectory, {});
    CHECK_OK(view.status());
    for (int round = 0; round < 40; ++round) {
      writer.Run(static_cast<int>(NextRandom(&random) % 3));
      const size_t oldest = writer.history.states().size() - 1;
      const Result<LogIndex::Changes> changes = view.value()->Refresh();
      CHECK_OK(changes.status());
      ++(changes.value().contains(kQuiet) && changes.value().at(kQuiet) == 0 ? anew : continued);
      const Result<std::string> text = TextOf(*view.value());
      const std::vector<std::string>& states = writer.history.states();
      if (!text.ok()) CHECK_CODE(text.status(), Code::kRangeGone);
      if (text.ok())
        CHECK(std::find(states.begin() + static_cast<ptrdiff_t>(oldest), states.end(), text.value()) != states.end());
    }
  }
  CHECK(continued > 2 * anew);
}

TEST("a refresh names each sublog that has changed, and the lowest index from which it was cut") {
  Writer writer(1, WriteMode::kSync);
  CHECK_OK(writer.Append(0, 9, 10));
  CHECK_OK(writer.Append(1, 9, 10));
  writer.Flush();
  const auto view = JournalView::Open(writer.disk, kDirectory, {}).value();
  CHECK(view->Refresh().value().empty());
  CHECK_OK(writer.Apply({{.sublog = 0, .truncate_from = 4}}));
  CHECK_OK(writer.Append(0, 9, 10));
  CHECK_OK(writer.Apply({{.sublog = 0, .truncate_from = 7}}));
  CHECK_OK(writer.Apply({{.sublog = 1, .truncate_from = 10}}));
  writer.Flush();
  CHECK(view->Refresh().value() == LogIndex::Changes({{0, 4}, {1, LogIndex::kNoCut}}));
  CHECK(view->Refresh().value().empty());
}

TEST("a crash at any operation of a copy leaves either no journal or the whole copy") {
  constexpr char kCopy[] = "/copy";
  for (const int steps : {0, 5, kSteps}) {
    const auto copy = [&](Writer& writer, uint64_t crash_after) {
      writer.Run(steps);
      const auto view = JournalView::Open(writer.disk, kDirectory, {}).value();
      const uint64_t before = writer.disk.operations();
      if (crash_after > 0) writer.disk.Plan(before + crash_after, Fault::kCrash);
      const Status status = view->CopyTo(kCopy, [](uint64_t, uint64_t) { return true; });
      return std::pair(status, writer.disk.operations() - before);
    };
    Writer whole(1, WriteMode::kSync);
    const auto [copied, operations] = copy(whole, 0);
    CHECK_OK(copied);
    for (uint64_t operation = 1; operation <= operations + 1; ++operation) {
      Writer writer(1, WriteMode::kSync);
      const Status status = copy(writer, operation).first;
      for (const Survival survival : {Survival::kNothing, Survival::kEverything, Survival::kRandom}) {
        const auto after = writer.disk.AfterCrash(survival, operation);
        const auto view = JournalView::Open(*after, kCopy, {});
        if (!view.ok()) {
          CHECK(!status.ok() && view.status().code() != Code::kCorrupt);
          // An application that creates its log if it is missing must not replace a part of a backup with an empty log.
          const auto names = after->List(kCopy);
          if (names.ok() && std::ranges::count(names.value(), SegmentName(1)) > 0) {
            CHECK_CODE(LockEmptyDirectory(*after, kCopy, kFormattingName).status(), Code::kNotEmpty);
            CHECK_OK(LockEmptyDirectory(*after, kCopy, kCopyingName).status());
          }
          continue;
        }
        CHECK_EQUAL(TextOf(*view.value()).value(), writer.Text());
        CheckClean(InspectDirectory(*after, kCopy, SIZE_MAX));
      }
    }
  }
}

TEST("a copy of a journal whose segments are held is complete although the writer drops and moves its batches") {
  Writer writer(1, WriteMode::kSync);
  writer.Run(kSteps);
  const std::string expected = writer.Text();
  for (const bool is_held : {true, false}) {
    const std::string directory = is_held ? "/held" : "/free";
    writer.journal->HoldSegments(is_held);
    const Status status = JournalView::Open(writer.disk, kDirectory, {}).value()->CopyTo(directory, [&](auto, auto) {
      writer.Run(kSteps);
      return true;
    });
    CHECK_CODE(status, is_held ? Code::kOk : Code::kRangeGone);
    const auto copy = JournalView::Open(writer.disk, directory, {});
    CHECK_CODE(copy.status(), is_held ? Code::kOk : Code::kNotFormatted);
    if (is_held) CHECK_EQUAL(TextOf(*copy.value()).value(), expected);
  }
}

TEST("a pass in disk order visits every entry once, and each sublog in order, also after compaction") {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Writer writer(seed, WriteMode::kSync);
    writer.Run(static_cast<int>(seed) * 4);
    Held found[kSublogs];
    for (uint64_t sublog = 0; sublog < kSublogs; ++sublog) found[sublog].start = writer.held(sublog).start;
    DiskOrder pass = writer.journal->VisitIndex([](const LogIndex& index, Position) { return DiskOrder(index); });
    for (;;) {
      const ReadPlan plan = writer.journal->VisitIndex(
          [&](const LogIndex& index, Position end) { return pass.Next(index, end, 20'000); });
      if (plan.pieces.empty()) break;
      Bytes bytes(plan.bytes);
      CHECK_OK(writer.journal->Read(plan, bytes.data()));
      auto at = bytes.begin();
      for (const ReadPlan::Piece& piece : plan.pieces) {
        found[piece.sublog].Add({at, at + piece.bytes});
        at += piece.bytes;
      }
    }
    for (uint64_t sublog = 0; sublog < kSublogs; ++sublog) CHECK(found[sublog].entries == writer.held(sublog).entries);
  }
}
