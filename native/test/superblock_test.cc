// Tests how the superblock protects against deleted or outdated files: a loss of acknowledged data is always reported,
// and a lost identity file is restored from its copy.
#include "format/superblock.h"

#include "test/support/healthy.h"
#include "tools/offline_repair.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

const std::string kIdentity = JoinPath(kDirectory, kIdentityName);
const std::string kSuperblock = JoinPath(kDirectory, kSuperblockName);

using Damage = std::function<void(FaultFileSystem&)>;

// Checks that the damaged journal opens twice with all its content, and that its identity file ends up intact.
void CheckOpens(const Healthy& healthy, const Damage& damage) {
  const auto disk = FaultFileSystem::FromImage(healthy.disk->Image(), 3);
  damage(*disk);
  for (int time = 0; time < 2; ++time) {
    Result<std::unique_ptr<Journal>> journal = Open(*disk);
    CHECK_OK(journal.status());
    CHECK_EQUAL(Describe(*journal.value()), healthy.holds);
  }
  CHECK(disk->Content(kIdentity) == healthy.disk->Content(kIdentity));
}

// Checks that opening fails, that inspection agrees, and that offline repair makes the rest of the journal usable.
void CheckMissed(const Healthy& healthy, const Damage& damage) {
  const auto disk = FaultFileSystem::FromImage(healthy.disk->Image(), 4);
  damage(*disk);
  const Status status = Open(*disk).status();
  CHECK_CODE(status, Code::kCorrupt);
  CHECK_EQUAL(InspectDirectory(*disk, kDirectory, 0).verdict.message(), status.message());
  Result<RepairPlan> plan = PlanRepair(*disk, kDirectory);
  CHECK_OK(plan.status());
  CHECK(plan.value().cut.has_value());
  CHECK_OK(RepairDirectory(*disk, kDirectory, plan.value().cut->at).status());
  Recorder recorder;
  Result<std::unique_ptr<Journal>> journal = Journal::Open(*disk, TinyOpen(), recorder);
  CHECK_OK(journal.status());
  uint64_t tail = 0;
  journal.value()->VisitSublog(0, [&](const Sublog& log) { tail = log.tail().index; });
  CHECK(tail > 0);
  CHECK_OK(journal.value()->Append(MakeBatch(0, 1, tail + 1, 1, 100)).status());
  CHECK_OK(journal.value()->Close());
  CHECK_OK(Open(*disk).status());
}

}  // namespace

TEST("S17 S18: recovery refuses a journal whose newest segments were deleted, emptied or renamed") {
  for (const bool closed : {true, false}) {
    const Healthy healthy = Make(16, closed);
    const uint64_t newest = healthy.blocks.back().segment;
    CHECK(newest >= 3);
    const std::string path = JoinPath(kDirectory, SegmentName(newest));
    CheckMissed(healthy, [&](FaultFileSystem& disk) { disk.Erase(path); });
    CheckMissed(healthy, [&](FaultFileSystem& disk) { disk.SetContent(path, {}); });
    CheckMissed(healthy, [&](FaultFileSystem& disk) {
      disk.SetContent(path + "~", disk.Content(path));
      disk.Erase(path);
    });
    CheckMissed(healthy, [&](FaultFileSystem& disk) {
      disk.Erase(path);
      disk.Erase(JoinPath(kDirectory, SegmentName(newest - 1)));
    });
    const auto disk = FaultFileSystem::FromImage(healthy.disk->Image(), 5);
    for (uint64_t number = 1; number <= newest; ++number) disk->Erase(JoinPath(kDirectory, SegmentName(number)));
    CHECK_CODE(Open(*disk).status(), Code::kCorrupt);
  }
}

TEST("S18: recovery refuses a journal that lost the segment following a torn tail") {
  Healthy torn = Make(4, false);
  const BlockSummary& last = torn.blocks.back();
  Bytes bytes = torn.disk->Content(kFirst);
  std::fill(bytes.begin() + last.header.offset + 4096, bytes.begin() + last.header.offset + last.header.block_bytes,
            uint8_t{0});
  torn.disk->SetContent(kFirst, bytes);
  Recorder recorder;
  std::unique_ptr<FaultFileSystem> killed;
  {
    Result<std::unique_ptr<Journal>> journal = Journal::Open(*torn.disk, TinyOpen(), recorder);
    CHECK_OK(journal.status());
    CHECK(journal.value()->report().torn);
    CHECK_OK(journal.value()->Append(MakeBatch(0, 1, 4, 1, 9004)).status());
    while (journal.value()->Drive(true)) continue;
    killed = torn.disk->AfterRestart();
  }
  torn.disk = std::move(killed);
  CheckMissed(torn, [](FaultFileSystem& disk) { disk.Erase(kSecond); });
}

TEST("S18 S40: recovery refuses a journal whose newest segment was replaced by an older copy") {
  const Healthy older = Make(3, true);
  Healthy healthy = Make(3, true);
  Recorder recorder;
  {
    Result<std::unique_ptr<Journal>> journal = Journal::Open(*healthy.disk, TinyOpen(), recorder);
    CHECK_OK(journal.status());
    CHECK_OK(journal.value()->Append(MakeBatch(0, 1, 4, 1, 9004)).status());
    CHECK_OK(journal.value()->Close());
  }
  CheckMissed(healthy, [&](FaultFileSystem& disk) { disk.SetContent(kFirst, older.disk->Content(kFirst)); });
}

TEST("S03 S05: opening restores an identity file that is missing, truncated, zeroed or has a flipped bit") {
  const Healthy healthy = Make(2, true);
  const Bytes identity = healthy.disk->Content(kIdentity);
  const auto set = [](const std::string& path, const Bytes& bytes) {
    return [=](FaultFileSystem& disk) { disk.SetContent(path, bytes); };
  };
  CheckOpens(healthy, [](FaultFileSystem& disk) { disk.Erase(kIdentity); });
  CheckOpens(healthy, set(kIdentity, Bytes(identity.size())));
  for (size_t bytes = 0; bytes < identity.size(); bytes += 9) {
    CheckOpens(healthy, set(kIdentity, Bytes(identity.begin(), identity.begin() + static_cast<ptrdiff_t>(bytes))));
  }
  for (size_t bit = 0; bit < identity.size() * 8; bit += Stride()) {
    CheckOpens(healthy, set(kIdentity, Flipped(identity, bit)));
    // A single flipped bit is corrected even without the superblock's copy.
    CheckOpens(healthy, [&](FaultFileSystem& disk) {
      disk.Erase(kSuperblock);
      disk.SetContent(kIdentity, Flipped(identity, bit));
    });
  }
}

TEST("S22: a missing or damaged superblock does not prevent opening") {
  const Healthy healthy = Make(2, true);
  const Bytes superblock = healthy.disk->Content(kSuperblock);
  CheckOpens(healthy, [](FaultFileSystem& disk) { disk.Erase(kSuperblock); });
  CheckOpens(healthy, [](FaultFileSystem& disk) { disk.SetContent(kSuperblock, {}); });
  for (const uint64_t slot : kSuperblockSlots) {
    for (size_t bit = 8 * slot; bit < 8 * (slot + kSuperblockSlotBytes); bit += 7) {
      CheckOpens(healthy, [&](FaultFileSystem& disk) { disk.SetContent(kSuperblock, Flipped(superblock, bit)); });
    }
    // With one slot erased, the other slot still provides the identity.
    CheckOpens(healthy, [&](FaultFileSystem& disk) {
      disk.SetContent(kSuperblock, Patched(superblock, slot, Bytes(kSuperblockSlotBytes)));
      disk.Erase(kIdentity);
    });
  }
}
