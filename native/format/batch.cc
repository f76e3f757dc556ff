// Checks and rewrites the headers of batches (batch.h). The byte offsets are those of docs/internals/wire-format.md.
#include "format/batch.h"

#include "base/assert.h"
#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium {
namespace {

constexpr uint64_t kPartBytes = 4096;
constexpr uint64_t kSumBytes = 4;
constexpr uint64_t kMaxDataBlobBytes = 64 << 20;

Status Bad(const char* what) { return Status(Code::kBadBatch, std::string("batch refused: ") + what); }

// Reads the header of a batch and checks all fields except the checksums. `bytes` must hold at least the header.
Result<BatchHeader> ReadFields(std::span<const uint8_t> bytes) {
  const uint8_t* at = bytes.data();
  if (at[4] != kBatchVersion) return Bad("unknown version");
  if (at[5] > kBatchLastKind) return Bad("unknown kind");
  if (Load<uint16_t>(at + 6) != 0) return Bad("unknown flags");
  BatchHeader header{};
  header.kind = at[5];
  header.sublog = Load<uint64_t>(at + 8);
  header.term = Load<uint64_t>(at + 16);
  header.first_index = Load<uint64_t>(at + 24);
  header.timestamp_millis = Load<uint64_t>(at + 32);
  header.count = Load<uint32_t>(at + 40);
  header.content_bytes = Load<uint32_t>(at + 44);
  header.content_crc = Load<uint32_t>(at + 48);
  if (header.count == 0) return Bad("no entries");
  if (header.first_index == 0) return Bad("the first index is 0, but indexes start at 1");
  if (header.sublog > kMaxInteger || header.term > kMaxInteger || header.first_index > kMaxInteger - header.count) {
    return Bad("the sublog, term or index exceeds 2^53");
  }
  if (header.bytes() > kMaxBatchBytes) return Bad("longer than 4 MiB");
  // Each log entry takes at least 4 bytes, for its length, so the size of the content limits the number of entries.
  // A no-op batch is exempt. It stores one entry but may count many, which lets the log skip a range of indexes.
  const uint32_t stored = header.kind == kBatchNoop ? 1 : header.count;
  if (header.content_bytes / 4 < stored) return Bad("more entries than its content can hold");
  if (header.bytes() > bytes.size()) return Bad("shorter than its header says");
  header.body = ReadBodyPlace(bytes.first(header.bytes()));
  return header;
}

// A bulk batch has a "place field", which says where its content belongs in a data blob (see IsBulk in batch.h).
// Returns true if that field matches the checksum that follows it.
bool HasValidPlace(const uint8_t* batch) {
  return Load<uint32_t>(batch + kPlaceOffset + kPlaceBytes) == Crc32c(batch + kPlaceOffset, kPlaceBytes);
}

// Returns the size of the head with which `batch` begins, or 0 unless that head is complete and matches its checksum.
size_t CheckedHeadBytes(std::span<const uint8_t> batch) {
  if (batch.size() < kHeadEntriesOffset || batch[5] != kBatchWithBody) return 0;
  const size_t bytes = kHeadEntriesOffset + Load<uint32_t>(&batch[kPlaceOffset + kPlaceBytes]);
  if (bytes > batch.size()) return 0;
  return Load<uint32_t>(&batch[kBatchHeaderBytes]) == Crc32c(&batch[kPlaceOffset], bytes - kPlaceOffset) ? bytes : 0;
}

void WriteHeader(const BatchHeader& header, uint8_t* at) {
  std::memset(at, 0, kBatchHeaderBytes);
  Store<uint32_t>(at, kBatchMagic);
  at[4] = kBatchVersion;
  at[5] = header.kind;
  Store<uint64_t>(at + 8, header.sublog);
  Store<uint64_t>(at + 16, header.term);
  Store<uint64_t>(at + 24, header.first_index);
  Store<uint64_t>(at + 32, header.timestamp_millis);
  Store<uint32_t>(at + 40, header.count);
  Store<uint32_t>(at + 44, header.content_bytes);
  Store<uint32_t>(at + 48, header.content_crc);
  Store<uint32_t>(at + 52, Crc32c(at, 52));
}

}  // namespace

bool BodyPlace::Fits(uint64_t batch_bytes) const {
  const uint64_t sums_bytes = (uint64_t{length} + kPartBytes - 1) / kPartBytes * kSumBytes;
  return data_blob > 0 && data_blob <= kMaxInteger && length > 0 && uint64_t{offset} + length <= kMaxDataBlobBytes &&
         head_bytes >= kHeadEntriesOffset && batch_bytes == uint64_t{head_bytes} + length + sums_bytes;
}

BodyPlace ReadBodyPlace(std::span<const uint8_t> batch) {
  const auto head_bytes = static_cast<uint32_t>(CheckedHeadBytes(batch));
  if (head_bytes == 0) return {};
  const uint8_t* at = &batch[kPlaceOffset];
  const BodyPlace place{Load<uint64_t>(at), Load<uint32_t>(at + 8), Load<uint32_t>(at + 12), head_bytes};
  return place.Fits(batch.size()) ? place : BodyPlace();
}

