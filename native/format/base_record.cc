// Encodes and decodes base records, which hold the state of each sublog at the start of a segment (base_record.h).
#include "format/base_record.h"

#include <cstring>

#include "base/varint.h"

namespace scriptorium {
namespace {

// A segment begins with a head record, which counts the sublogs, followed by one base record for each sublog. The first
// byte of the payload tells the two kinds apart.
constexpr uint8_t kHead = 0;
constexpr uint8_t kSublog = 1;

Status CorruptBase(const char* what) { return Status(Code::kCorrupt, std::string("a base record ") + what); }

void Put(std::vector<uint8_t>* to, IndexTerm value) {
  PutVarint(to, value.index);
  PutVarint(to, value.term);
}

IndexTerm NextIndexTerm(VarintReader* from) {
  const uint64_t index = from->NextUpTo(kMaxInteger);
  return {index, from->NextUpTo(kMaxInteger)};
}

// Returns true if `base` describes a log that can exist. The term runs (ranges of entries with the same term) must
// cover exactly the entries from the start of the log to its tail. Terms must never decrease, and no configuration may
// lie beyond the tail.
bool IsConsistent(const SublogBase& base) {
  if (base.tail.index < base.log_start.index || base.tail.term < base.log_start.term) return false;
  if (base.tail.index == base.log_start.index) {
    return base.tail == base.log_start && base.term_runs.empty() && base.configurations.empty();
  }
  if (base.term_runs.empty() || base.term_runs.front().first_index != base.log_start.index + 1) return false;
  uint64_t term = base.log_start.term;
  for (const TermRun& run : base.term_runs) {
    if (run.term < term || run.first_index > base.tail.index) return false;
    term = run.term;
  }
  if (term != base.tail.term) return false;
  return base.configurations.empty() || base.configurations.back() <= base.tail.index;
}

}  // namespace

std::vector<uint8_t> EncodeSublogBase(const SublogBase& base) {
  std::vector<uint8_t> bytes{kSublog};
  Put(&bytes, base.log_start);
  Put(&bytes, base.tail);
  Put(&bytes, base.commit_hint);
  PutVarint(&bytes, base.hard_state.term);
  bytes.insert(bytes.end(), base.hard_state.voted_for.begin(), base.hard_state.voted_for.end());
  PutVarint(&bytes, base.term_runs.size());
  TermRun last{0, 0};
  for (const TermRun& run : base.term_runs) {
    PutVarint(&bytes, run.term - last.term);
    PutVarint(&bytes, run.first_index - last.first_index);
    last = run;
  }
  PutVarint(&bytes, base.configurations.size());
  uint64_t previous = 0;
  for (const uint64_t index : base.configurations) {
    PutVarint(&bytes, index - previous);
    previous = index;
  }
  if (base.value.empty()) return bytes;
  PutVarint(&bytes, base.value.size());
  bytes.insert(bytes.end(), base.value.begin(), base.value.end());
  return bytes;
}

Result<SublogBase> DecodeSublogBase(std::span<const uint8_t> payload) {
  if (payload.empty() || payload[0] != kSublog) return CorruptBase("has an unknown kind");
  VarintReader reader(payload.subspan(1));
  SublogBase base;
  base.log_start = NextIndexTerm(&reader);
  base.tail = NextIndexTerm(&reader);
  base.commit_hint.index = reader.Next();
  base.commit_hint.term = reader.Next();
  base.hard_state.term = reader.NextUpTo(kMaxInteger);
  if (const auto vote = reader.Bytes(base.hard_state.voted_for.size()); !vote.empty()) {
    std::memcpy(base.hard_state.voted_for.data(), vote.data(), vote.size());
  }
  // A term run takes at least two bytes, and a configuration at least one. So the remaining input limits both counts,
  // and a damaged count cannot exhaust the memory.
  const uint64_t runs = reader.NextUpTo(reader.left() / 2);
  TermRun last{0, 0};
  for (uint64_t run = 0; run < runs && reader.ok(); ++run) {
    const uint64_t term_step = reader.NextUpTo(kMaxInteger - last.term);
    const uint64_t index_step = reader.NextUpTo(kMaxInteger - last.first_index);
    if (run > 0 && (term_step == 0 || index_step == 0)) return CorruptBase("has term runs out of order");
    last = {last.term + term_step, last.first_index + index_step};
    base.term_runs.push_back(last);
  }
  const uint64_t configurations = reader.NextUpTo(reader.left());
  uint64_t previous = 0;
  for (uint64_t at = 0; at < configurations && reader.ok(); ++at) {
    const uint64_t step = reader.NextUpTo(kMaxInteger - previous);
    if (step == 0) return CorruptBase("has configurations out of order");
    previous += step;
    base.configurations.push_back(previous);
  }
  if (reader.ok() && reader.left() > 0) {
    const std::span<const uint8_t> value = reader.Bytes(reader.NextUpTo(kMaxValueBytes));
    if (value.empty()) return CorruptBase("has a value of the wrong length");
    base.value.assign(value.begin(), value.end());
  }
  if (!reader.done()) return CorruptBase("has the wrong length");
  if (!IsConsistent(base)) return CorruptBase("describes an impossible log");
  return base;
}

std::vector<uint8_t> EncodeBaseHead(const BaseHead& head) {
  std::vector<uint8_t> bytes{kHead};
  PutVarint(&bytes, head.sublogs);
  return bytes;
}

bool IsBaseHead(std::span<const uint8_t> payload) { return !payload.empty() && payload[0] == kHead; }

Result<BaseHead> DecodeBaseHead(std::span<const uint8_t> payload) {
  if (!IsBaseHead(payload)) return CorruptBase("at the start of a segment is not the head record");
  VarintReader reader(payload.subspan(1));
  BaseHead head;
  head.sublogs = reader.Next();
  if (!reader.done()) return CorruptBase("has the wrong length");
  return head;
}

}  // namespace scriptorium
