// Used by recovery to check the order of the records in one segment, and to apply them to the log index. See
// segment_walk.h.
#include "recovery/segment_walk.h"

#include "base/assert.h"
#include "recovery/checksum_reconstruction.h"
#include "recovery/segment_scanner.h"

namespace scriptorium {

Status SegmentWalk::Take(const Record& record, Position block, LogIndex* index) {
  next_ordinal_ = record.ordinal + 1;
  if (base_ != Base::kWhole) {
    if (Status status = TakeBase(record, index); !status.ok()) return status;
  } else if (record.type == RecordType::kFooter) {
    if (footer_.empty()) footer_offset_ = block.offset;
    footer_.emplace_back(record.payload.begin(), record.payload.end());
    return Status();
  } else if (record.type == RecordType::kBase || !footer_.empty()) {
    return Status(Code::kCorrupt, "a record is not allowed at this place in its segment");
  } else if (Status status = index->Replay(record, block); !status.ok()) {
    return status;
  }
  if (record.type == RecordType::kRelease) {
    if (record.payload.size() != kReleaseBytes) return Status(Code::kCorrupt, "a release record has the wrong length");
    released_ = std::max(released_, Load<uint64_t>(record.payload.data()));
  }
  progress_.footer.Note(record.type, record.sublog, record.payload, block.offset + record.offset);
  return Status();
}

// Checks one of the base records with which the segment begins. The first base record gives the number of sublogs. Each
// further one repeats the state of one sublog. All must agree with `index`, which was built from the earlier segments.
Status SegmentWalk::TakeBase(const Record& record, LogIndex* index) {
  if (record.type != RecordType::kBase) return Status(Code::kCorrupt, "the base records of the segment are incomplete");
  if (base_ == Base::kNone) {
    Result<BaseHead> head = DecodeBaseHead(record.payload);
    if (!head.ok()) return head.status();
    if (head.value().sublogs != index->CountBases()) {
      return Status(Code::kCorrupt, "the base records and the earlier records disagree about the number of sublogs");
    }
    base_sublogs_left_ = head.value().sublogs;
    base_ = Base::kPart;
  } else {
    SCRIPTORIUM_ASSERT(base_sublogs_left_ > 0, "an incomplete base still expects a sublog");
    Result<SublogBase> base = DecodeSublogBase(record.payload);
    if (!base.ok()) return base.status();
    if (Status status = index->ReplayBase(record.sublog, base.value(), false); !status.ok()) return status;
    --base_sublogs_left_;
  }
  if (base_sublogs_left_ == 0) base_ = Base::kWhole;
  return Status();
}

void SegmentWalk::EndBlock(const BlockHeader& header) { last_ = header; }

std::optional<Trailer> SegmentWalk::Finished() const {
  if (footer_.empty() || footer_ != progress_.footer.Payloads()) return std::nullopt;
  Trailer trailer;
  trailer.number = header_.number;
  trailer.nonce = header_.nonce;
  trailer.first_sequence = progress_.first_sequence;
  trailer.last_sequence = last_.sequence;
  trailer.first_ordinal = progress_.first_ordinal;
  trailer.next_ordinal = next_ordinal_;
  trailer.previous_crc = progress_.previous_crc;
  trailer.last_crc = last_.header_crc;
  trailer.footer_offset = footer_offset_;
  trailer.footer_end = last_.offset + last_.block_bytes;
  return trailer;
}

Result<std::optional<SegmentProgress>> AdoptBase(SegmentScanner& scanner, LogIndex* index) {
  const std::optional<SegmentProgress> none;
  SegmentProgress start;
  BlockHeader last;
  uint64_t left = 1;  // Number of records still to read. The first record says how many others follow it.
  bool head = true;
  uint64_t next_ordinal = 0;
  for (uint32_t offset = scanner.header().blocks_begin(); left > 0;) {
    Result<Found> found = scanner.BlockAt(offset);
    if (!found.ok()) return found.status();
    const BlockHeader header = found.value().header;
    std::span<const uint8_t> block = found.value().block;
    std::optional<VerifiedBlock> verified;
    if (found.value().kind == Found::Kind::kDamagedContent) {
      Result<std::optional<VerifiedBlock>> damaged = VerifyByItself(scanner, header);
      if (!damaged.ok()) return damaged.status();
      verified = std::move(damaged.value());
      if (verified) block = verified->bytes;
    }
    if (found.value().kind != Found::Kind::kBlock && !verified) return none;
    if (last.block_bytes == 0) {
      start.first_sequence = header.sequence;
      start.previous_crc = header.previous_crc;
    } else if (header.sequence != last.sequence + 1 || header.previous_crc != last.header_crc) {
      return none;
    }
    const Status walked = WalkRecords(block, header, [&](const Record& record) {
      if (left == 0) return Status();
      if (next_ordinal == 0) start.first_ordinal = next_ordinal = record.ordinal;
      if (record.type != RecordType::kBase || record.ordinal != next_ordinal++) {
        return Status(Code::kCorrupt, "not a base record");
      }
      --left;
      if (!head) {
        Result<SublogBase> base = DecodeSublogBase(record.payload);
        return base.ok() ? index->ReplayBase(record.sublog, base.value(), true) : base.status();
      }
      head = false;
      Result<BaseHead> read = DecodeBaseHead(record.payload);
      if (!read.ok()) return read.status();
      if (read.value().sublogs > kMaxSublogs) return Status(Code::kCorrupt, "the base records list too many sublogs");
      left = read.value().sublogs;
      return Status();
    });
    if (!walked.ok()) return none;
    last = header;
    offset += header.block_bytes;
  }
  return std::optional<SegmentProgress>(start);
}

}  // namespace scriptorium
