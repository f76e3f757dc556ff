// Flips each bit of each segment of a small in-memory journal, and truncates each segment to each length. EVERY=1 tries
// all cases, which takes minutes. The default is a sample whose step is not aligned with sectors or words.
#include "test/support/healthy.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

size_t Step(size_t sampled) {
  const char* every = std::getenv("EVERY");
  return every != nullptr ? std::max<size_t>(1, std::strtoull(every, nullptr, 10)) : sampled;
}

struct Verdicts {
  size_t refused = 0;
  size_t damaged = 0;
  size_t torn = 0;
  size_t whole = 0;
};

// Checks that opening fails, or that every batch is either intact or reported as damaged. The last batch may be
// dropped only if no seal shows that it was durable, and recovery must then report a torn tail.
void Check(const Healthy& healthy, uint64_t batches, bool sealed, Verdicts* verdicts) {
  Result<std::unique_ptr<Journal>> opened = Open(*healthy.disk);
  if (!opened.ok()) {
    const Code code = opened.status().code();
    CHECK(code == Code::kCorrupt || code == Code::kUncertainTail || code == Code::kUnsupportedFormat);
    ++verdicts->refused;
    return;
  }
  Journal& journal = *opened.value();
  uint64_t tail = 0;
  journal.VisitSublog(0, [&](const Sublog& log) { tail = log.tail().index; });
  if (tail < batches) {
    CHECK(!sealed);
    CHECK_EQUAL(tail, batches - 1);
    CHECK(journal.report().torn);
    ++verdicts->torn;
  }
  const size_t damaged = CountDamaged(journal);
  CHECK(damaged <= 1);
  if (damaged == 1) ++verdicts->damaged;
  if (damaged == 0 && tail == batches) ++verdicts->whole;
}

void Say(const char* what, const Verdicts& verdicts) {
  std::printf("# %s: %zu refused, %zu with a damaged batch, %zu torn, %zu whole\n", what, verdicts.refused,
              verdicts.damaged, verdicts.torn, verdicts.whole);
  CHECK(verdicts.refused > 0);
}

template <typename Change>
void ForEachSegment(const Healthy& healthy, Change change) {
  for (const std::string& path : healthy.disk->Paths()) {
    if (path.find("segment-") == std::string::npos) continue;
    const Bytes whole = healthy.disk->Content(path);
    change(path, whole);
    healthy.disk->SetContent(path, whole);
  }
}

void TurnBits(const char* what, uint32_t batches, bool sealed) {
  const Healthy healthy = Make(batches, sealed);
  Verdicts verdicts;
  ForEachSegment(healthy, [&](const std::string& path, const Bytes& whole) {
    for (size_t bit = 0; bit < whole.size() * 8; bit += Step(1499)) {
      healthy.disk->SetContent(path, Flipped(whole, bit));
      Check(healthy, batches, sealed, &verdicts);
    }
  });
  Say(what, verdicts);
  CHECK(verdicts.damaged > 0);
  CHECK(verdicts.whole > 0);
}

}  // namespace

TEST("S08 S09: a flipped bit in a sealed journal never yields a wrong batch or silently loses a batch") {
  TurnBits("one segment", 4, true);
  TurnBits("a full segment and the next", 6, true);
}

TEST("S07 S08: a flipped bit in a killed journal never yields a wrong batch or silently loses a batch") {
  TurnBits("killed", 4, false);
}

TEST("S15: a segment truncated at any byte is refused") {
  const Healthy healthy = Make(4, true);
  Verdicts verdicts;
  ForEachSegment(healthy, [&](const std::string& path, const Bytes& whole) {
    for (size_t bytes = 0; bytes < whole.size(); bytes += Step(97)) {
      healthy.disk->SetContent(path, Bytes(whole.begin(), whole.begin() + static_cast<std::ptrdiff_t>(bytes)));
      Check(healthy, 4, true, &verdicts);
    }
  });
  Say("cut", verdicts);
  CHECK_EQUAL(verdicts.whole + verdicts.damaged + verdicts.torn, 0U);
}
