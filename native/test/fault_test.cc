// Runs a scripted workload once for each combination of disk operation and fault, and compares the resulting disk with
// what the journal had acknowledged. Operations are grouped by site (an action on a kind of file, such as "rename
// segment-"), so that the test can check that it reached every site.
#include <set>

#include "test/support/verify.h"
#include "tools/inspect.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

constexpr WriteMode kModes[] = {WriteMode::kSync, WriteMode::kRing};

// The sites that the workload must reach. Faults are also injected at sites that are not listed here.
const std::set<std::string> kSites = {
    "allocate prepare.tmp",
    "allocate spare-",
    "durable write segment-",
    "fdatasync FORMATTING",
    "fdatasync WITNESS",
    "fdatasync prepare.tmp",
    "fdatasync segment-",
    "fdatasync spare-",
    "fsync disk",
    "fsync journal",
    "list journal",
    "lock LOCK",
    "make directory journal",
    "open FORMATTING",
    "open IDENTITY",
    "open WITNESS",
    "open prepare.tmp",
    "open segment-",
    "open spare-",
    "read IDENTITY",
    "read WITNESS",
    "read segment-",
    "read spare-",
    "rename FORMATTING",
    "rename prepare.tmp",
    "rename segment-",
    "rename spare-",
    "write FORMATTING",
    "write WITNESS",
    "write prepare.tmp",
    "write segment-",
    "write spare-",
};

struct NamedFault {
  const char* name;
  Fault fault;
};
constexpr NamedFault kFailures[] = {{"EIO", Fault::kError},
                                    {"ENOSPC", Fault::kNoSpace},
                                    {"short", Fault::kShort},
                                    {"crash before", Fault::kCrashBefore},
                                    {"crash after", Fault::kCrashAfter}};

// Returns the site of each operation of a run without faults.
std::vector<std::string> SitesOf(const WorkloadOptions& options) {
  FaultFileSystem disk(42);
  Workload workload(disk, options);
  CHECK_OK(workload.Run());
  std::vector<std::string> sites;
  for (uint64_t operation = 1; operation <= disk.operations(); ++operation) sites.push_back(disk.SiteOf(operation));
  return sites;
}

// Checks the status that the caller got for one failed operation, and that nothing is acknowledged after a failure.
void CheckTold(Workload& workload, const Status& status, Fault fault, const std::string& site) {
  const bool power = fault == Fault::kCrashBefore || fault == Fault::kCrashAfter;
  if (fault == Fault::kNoSpace && workload.journal() != nullptr) {
    // A full disk must never make an open journal fail.
    CHECK_OK(status);
    CHECK_EQUAL(workload.failures(), 0);
    if (site == "allocate spare-") CHECK_EQUAL(workload.refusals(), 1);
  }
  if (workload.journal() != nullptr && workload.failures() > 0) {
    CHECK(!status.ok());
    CHECK_EQUAL(workload.failures(), 1);
    const Code code = workload.failure().code();
    CHECK_CODE(workload.failure(), Code::kJournalFailed);
    const uint64_t durable = workload.durable();
    CHECK_CODE(workload.journal()->SaveHardState(0, {1000, {}}).status(), code);
    // Writes in flight are reaped, but not acknowledged.
    while (workload.journal()->Drive(true)) continue;
    CHECK_CODE(workload.journal()->Close(), code);
    CHECK_EQUAL(workload.durable(), durable);
  } else if (!status.ok()) {
    CHECK(status.code() == Code::kIoError || (fault == Fault::kNoSpace && status.code() == Code::kNoSpace) ||
          (fault == Fault::kShort && status.code() == Code::kCorrupt));
  } else {
    // The journal can get past ENOSPC or a short transfer, but a power cut must cause an error.
    CHECK(!power);
  }
}

// Appears in the output of Describe when a batch fails its checksum or is known to be lost.
constexpr char kCorruptPlace[] = " at offset ";

}  // namespace

