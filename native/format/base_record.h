// Base records let the journal delete old segment files without forgetting the state that their records built up.
//
// Each segment begins with a "base": a head record that gives the number of sublogs, followed by one base record for
// each sublog. A base record holds the sublog's state, such as its tail, term and vote, but not its entries. Recovery
// can therefore start at any segment whose base is complete. A base that a crash left incomplete has no effect.
#ifndef SCRIPTORIUM_BASE_RECORD_H_
#define SCRIPTORIUM_BASE_RECORD_H_

#include <cstdint>
#include <span>
#include <vector>

#include "format/batch.h"
#include "format/identity.h"

namespace scriptorium {

// Identifies a log entry.
struct IndexTerm {
  uint64_t index = 0;
  uint64_t term = 0;
  bool operator==(const IndexTerm&) const = default;
};

// The term and vote that Raft requires to survive a restart.
struct HardState {
  uint64_t term = 0;
  Id128 voted_for{};  // The candidate that got the vote in `term`, or all zeros if no vote was given.
  bool operator==(const HardState&) const = default;
};

// Consecutive log entries that have the same term. A run ends where the next run begins, or at the tail of the log.
struct TermRun {
  uint64_t term;
  uint64_t first_index;
  bool operator==(const TermRun&) const = default;
};

// Maximum size of SublogBase::value.
inline constexpr size_t kMaxValueBytes = 1024;

// The state of a sublog without its log entries.
struct SublogBase {
  IndexTerm log_start;    // The last entry that was dropped from the front. The log holds the entries after it.
  IndexTerm tail;         // The last entry. Equals `log_start` if the log is empty.
  IndexTerm commit_hint;  // The last entry that is known to be committed.
  HardState hard_state;
  std::vector<TermRun> term_runs;        // The terms of all entries, oldest first.
  std::vector<uint64_t> configurations;  // Indexes of the entries that hold a cluster configuration, ascending.
  std::vector<uint8_t> value;            // Opaque bytes that the sublog's user stores beside the entries. May be empty.
  bool operator==(const SublogBase&) const = default;
};

std::vector<uint8_t> EncodeSublogBase(const SublogBase& base);
// Decodes the payload of a sublog's base record. Returns CORRUPT if it is malformed or describes an impossible log.
Result<SublogBase> DecodeSublogBase(std::span<const uint8_t> payload);

// The first record of a segment.
struct BaseHead {
  uint64_t sublogs = 0;  // Number of base records that follow, one for each sublog.
};

std::vector<uint8_t> EncodeBaseHead(const BaseHead& head);
bool IsBaseHead(std::span<const uint8_t> payload);
Result<BaseHead> DecodeBaseHead(std::span<const uint8_t> payload);

// An encoded base record that is ready to be written, with the sublog number for its record header.
struct BasePayload {
  uint64_t sublog;
  std::vector<uint8_t> bytes;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BASE_RECORD_H_
