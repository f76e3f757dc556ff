// Builds every disk image that a crash could leave during a scripted workload, and during the recovery from such an
// image, up to three crashes deep. Each image is recovered with the production code, and the result is compared with
// what the workload had written and what the journal had acknowledged.
#include "test/support/crash_images.h"

#include <set>

#include "test/support/workload.h"
#include "tools/inspect.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

// Recovering a few small segments takes fewer disk operations than this, unless recovery is stuck in a loop.
constexpr uint64_t kMaxOperations = 5000;

struct Effort {
  uint64_t every = 1;             // Checks every nth image of the workload.
  uint64_t within_every = 1;      // Checks every nth image of a crashed recovery, which can leave very many.
  uint64_t nested_every[3] = {};  // By depth: also crashes the recovery of every nth image. 0 means never.
};

// A recovery can leave more images than lie between two images whose recovery is crashed in turn. Each level of nesting
// would then be larger than the level before, and one run had not ended after twenty minutes. So once a workload has
// led to this many images below the first level, no further recovery is crashed there.
constexpr uint64_t kMaxDeepImages = 30'000;

struct Counts {
  uint64_t images = 0;
  uint64_t nested = 0;  // Images left by a crash during recovery.
  uint64_t torn = 0;
};

class Enumeration {
 public:
  explicit Enumeration(const Effort& effort) : effort_(effort) {}

  // Checks the images that a crash during `trace` could leave, starting from the disk `base`.
  void Try(const DiskImage& base, const Trace& trace, const History& history, size_t depth) {
    if (depth == 0) deep_images_ = 0;
    CrashImages images(base, trace);
    std::set<uint64_t> seen;
    for (;;) {
      const size_t now = images.done();
      const uint64_t first = history.FormattedAt(now) ? 1 + history.FirstAt(now) : 0;
      images.Visit(seed_, [&](const DiskImage& image) {
        // The same image is a new case if more records had been acknowledged.
        if (!seen.insert(image.Fingerprint() * 31 + first).second) return;
        if (seen.size() % (depth == 0 ? effort_.every : effort_.within_every) != 0) return;
        ++counts_.images;
        counts_.nested += depth > 0 ? 1 : 0;
        deep_images_ += depth > 1 ? 1 : 0;
        Check(image, history, now, depth);
      });
      if (images.finished()) return;
      images.Step();
    }
  }

  void SetSeed(uint64_t seed) { seed_ = seed; }
  const Counts& counts() const { return counts_; }

 private:
  void Check(const DiskImage& image, const History& history, uint64_t now, size_t depth) {
    const auto disk = FaultFileSystem::FromImage(image, counts_.images);
    const Inspection inspection = InspectDirectory(*disk, kDirectory, 1);
    if (!history.FormattedAt(now)) {
      // Formatting was interrupted. The directory must either be valid, or count as unformatted and format again.
      if (inspection.verdict.code() == Code::kNotFormatted) {
        CHECK_OK(Journal::Format(*disk, TinyFormat()));
        return;
      }
      CHECK_OK(inspection.verdict);
      return;
    }
    CHECK_OK(inspection.verdict);
    CheckRecovery(*disk, image, inspection);
    GoOn(*disk, image, history, now, depth);
    CHECK(disk->operations() < kMaxOperations);
  }

  // Recovery changes nothing, gives the same answer twice, and the same as the inspection.
  void CheckRecovery(FaultFileSystem& disk, const DiskImage& image, const Inspection& inspection) {
    const RecoveryOptions options;
    Result<Recovered> first = Recover(disk, kDirectory, MakeIdentity(), options);
    CHECK_OK(first.status());
    CHECK_EQUAL(disk.Image().Fingerprint(), image.Fingerprint());
    Result<Recovered> second = Recover(disk, kDirectory, MakeIdentity(), options);
    CHECK_OK(second.status());
    CHECK(first.value().resume == second.value().resume);
    CHECK_EQUAL(first.value().next_ordinal, second.value().next_ordinal);
    CHECK_EQUAL(first.value().report.torn_bytes, second.value().report.torn_bytes);
    CHECK(first.value().report.end == inspection.report.end);
    CHECK_EQUAL(first.value().report.blocks, inspection.report.blocks);
    CHECK_EQUAL(first.value().report.torn, inspection.report.torn);
    counts_.torn += first.value().report.torn ? 1 : 0;
  }

