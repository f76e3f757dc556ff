// The header of a batch: a run of log entries that the leader encodes once, and that is sent and stored unchanged. The
// engine checks each batch before storing it and after reading it, but never decodes the entries
// (docs/internals/disk-format.md).
#ifndef SCRIPTORIUM_BATCH_H_
#define SCRIPTORIUM_BATCH_H_

#include <cstdint>
#include <optional>
#include <span>

#include "base/status.h"

namespace scriptorium {

inline constexpr uint32_t kBatchMagic = 0x54414253;  // The letters "SBAT", which start every batch.
inline constexpr uint8_t kBatchVersion = 1;
inline constexpr size_t kBatchHeaderBytes = 56;
inline constexpr size_t kMaxBatchBytes = 4 << 20;
// Indexes, terms and sublogs become JavaScript numbers, which are exact only up to 2^53 - 1.
inline constexpr uint64_t kMaxInteger = (uint64_t{1} << 53) - 1;

inline constexpr uint8_t kBatchCommand = 1;
inline constexpr uint8_t kBatchConfiguration = 2;
inline constexpr uint8_t kBatchSynthetic = 5;
inline constexpr uint8_t kBatchOutOfLineValue = 6;
inline constexpr uint8_t kBatchPlan = 7;
inline constexpr uint8_t kBatchLastKind = 7;

// Bulk batches hold bytes that only scribes need (src/wire/batch/bulk.ts). Their one entry begins with a place, which
// has a checksum of its own. Such a batch that ends after the place is a stub.
constexpr bool IsBulk(uint8_t kind) { return kind == kBatchOutOfLineValue || kind == kBatchPlan; }
inline constexpr size_t kPlaceOffset = kBatchHeaderBytes + 4;
inline constexpr size_t kPlaceBytes = 16;
inline constexpr size_t kStubBytes = kPlaceOffset + kPlaceBytes + 4;

// This timestamp marks a batch whose content was lost through disk damage.
inline constexpr uint64_t kLostTime = UINT64_MAX;

struct BatchHeader {
  uint8_t kind;
  uint64_t sublog;
  uint64_t term;
  uint64_t first_index;
  uint64_t timestamp_millis;
  uint32_t count;
  uint32_t content_bytes;
  uint32_t content_crc;

  uint64_t bytes() const { return kBatchHeaderBytes + uint64_t{content_bytes}; }
  uint64_t last_index() const { return first_index + count - 1; }
  bool lost() const { return timestamp_millis == kLostTime; }
  // Checksum of the batch content as it is on disk now, even if the content is damaged.
  uint32_t written_crc() const { return lost() ? ~content_crc : content_crc; }
  std::optional<uint32_t> known_content_crc() const { return lost() ? std::nullopt : std::optional(content_crc); }
};

// Checks the batch header, and that the whole batch fits in `bytes`. Does not check the batch content.
Result<BatchHeader> ParseBatchHeader(std::span<const uint8_t> bytes);

// Checks that `bytes` holds exactly one valid batch. Also checks the checksum of the batch content.
Result<BatchHeader> ParseBatch(std::span<const uint8_t> bytes);

// Adds the checksums to the batch at the start of `bytes`. The caller must have filled in all other header fields.
Result<BatchHeader> FinishBatch(std::span<uint8_t> bytes);

// True if a bulk batch has a sound place, and all the bytes that this announces.
bool IsWholeBulk(const BatchHeader& header, std::span<const uint8_t> batch);

// Turns the first kStubBytes of a bulk batch into its stub. Returns false if they are damaged.
bool MakeStub(std::span<uint8_t> start);

// Makes a valid batch count at most `count` entries. The bytes of the others stay in its content, and mean nothing.
void LimitCount(uint8_t* batch, uint32_t count);

// Writes a header that marks a damaged batch as lost. The checksum is wrong on purpose, so readers reject the batch.
void WriteLostHeader(const BatchHeader& known, std::span<uint8_t> bytes);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BATCH_H_