bool IsWholeBulk(const BatchHeader& header, std::span<const uint8_t> batch) {
  // The first kStubBytes of a bulk batch end with the place field and its checksum. The rest depends on the kind:
  // - A plan has `length` bytes of data.
  // - An out-of-line value has `length` bytes of data in whole 4 KiB blocks, plus a 4-byte checksum for each block.
  if (header.count != 1 || header.bytes() < kStubBytes || !HasValidPlace(batch.data())) return false;
  if (Load<uint32_t>(&batch[kBatchHeaderBytes]) != header.bytes() - kPlaceOffset) return false;
  const uint64_t data_blob = Load<uint64_t>(&batch[kPlaceOffset]);
  const uint64_t offset = Load<uint32_t>(&batch[kPlaceOffset + 8]);
  const uint64_t length = Load<uint32_t>(&batch[kPlaceOffset + 12]);
  if (data_blob > kMaxInteger || offset + length > kMaxDataBlobBytes) return false;
  if (header.kind == kBatchPlan) return header.bytes() == kStubBytes + length;
  return length % kPartBytes == 0 && header.bytes() == kStubBytes + length + length / kPartBytes * kSumBytes;
}

bool MakeStub(std::span<uint8_t> start) {
  SCRIPTORIUM_ASSERT(start.size() >= kStubBytes, "the buffer has room for a stub");
  uint8_t* at = start.data();
  if (Load<uint32_t>(at + 52) != Crc32c(at, 52)) return false;
  if (IsBulk(at[5]) ? !HasValidPlace(at) : CheckedHeadBytes(start) != start.size()) return false;
  Store<uint32_t>(at + 44, static_cast<uint32_t>(start.size() - kBatchHeaderBytes));
  if (IsBulk(at[5])) Store<uint32_t>(at + kBatchHeaderBytes, kStubBytes - kPlaceOffset);
  return FinishBatch(start).ok();
}

Result<BatchHeader> ParseBatchHeader(std::span<const uint8_t> bytes) {
  if (bytes.size() < kBatchHeaderBytes) return Bad("shorter than its header");
  const uint8_t* at = bytes.data();
  if (Load<uint32_t>(at) != kBatchMagic) return Bad("wrong magic");
  if (Load<uint32_t>(at + 52) != Crc32c(at, 52)) return Bad("its header fails its checksum");
  return ReadFields(bytes);
}

Result<BatchHeader> FinishBatch(std::span<uint8_t> bytes) {
  if (bytes.size() < kBatchHeaderBytes) return Bad("shorter than its header");
  uint8_t* at = bytes.data();
  if (Load<uint32_t>(at) != kBatchMagic) return Bad("wrong magic");
  Result<BatchHeader> header = ReadFields(bytes);
  if (!header.ok()) return header;
  header.value().content_crc = Crc32c(at + kBatchHeaderBytes, header.value().content_bytes);
  Store<uint32_t>(at + 48, header.value().content_crc);
  Store<uint32_t>(at + 52, Crc32c(at, 52));
  return header;
}

void LimitCount(uint8_t* batch, uint32_t count) {
  if (Load<uint32_t>(batch + 40) <= count) return;
  Store<uint32_t>(batch + 40, count);
  Store<uint32_t>(batch + 52, Crc32c(batch, 52));
}

void SetSublog(uint8_t* batch, uint64_t sublog) {
  if (Load<uint64_t>(batch + 8) == sublog) return;
  Store<uint64_t>(batch + 8, sublog);
  Store<uint32_t>(batch + 52, Crc32c(batch, 52));
}

void WriteLostHeader(const BatchHeader& known, std::span<uint8_t> bytes) {
  SCRIPTORIUM_ASSERT(bytes.size() >= known.bytes(), "the buffer holds the whole lost batch");
  BatchHeader lost = known;
  lost.timestamp_millis = kLostTime;
  lost.content_crc = ~Crc32c(bytes.data() + kBatchHeaderBytes, known.content_bytes);
  WriteHeader(lost, bytes.data());
}

std::vector<uint8_t> MakePlaceholder(const BatchHeader& damaged) {
  std::vector<uint8_t> bytes(damaged.bytes(), 0xff);
  BatchHeader placeholder = damaged;
  placeholder.kind = kBatchNoop;
  placeholder.content_crc = Crc32c(bytes.data() + kBatchHeaderBytes, damaged.content_bytes);
  WriteHeader(placeholder, bytes.data());
  return bytes;
}

Result<BatchHeader> ParseBatch(std::span<const uint8_t> bytes) {
  Result<BatchHeader> header = ParseBatchHeader(bytes);
  if (!header.ok()) return header;
  if (header.value().bytes() != bytes.size()) return Bad("longer than its header says");
  if (Crc32c(bytes.data() + kBatchHeaderBytes, header.value().content_bytes) != header.value().content_crc) {
    return Bad("its content fails its checksum");
  }
  return header;
}

}  // namespace scriptorium