TEST(
    "S24 S25 S27 S29 S46 R30: an I/O fault or crash at any site loses no acknowledged record, and a failed journal "
    "acknowledges nothing more") {
  std::map<std::string, std::map<std::string, int>> tried;
  int stopped = 0;
  for (const WriteMode mode : kModes) {
    const std::vector<std::string> sites = SitesOf({.mode = mode});
    for (const auto& [name, fault] : kFailures) {
      for (uint64_t operation = 1; operation <= sites.size(); operation += Stride()) {
        FaultFileSystem disk(42);
        disk.Plan(operation, fault);
        Workload workload(disk, WorkloadOptions{.mode = mode});
        const Status status = workload.Run();
        CHECK(disk.operations() >= operation);
        CHECK_EQUAL(disk.SiteOf(operation), sites[operation - 1]);
        ++tried[sites[operation - 1]][name];
        stopped += workload.failures();
        CheckTold(workload, status, fault, sites[operation - 1]);
        for (const Survival survival : {Survival::kNothing, Survival::kEverything, Survival::kRandom}) {
          const auto after = disk.AfterCrash(survival, 3 * operation);
          Verify(*after, workload.history(), true);
        }
      }
    }
  }
  CHECK(Stride() > 1 || stopped > 100);
  int cases = 0;
  for (const auto& [site, faults] : tried) {
    CHECK(Stride() > 1 || faults.size() == std::size(kFailures));
    for (const auto& [name, count] : faults) cases += count;
  }
  for (const std::string& site : kSites) {
    if (Stride() == 1 && !tried.contains(site))
      Fail(__FILE__, __LINE__, "the life never came to the site \"" + site + "\"");
  }
  std::printf("# %d cases at %zu sites\n", cases, tried.size());
}

// Runs the workload on a copy-on-write disk that is full for `count` operations, starting at operation `from`.
Status LiveThroughFull(FaultFileSystem& disk, Workload& workload, uint64_t from, uint64_t count) {
  disk.FillBetween(from, from + count);
  const Status status = workload.Run();
  CHECK(status.ok() || status.code() == Code::kNoSpace);
  return status;
}

TEST("S27: the journal outlasts a temporarily full copy-on-write disk and loses no acknowledged record") {
  int refusals = 0;
  int given_up = 0;
  for (const WriteMode mode : kModes) {
    const uint64_t operations = SitesOf({.mode = mode}).size();
    for (uint64_t from = 1; from <= operations; from += Stride()) {
      for (const uint64_t count : {uint64_t{2}, uint64_t{15}}) {
        FaultFileSystem disk(from);
        Workload workload(disk, WorkloadOptions{.mode = mode});
        const Status status = LiveThroughFull(disk, workload, from, count);
        // Only formatting, opening and closing cannot wait.
        if (workload.failures() > 0) CHECK_CODE(workload.journal()->Close(), Code::kNoSpace);
        given_up += status.ok() ? 0 : 1;
        refusals += workload.refusals();
        Verify(*disk.AfterCrash(Survival::kRandom, from), workload.history(), true);
      }
      FaultFileSystem disk(from);
      disk.Plan(from + 2 + from % 9, Fault::kCrash);
      Workload workload(disk, WorkloadOptions{.mode = mode});
      disk.FillBetween(from, from + 15);
      (void)workload.Run();
      for (const Survival survival : {Survival::kNothing, Survival::kEverything, Survival::kRandom}) {
        Verify(*disk.AfterCrash(survival, from), workload.history(), true);
      }
    }
  }
  std::printf("# %d refusals, %d lives ended while they could not wait\n", refusals, given_up);
  CHECK(Stride() > 1 || (refusals > 100 && given_up > 0));
}