  // Opens the journal, compares it with the history, appends and closes. For some images, these steps are crashed too.
  void GoOn(FaultFileSystem& disk, const DiskImage& image, const History& history, uint64_t now, size_t depth) {
    TraceFileSystem traced(disk);
    const auto clock = [&traced] { return traced.trace().operations.size(); };
    Ticker ticker(clock);
    Result<std::unique_ptr<Journal>> opened = Journal::Open(traced, TinyOpen(), ticker);
    CHECK_OK(opened.status());
    Journal& journal = *opened.value();
    std::string holds = Describe(journal);
    history.Check(now, holds);
    ticker.history.Formatted(0, holds);
    for (const uint64_t sublog : {uint64_t{0}, uint64_t{7}}) {
      IndexTerm tail;
      journal.VisitSublog(sublog, [&](const Sublog& log) { tail = log.tail(); });
      const uint64_t at = clock();
      Result<uint64_t> write_sequence = journal.Append(MakeBatch(sublog, tail.term + 1, tail.index + 1, 1, 3000));
      CHECK_OK(write_sequence.status());
      // Describe can only read a durable record, so the new state enters the history after its acknowledgement.
      while (journal.Drive(true)) continue;
      CHECK(ticker.durable >= write_sequence.value());  // The journal may have added records of its own.
      holds = Describe(journal);
      ticker.history.Appended(at, write_sequence.value(), holds);
    }
    CHECK_OK(journal.Close());
    opened.value().reset();
    const uint64_t every = depth < 3 ? effort_.nested_every[depth] : 0;
    if (every != 0 && counts_.images % every == 0 && (depth == 0 || deep_images_ < kMaxDeepImages)) {
      Try(image, traced.trace(), ticker.history, depth + 1);
    } else {
      Recorder recorder;
      Result<std::unique_ptr<Journal>> again = Journal::Open(disk, TinyOpen(), recorder);
      CHECK_OK(again.status());
      CHECK_EQUAL(Describe(*again.value()), holds);
    }
  }

  struct Ticker final : JournalListener {
    explicit Ticker(std::function<uint64_t()> given) : clock(std::move(given)) {}
    void OnDurable(uint64_t write_sequence) override {
      CHECK(write_sequence > durable);
      durable = write_sequence;
      history.Acknowledged(clock(), write_sequence);
    }
    void OnFailure(const Status& status) override { CHECK_OK(status); }
    std::function<uint64_t()> clock;
    uint64_t durable = 0;
    History history;
  };

  Effort effort_;
  Counts counts_;
  uint64_t deep_images_ = 0;
  uint64_t seed_ = 1;
};

// IMAGES=all checks every image of the workload, and the default is a small sample. SEED chooses the workload.
const bool kAll = std::getenv("IMAGES") != nullptr && std::string(std::getenv("IMAGES")) == "all";
const uint64_t kSeed = std::getenv("SEED") != nullptr ? std::strtoull(std::getenv("SEED"), nullptr, 10) : 1;

}  // namespace

TEST(
    "S38 S46 S47 S06 S22 S23 S34 S35 S36: every crash image, including those of crashed recoveries, contains all "
    "acknowledged records and only written ones") {
  Enumeration enumeration({kAll ? 1U : 40U, kAll ? 1U : 40U, {kAll ? 60U : 20U, 600, 500}});
  for (const WriteMode mode : {WriteMode::kSync, WriteMode::kRing}) {
    FaultFileSystem disk(kSeed);
    TraceFileSystem traced(disk);
    WorkloadOptions options;
    options.mode = mode;
    options.rounds = 14;
    options.extra_bytes = static_cast<uint32_t>(kSeed * 517 % 4096);
    Workload workload(
        traced, [&traced] { return traced.trace().operations.size(); }, options);
    CHECK_OK(workload.Run());
    enumeration.SetSeed(kSeed);
    const uint64_t before = enumeration.counts().images;
    enumeration.Try({.files = {}, .directories = {kDirectory}}, traced.trace(), workload.history(), 0);
    std::printf("# %s, seed %lu: %zu operations, %lu images\n", WriteModeName(mode), kSeed,
                traced.trace().operations.size(), enumeration.counts().images - before);
    std::fflush(stdout);
  }
  const Counts& counts = enumeration.counts();
  std::printf("# %lu crash images, %lu of them of crashes in a recovery, %lu with a torn tail\n", counts.images,
              counts.nested, counts.torn);
  if (kAll) CHECK(counts.images >= 40'000);
  CHECK(counts.nested > counts.images / 20);
  CHECK(counts.torn > counts.images / 20);
}
