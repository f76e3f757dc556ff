// Builds and decodes the footer, which lists the records of a full segment (footer.h).
#include "format/footer.h"

#include <algorithm>

#include "base/assert.h"
#include "base/little_endian.h"
#include "base/varint.h"

namespace scriptorium {
namespace {

// A footer is written as one or more journal records, each in its own block. The payload of each is a prefix followed
// by a chunk of the footer's entries. In the first record, the prefix says how many base records the segment has. In
// the others, it is 0.
constexpr size_t kMaxPrefixBytes = kMaxVarintBytes;
constexpr size_t kMaxChunkBytes = kMaxFooterBlockBytes - kMaxAlignment - kMaxPrefixBytes;
// The first byte of a footer entry holds the record type in its low 4 bits and the kind of batch in its high 4 bits.
constexpr int kKindShift = 4;

Status CorruptFooter(const char* what) { return Status(Code::kCorrupt, std::string("a footer ") + what); }

}  // namespace

void FooterBuilder::Note(RecordType type, uint64_t sublog, std::span<const uint8_t> payload, uint32_t offset) {
  if (type == RecordType::kBase) {
    ++base_records_;
    return;
  }
  const size_t begin = entries_.size();
  if (HoldsBatch(type)) {
    SCRIPTORIUM_ASSERT(payload.size() >= kBatchHeaderBytes, "a batch is checked before the footer lists it");
    // The fields at offsets 5, 16, 24 and 40 of a batch are its kind, term, first index and entry count.
    const uint8_t* at = payload.data();
    entries_.push_back(static_cast<uint8_t>(static_cast<int>(type) | (at[5] << kKindShift)));
    PutVarint(&entries_, sublog);
    PutVarint(&entries_, Load<uint64_t>(at + 16));
    PutVarint(&entries_, Load<uint64_t>(at + 24));
    PutVarint(&entries_, Load<uint32_t>(at + 40));
    PutVarint(&entries_, offset - next_offset_);
    PutVarint(&entries_, payload.size());
    if (at[5] == kBatchWithBody) {
      const BodyPlace body = ReadBodyPlace(payload);
      PutVarint(&entries_, body.data_blob);
      for (const uint32_t field : {body.offset, body.length, body.head_bytes}) PutVarint(&entries_, field);
    }
    next_offset_ = offset + static_cast<uint32_t>(payload.size());
  } else {
    entries_.push_back(static_cast<uint8_t>(type));
    PutVarint(&entries_, sublog);
    PutVarint(&entries_, payload.size());
    entries_.insert(entries_.end(), payload.begin(), payload.end());
  }
  const size_t chunk = cuts_.empty() ? 0 : cuts_.back();
  if (entries_.size() - chunk > kMaxChunkBytes) cuts_.push_back(begin);
}

void FooterBuilder::Clear() { *this = FooterBuilder(); }

uint64_t FooterBuilder::SpaceWith(size_t records, size_t payload_bytes, uint32_t alignment) const {
  const uint64_t more = records * kMaxBatchEntryBytes + payload_bytes;
  const size_t last_chunk = entries_.size() - (cuts_.empty() ? 0 : cuts_.back());
  const uint64_t blocks = cuts_.size() + 1 + (last_chunk + more > kMaxChunkBytes ? 1 : 0);
  const uint64_t overhead = kBlockHeaderBytes + kRecordHeaderBytes + 8 + kMaxPrefixBytes + alignment - 1;
  return RoundUp(entries_.size() + more + blocks * overhead, alignment);
}

std::vector<std::vector<uint8_t>> FooterBuilder::Payloads() const {
  std::vector<std::vector<uint8_t>> payloads;
  for (size_t cut = 0; cut <= cuts_.size(); ++cut) {
    const size_t begin = cut == 0 ? 0 : cuts_[cut - 1];
    const size_t end = cut == cuts_.size() ? entries_.size() : cuts_[cut];
    std::vector<uint8_t> payload;
    PutVarint(&payload, cut == 0 ? base_records_ : 0);
    payload.insert(payload.end(), entries_.begin() + static_cast<ptrdiff_t>(begin),
                   entries_.begin() + static_cast<ptrdiff_t>(end));
    payloads.push_back(std::move(payload));
  }
  return payloads;
}

Status FooterReader::Read(std::span<const uint8_t> payload, const std::function<Status(const FooterEntry&)>& visit) {
  VarintReader reader(payload);
  const uint64_t base_records = reader.NextUpTo(kMaxInteger);
  base_records_ += base_records;
  next_ordinal_ += base_records;
  while (reader.ok() && reader.left() > 0) {
    const uint8_t tag = reader.Bytes(1)[0];
    FooterEntry entry{
        static_cast<RecordType>(tag & ((1 << kKindShift) - 1)), next_ordinal_++, reader.Next(), {}, 0, {}};
    const auto kind = static_cast<uint8_t>(tag >> kKindShift);
    if (HoldsBatch(entry.type)) {
      BatchHeader& batch = entry.batch;
      batch.kind = kind;
      batch.sublog = entry.sublog;
      batch.term = reader.NextUpTo(kMaxInteger);
      batch.first_index = reader.NextUpTo(kMaxInteger);
      batch.count = static_cast<uint32_t>(reader.NextUpTo(UINT32_MAX));
      const uint64_t gap = reader.NextUpTo(end_ - next_offset_);
      const uint64_t bytes = reader.NextUpTo(kMaxBatchBytes);
      if (kind == kBatchWithBody) {
        const auto next_u32 = [&] { return static_cast<uint32_t>(reader.NextUpTo(UINT32_MAX)); };
        batch.body = {reader.Next(), next_u32(), next_u32(), next_u32()};
        if (batch.body.exists() && !batch.body.Fits(bytes)) return CorruptFooter("lists an impossible body");
      }
      if (!reader.ok() || kind > kBatchLastKind || bytes < kBatchHeaderBytes || batch.count == 0 ||
          batch.first_index == 0 || batch.first_index > kMaxInteger - batch.count || batch.sublog > kMaxInteger) {
        return CorruptFooter("lists an impossible batch");
      }
      if (bytes > end_ - next_offset_ - gap || next_offset_ + gap < begin_) {
        return CorruptFooter("points outside its segment");
      }
      batch.content_bytes = static_cast<uint32_t>(bytes - kBatchHeaderBytes);
      entry.offset = next_offset_ + static_cast<uint32_t>(gap);
      next_offset_ = entry.offset + static_cast<uint32_t>(bytes);
    } else {
      if (kind != 0) return CorruptFooter("has an entry of an unknown kind");
      entry.payload = reader.Bytes(reader.Next());
    }
    if (!reader.ok()) break;
    if (Status status = visit(entry); !status.ok()) return status;
  }
  return reader.done() ? Status() : CorruptFooter("ends in the middle of an entry");
}

}  // namespace scriptorium
