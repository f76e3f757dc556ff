// A batch is a run of log entries of one term. The leader encodes a batch once, and it is then sent and stored
// unchanged. This file describes the header of a batch. The journal checks each batch before storing it and after
// reading it, but never decodes the entries. docs/internals/wire-format.md has the layout.
#ifndef SCRIPTORIUM_BATCH_H_
#define SCRIPTORIUM_BATCH_H_

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "base/status.h"

namespace scriptorium {

inline constexpr uint32_t kBatchMagic = 0x54414253;  // The letters "SBAT", which start every batch.
inline constexpr uint8_t kBatchVersion = 1;
inline constexpr size_t kBatchHeaderBytes = 56;
inline constexpr size_t kMaxBatchBytes = 4 << 20;
// Indexes, terms and sublogs become JavaScript numbers, which are exact only up to 2^53 - 1.
inline constexpr uint64_t kMaxInteger = (uint64_t{1} << 53) - 1;

// Some values of BatchHeader::kind. docs/internals/wire-format.md lists all kinds.
inline constexpr uint8_t kBatchNoop = 0;
inline constexpr uint8_t kBatchCommand = 1;
inline constexpr uint8_t kBatchConfiguration = 2;
inline constexpr uint8_t kBatchSynthetic = 5;
inline constexpr uint8_t kBatchOutOfLineValue = 6;
inline constexpr uint8_t kBatchPlan = 7;
inline constexpr uint8_t kBatchWithBody = 8;
inline constexpr uint8_t kBatchLastKind = 8;

// Returns true for a bulk batch: one that carries an out-of-line value, or a plan. Only scribes get that content
// (src/wire/batch/bulk.ts). Releases before 0.3.0 logged plans. A segment may still hold one that its log has dropped,
// and recovery must not take that for damage.
//
// A bulk batch has exactly one entry. After the entry's 4-byte length comes the place field, which holds the id of a
// data blob, an offset and a length. A checksum of the place field follows, and then the large content. A stub is a
// bulk batch cut off after this checksum.
constexpr bool IsBulk(uint8_t kind) { return kind == kBatchOutOfLineValue || kind == kBatchPlan; }
inline constexpr size_t kPlaceOffset = kBatchHeaderBytes + 4;
inline constexpr size_t kPlaceBytes = 16;
inline constexpr size_t kStubBytes = kPlaceOffset + kPlaceBytes + 4;

// A batch of the kind kBatchWithBody has commands, and a body that only scribes get (src/wire/batch/body.ts). Its head
// consists of the header, a checksum, the place field, the size of the entries, and the entries. The body follows, and
// then a checksum for each of its parts. The stub of such a batch is its head.
inline constexpr size_t kHeadEntriesOffset = kPlaceOffset + kPlaceBytes + 4;

// Says where the body of a batch begins, and where it belongs. All fields are 0 if there is no body.
struct BodyPlace {
  uint64_t data_blob = 0;
  uint32_t offset = 0;  // Of the body in the data blob.
  uint32_t length = 0;
  uint32_t head_bytes = 0;  // The offset of the body in its batch.

  bool exists() const { return head_bytes != 0; }
  // True if a batch of `batch_bytes` can have this body.
  bool Fits(uint64_t batch_bytes) const;
};

// Returns the place of the body in a whole batch. There is none if the batch is a stub, or its head is damaged.
BodyPlace ReadBodyPlace(std::span<const uint8_t> batch);

// Before journal compaction frees a segment, it copies the batches that are still needed, even damaged ones. The header
// of a damaged batch may be damaged too, so the copy gets a new header from WriteLostHeader. Such a copy is called a
// "lost" batch, and is recognized by this timestamp.
inline constexpr uint64_t kLostTime = UINT64_MAX;

struct BatchHeader {
  uint8_t kind;
  uint64_t sublog;
  uint64_t term;
  uint64_t first_index;
  uint64_t timestamp_millis;
  uint32_t count;          // Number of log entries.
  uint32_t content_bytes;  // Size of the batch without its header.
  uint32_t content_crc;
  BodyPlace body = {};

  uint64_t bytes() const { return kBatchHeaderBytes + uint64_t{content_bytes}; }
  uint64_t last_index() const { return first_index + count - 1; }
  bool lost() const { return timestamp_millis == kLostTime; }
  // Returns the checksum of the content that was written to the disk. A lost batch was written with damaged content,
  // and its `content_crc` is inverted on purpose (see WriteLostHeader).
  uint32_t written_crc() const { return lost() ? ~content_crc : content_crc; }
  // Returns the checksum of the original, undamaged content, or nothing if the batch is lost.
  std::optional<uint32_t> known_content_crc() const { return lost() ? std::nullopt : std::optional(content_crc); }
};

// Checks the batch header, and that the whole batch fits in `bytes`. Does not check the batch content.
Result<BatchHeader> ParseBatchHeader(std::span<const uint8_t> bytes);

// Checks that `bytes` holds exactly one valid batch. Also checks the checksum of the batch content.
Result<BatchHeader> ParseBatch(std::span<const uint8_t> bytes);

// Adds the checksums to the batch at the start of `bytes`. The caller must have filled in all other header fields.
Result<BatchHeader> FinishBatch(std::span<uint8_t> bytes);

// Returns true if the place field of a bulk batch is valid, and the batch holds as many bytes as that field announces.
bool IsWholeBulk(const BatchHeader& header, std::span<const uint8_t> batch);

// Turns `start` into the stub of its batch. It is a copy of the first kStubBytes of a bulk batch, or of the head of a
// batch with a body. Returns false if those bytes are damaged.
bool MakeStub(std::span<uint8_t> start);

// Lowers the entry count of a valid batch to at most `count`, and updates the header's checksum. This is needed when a
// log was truncated inside the batch. The bytes of the dropped entries stay in the content, where readers ignore them.
void LimitCount(uint8_t* batch, uint32_t count);

// Changes the sublog in the header of a valid batch, and updates the header's checksum. The batches of a shard say
// sublog 0 everywhere except in a scribe's journal, which "stamps" them with the number of their log.
void SetSublog(uint8_t* batch, uint64_t sublog);

// Overwrites the header of the damaged batch in `bytes` with one that marks the batch as lost. The other fields come
// from `known`. The content checksum is wrong on purpose, so that readers still reject the batch after compaction has
// copied it to another segment.
void WriteLostHeader(const BatchHeader& known, std::span<uint8_t> bytes);

// Returns a valid no-op batch with the indexes and the size of `damaged`. In a DurableLog, such a batch stands for
// entries whose loss the user has accepted. Its content begins with an impossible length, so that release 0.3.0, which
// would look for entries in it, fails instead.
std::vector<uint8_t> MakePlaceholder(const BatchHeader& damaged);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BATCH_H_