TEST("S12 S13 S39: a lost or misdirected write at any operation never yields wrong data") {
  int noticed = 0;
  int unnoticed = 0;
  for (const WriteMode mode : kModes) {
    const WorkloadOptions options{.mode = mode, .reopens = false};
    const uint64_t operations = SitesOf(options).size();
    for (const Fault fault : {Fault::kLost, Fault::kMisdirected}) {
      for (uint64_t operation = 1; operation <= operations; operation += Stride()) {
        FaultFileSystem disk(42);
        disk.Plan(operation, fault);
        Workload workload(disk, options);
        (void)workload.Run();
        const auto after = disk.AfterRestart();
        Recorder recorder;
        Result<std::unique_ptr<Journal>> opened = Journal::Open(*after, TinyOpen(), recorder);
        const Inspection inspection = InspectDirectory(*after, kDirectory, 1);
        CHECK_CODE(inspection.verdict, opened.status().code());
        if (!opened.ok() || !inspection.damage.empty()) ++noticed;
        // Opening by footer skips the blocks, so only a read finds damage in them.
        if (!opened.ok() || !opened.value()->Damage().empty()) continue;
        const std::string holds = Describe(*opened.value());
        if (holds.find(kCorruptPlace) != std::string::npos) continue;
        CHECK(workload.history().Knows(holds));
        // Only the last block can vanish unnoticed (S39), and only if no seal shows that it was durable.
        if (workload.history().states().back() == holds || !workload.history().formatted()) continue;
        CHECK(!opened.value()->report().sealed);
        ++unnoticed;
      }
    }
  }
  std::printf("# %d noticed, %d unnoticed\n", noticed, unnoticed);
  CHECK(Stride() > 1 || noticed > 30);
  CHECK(unnoticed <= 4);
}

TEST("S09 S12: a bit that flips during any read or write never yields a wrong record") {
  for (const WriteMode mode : kModes) {
    const WorkloadOptions options{.mode = mode, .reopens = false};
    const uint64_t operations = SitesOf(options).size();
    for (uint64_t operation = 1; operation <= operations; operation += Stride()) {
      FaultFileSystem disk(operation);
      disk.Plan(operation, Fault::kBitRot);
      Workload workload(disk, options);
      (void)workload.Run();
      const auto after = disk.AfterRestart();
      Recorder recorder;
      Result<std::unique_ptr<Journal>> opened = Journal::Open(*after, TinyOpen(), recorder);
      if (!opened.ok()) continue;
      const std::string holds = Describe(*opened.value());
      CHECK(workload.history().Knows(holds) || holds.find(kCorruptPlace) != std::string::npos ||
            !opened.value()->Damage().empty());
    }
  }
}

TEST("S14: one stale or misdirected read during recovery at worst fails that opening, and a retry succeeds") {
  int disturbed = 0;
  for (const WriteMode mode : kModes) {
    FaultFileSystem disk(42);
    Workload workload(disk, WorkloadOptions{.mode = mode});
    CHECK_OK(workload.Run());
    const DiskImage image = disk.Image();
    const auto undisturbed = FaultFileSystem::FromImage(image, 1);
    Recorder recorder;
    { CHECK_OK(Journal::Open(*undisturbed, TinyOpen(), recorder).status()); }
    for (const Fault fault : {Fault::kStale, Fault::kMisdirected}) {
      for (uint64_t operation = 1; operation <= undisturbed->operations(); operation += Stride()) {
        if (!undisturbed->SiteOf(operation).starts_with("read ")) continue;
        const auto once = FaultFileSystem::FromImage(image, 1);
        once->Plan(operation, fault);
        Recorder ignored;
        Result<std::unique_ptr<Journal>> opened = Journal::Open(*once, TinyOpen(), ignored);
        if (opened.ok()) {
          workload.history().Check(UINT64_MAX, Describe(*opened.value()));
          continue;
        }
        ++disturbed;
        CHECK_EQUAL(once->Image().Fingerprint(), image.Fingerprint());
        const Status again = Journal::Open(*once, TinyOpen(), ignored).status();
        CHECK_OK(again);
      }
    }
  }
  std::printf("# %d openings were refused once\n", disturbed);
}
