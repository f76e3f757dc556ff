// Each segment begins with base records. They hold the state of all sublogs, so that older segments can be deleted.
// The first base record says how many sublogs follow. Either all base records of a segment are applied, or none.
#ifndef SCRIPTORIUM_BASE_RECORD_H_
#define SCRIPTORIUM_BASE_RECORD_H_

#include <cstdint>
#include <span>
#include <vector>

#include "format/batch.h"
#include "format/identity.h"

namespace scriptorium {

struct IndexTerm {
  uint64_t index = 0;
  uint64_t term = 0;
  bool operator==(const IndexTerm&) const = default;
};

struct HardState {
  uint64_t term = 0;
  Id128 voted_for{};  // The candidate that this node voted for in `term`; all zeros if there is none.
  bool operator==(const HardState&) const = default;
};

struct TermRun {
  uint64_t term;
  uint64_t first_index;
  bool operator==(const TermRun&) const = default;
};

inline constexpr size_t kMaxValueBytes = 1024;

// The state of a sublog without its log entries.
struct SublogBase {
  IndexTerm log_start;
  IndexTerm tail;
  IndexTerm commit_hint;
  HardState hard_state;
  std::vector<TermRun> term_runs;
  std::vector<uint64_t> configurations;
  std::vector<uint8_t> value;  // Whatever the sublog's user keeps beside the entries; empty for none.
  bool operator==(const SublogBase&) const = default;
};

std::vector<uint8_t> EncodeSublogBase(const SublogBase& base);
// Returns CORRUPT if the base record is invalid.
Result<SublogBase> DecodeSublogBase(std::span<const uint8_t> payload);

struct BaseHead {
  uint64_t sublogs = 0;  // Number of base records that follow, one for each sublog.
};

std::vector<uint8_t> EncodeBaseHead(const BaseHead& head);
bool IsBaseHead(std::span<const uint8_t> payload);
Result<BaseHead> DecodeBaseHead(std::span<const uint8_t> payload);

struct BasePayload {
  uint64_t sublog;
  std::vector<uint8_t> bytes;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BASE_RECORD_H_
