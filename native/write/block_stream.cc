// Implements BlockStream (block_stream.h): decides whether a record fits, and places it in a block and a segment.
//
// Two areas at the end of a segment are kept free. The very last bytes are always kept for finishing the segment: see
// SpaceToFinish(). The bytes before them are the segment's reserve. Until the next segment has its disk space, the
// reserve is kept for small records, so that a journal on a full disk can still store votes and truncations.
#include "write/block_stream.h"

#include <algorithm>

#include "base/assert.h"
#include "format/batch.h"
#include "write/space.h"

namespace scriptorium {
namespace {

size_t BlockBytesFor(size_t payload_bytes) { return kBlockHeaderBytes + RecordBytes(payload_bytes); }

// Returns the bytes needed to finish a segment, which means to write its footer and its sector checksums. Assumes that
// `records` more records are appended first, and that the footer must copy `payload_bytes` bytes of their payloads.
uint64_t SpaceToFinish(const FooterBuilder& footer, size_t records, size_t payload_bytes, const Geometry& geometry) {
  return footer.SpaceWith(records, payload_bytes, geometry.alignment) +
         SectorSumsBytes(geometry.end, geometry.alignment);
}

uint64_t SealBytes(const Geometry& geometry) { return RoundUp(BlockBytesFor(0), geometry.alignment); }

// Returns the bytes needed to finish the segment after the record `wanted` is appended.
uint64_t Reserve(const FooterBuilder& footer, const Footprint& wanted, const Geometry& geometry) {
  // The journal appends a seal, which is an empty record, when it becomes idle. All other records leave room for it.
  if (wanted.type == RecordType::kSeal) return SpaceToFinish(footer, 1, 0, geometry);
  return SpaceToFinish(footer, 2, wanted.footer_bytes, geometry) + SealBytes(geometry);
}

}  // namespace

// Computes the footprint of a group of records. The footprint's `type` decides whether the group may use the segment's
// reserve:
// - A group with a truncation and no batch gets the type of the truncation, and may use the reserve.
// - Any other group gets the type kBatch, which keeps it out of the reserve, even if the group has no batch. Otherwise
//   repeated writes of a sublog's metadata (kValue) could use up the reserve and leave no room for a truncation.
Footprint::Footprint(std::span<const NewRecord> records) : Footprint(RecordType::kBatch, 0) {
  size_t batches = 0;
  for (const NewRecord& record : records) {
    payload_bytes += RecordBytes(record.payload.size());
    if (!HoldsBatch(record.type)) footer_bytes += RecordBytes(record.payload.size());
    if (HoldsBatch(record.type) && ++batches > 1) footer_bytes += kMaxBatchEntryBytes;
    if (record.type == RecordType::kTruncatePrefix || record.type == RecordType::kTruncateSuffix) type = record.type;
  }
  if (batches > 0) type = RecordType::kBatch;
  payload_bytes -= kRecordHeaderBytes;
}

BlockStream::BlockStream(size_t max_block_bytes, const Start& start, SegmentStore& segments, BaseSource base)
    : max_block_bytes_(max_block_bytes),
      segments_(segments),
      base_(std::move(base)),
      next_ordinal_(start.next_ordinal),
      segment_(start.segment) {
  OpenBlock(start.position, start.next_sequence, 0);
  begun_ = open_->position().offset != geometry_.begin;
}

Status BlockStream::Admit(const Footprint& wanted, bool promised) {
  const RecordType type = wanted.type;
  const size_t payload_bytes = wanted.payload_bytes;
  if (BlockBytesFor(payload_bytes) > kMaxBlockBytes) {
    return Status(Code::kTooLarge, "records of " + std::to_string(payload_bytes) + " bytes do not fit a block");
  }
  if (!promised) {
    if (Status status = SpaceLeft(); !status.ok()) return status;
  }
  const int64_t free_space = begun_ ? SpaceAfter(wanted) : -1;
  if (free_space >= (promised ? 0 : ReserveFrom(type))) return Status();
  // The record fits only into the reserve at the segment's end. It may go there once the next segment has disk space.
  if (free_space >= 0) return segments_.SpaceFor(Next());
  // The record must begin a new segment, where it follows the base records.
  const Geometry fresh = segments_.GeometryOf(Next());
  uint64_t base_bytes = kBlockHeaderBytes;
  uint64_t blocks = 2;
  for (const BasePayload& base : base_()) base_bytes += RecordBytes(base.bytes.size());
  blocks += base_bytes / (max_block_bytes_ / 2);
  const uint64_t needed = base_bytes + blocks * fresh.alignment +
                          RoundUp(BlockBytesFor(payload_bytes), fresh.alignment) +
                          Reserve(FooterBuilder(), wanted, fresh);
  const uint64_t capacity = fresh.end - fresh.begin;
  if (needed > capacity) {
    return Status(Code::kTooLarge, "a record of " + std::to_string(payload_bytes) + " bytes does not fit a segment");
  }
  if (promised) return Status();
  // If a batch is so large that it reaches into the new segment's reserve, one more segment needs disk space too.
  const bool takes_reserve = HoldsBatch(type) && needed + ReservedBytes(capacity, fresh.alignment) > capacity;
  return segments_.SpaceFor(Next() + (takes_reserve ? 1 : 0));
}

Status BlockStream::AdmitBatches(size_t batches, size_t record_bytes) {
  if (Status status = SpaceLeft(); !status.ok()) return status;
  // Allow for half-empty blocks: a block ends early if the next record does not fit.
  const size_t blocks = 2 + 2 * record_bytes / max_block_bytes_;
  const uint64_t needed = record_bytes + blocks * (kBlockHeaderBytes + geometry_.alignment) +
                          SpaceToFinish(segment_.footer, batches + 1, 0, geometry_) + SealBytes(geometry_);
  const uint64_t from = open_->position().offset + (open_->empty() ? 0 : open_->block_bytes());
  if (begun_ && from + needed + static_cast<uint64_t>(BatchReserve()) <= geometry_.end) return Status();
  // The batches may need new segments. To count them, assume that each is only half used, because a batch that does
  // not fit leaves the rest of its segment empty.
  const Geometry fresh = segments_.GeometryOf(Next());
  return segments_.SpaceSoonFor(Next() + needed / ((fresh.end - fresh.begin) / 2));
}

bool BlockStream::NearEnd() const {
  const size_t large = std::min<size_t>(kMaxBatchBytes, (geometry_.end - geometry_.begin) / 4);
  return begun_ && SpaceAfter({RecordType::kBatch, large}) < BatchReserve();
}

BlockStream::Appended BlockStream::Append(std::span<const NewRecord> records, const Footprint& wanted) {
  SCRIPTORIUM_ASSERT(!records.empty(), "an append has at least one record");
  const size_t before = waiting_bytes_;
  if (begun_ && SpaceAfter(wanted) < 0) FinishSegment();
  BeginSegment();
  EnsureSpace(wanted.payload_bytes);
  SCRIPTORIUM_ASSERT(open_->Fits(wanted.payload_bytes), "admitted records fit into the open block");
  const uint64_t block_sequence = open_->sequence();
  Appended appended{};
  for (const NewRecord& record : records) appended = Place(record.type, record.sublog, record.payload);
  SCRIPTORIUM_ASSERT(open_->sequence() == block_sequence, "records that are appended together share one block");
  appended.bytes = waiting_bytes_ - before;
  return appended;
}

size_t BlockStream::BeginSegment() {
  if (begun_) return 0;
  SCRIPTORIUM_ASSERT(open_->empty() && open_->position().offset == geometry_.begin,
                     "base records are the first records of their segment");
  const size_t before = waiting_bytes_;
  begun_ = true;
  segment_ = {open_->sequence(), next_ordinal_, 0, {}};
  for (const BasePayload& base : base_()) Place(RecordType::kBase, base.sublog, base.bytes);
  base_bytes_ = waiting_bytes_ - before;
  return base_bytes_;
}

// Adds one record to the open block, or to a new block if it does not fit, and lists the record in the footer.
BlockStream::Appended BlockStream::Place(RecordType type, uint64_t sublog, std::span<const uint8_t> payload) {
  SCRIPTORIUM_ASSERT(begun_, "a record is placed only in a segment that has begun");
  EnsureSpace(payload.size());
  Appended appended;
  appended.write_sequence = next_ordinal_++;
  const uint32_t offset = open_->Append(type, sublog, appended.write_sequence, payload);
  appended.payload = {open_->position().segment, open_->position().offset + offset};
  waiting_bytes_ += RecordBytes(payload.size());
  if (type != RecordType::kFooter) segment_.footer.Note(type, sublog, payload, appended.payload.offset);
  return appended;
}

// Returns NO_SPACE if the file of the current segment cannot be created because the disk is full.
Status BlockStream::SpaceLeft() {
  const uint32_t segment = open_->position().segment;
  segment_exists_ = segment_exists_ || segments_.Exists(segment);
  return segment_exists_ ? Status() : segments_.SpaceFor(segment);
}

// Returns the size of the current segment's reserve: the bytes at its end that are kept for small records.
int64_t BlockStream::BatchReserve() const {
  return static_cast<int64_t>(ReservedBytes(geometry_.end - geometry_.begin, geometry_.alignment));
}

// Returns how much of the reserve a record of this type must leave free until the next segment has disk space.
// - Votes and other small records may use the whole reserve.
// - A batch that compaction moves may use half, because moving it helps to free an old segment.
// - A new batch may use none.
int64_t BlockStream::ReserveFrom(RecordType type) const {
  if (!HoldsBatch(type)) return 0;
  return type == RecordType::kMovedBatch ? BatchReserve() / 2 : BatchReserve();
}

uint64_t BlockStream::SpaceForMoves() {
  if (!begun_ || !SpaceLeft().ok()) return 0;
  const int64_t free_space = SpaceAfter({RecordType::kMovedBatch, 0}) - ReserveFrom(RecordType::kMovedBatch);
  return static_cast<uint64_t>(std::max<int64_t>(free_space, 0));
}

uint64_t BlockStream::SegmentAfter(uint64_t bytes) const {
  uint64_t segment = open_->position().segment;
  const int64_t room = std::max<int64_t>(SpaceAfter({RecordType::kBatch, 0}) - BatchReserve(), 0);
  int64_t left = static_cast<int64_t>(bytes) - room;
  while (left > 0) {
    // A sixteenth of a segment is allowed for its header, its checksums and its reserve.
    const uint64_t size = segments_.SizeOf(++segment);
    left -= static_cast<int64_t>(size - size / 16 - std::min<uint64_t>(base_bytes_, size / 2));
  }
  return segment;
}

// Returns the bytes that would be left in the segment after the record `wanted`, not counting the room for finishing
// the segment. Negative if the record does not fit.
int64_t BlockStream::SpaceAfter(const Footprint& wanted) const {
  const size_t payload_bytes = wanted.payload_bytes;
  uint64_t end = open_->position().offset;
  if (open_->Fits(payload_bytes)) {
    end += RoundUp(kBlockHeaderBytes + open_->content_bytes() + RecordBytes(payload_bytes), geometry_.alignment);
  } else {
    end += (open_->empty() ? 0 : open_->block_bytes()) + RoundUp(BlockBytesFor(payload_bytes), geometry_.alignment);
  }
  end += Reserve(segment_.footer, wanted, geometry_);
  return static_cast<int64_t>(geometry_.end) - static_cast<int64_t>(end);
}

// Appends the footer of the current segment, queues its trailer, and opens the first block of the next segment.
void BlockStream::FinishSegment() {
  if (!open_->empty()) CloseBlock(0);
  const uint32_t segment = open_->position().segment;
  Trailer trailer;
  trailer.number = segment;
  trailer.first_sequence = segment_.first_sequence;
  trailer.first_ordinal = segment_.first_ordinal;
  trailer.footer_offset = open_->position().offset;
  for (const std::vector<uint8_t>& payload : segment_.footer.Payloads()) {
    Place(RecordType::kFooter, 0, payload);
    trailer.last_sequence = open_->sequence();
    trailer.footer_end = open_->position().offset + open_->block_bytes();
    CloseBlock(0);
  }
  SCRIPTORIUM_ASSERT(open_->empty() && trailer.last_sequence + 1 == open_->sequence(),
                     "a segment ends with a footer block");
  trailer.next_ordinal = next_ordinal_;
  trailers_.push_back(trailer);
  segment_.footer.Clear();
  Block unused = std::move(open_);
  OpenBlock({segment + 1, 0}, unused->sequence(), 0);
  Recycle(std::move(unused));
  begun_ = false;
  segment_exists_ = false;
}

// Makes sure that the open block has room for a record. If the block is too full, closes it and opens a new block. If
// the block is empty but too small, replaces its buffer with a larger one.
void BlockStream::EnsureSpace(size_t payload_bytes) {
  if (open_->Fits(payload_bytes)) return;
  if (open_->empty()) {
    Block unused = std::move(open_);
    OpenBlock(unused->position(), unused->sequence(), payload_bytes);
    Recycle(std::move(unused));
  } else {
    CloseBlock(payload_bytes);
  }
}

void BlockStream::CloseBlock(size_t next_payload_bytes) {
  SCRIPTORIUM_ASSERT(!open_->empty(), "an empty block is never written");
  Position next = open_->position();
  next.offset += open_->block_bytes();
  const uint64_t sequence = open_->sequence() + 1;
  closed_.push_back(std::move(open_));
  OpenBlock(next, sequence, next_payload_bytes);
}

void BlockStream::OpenBlock(Position position, uint64_t sequence, size_t payload_bytes) {
  SCRIPTORIUM_ASSERT(open_ == nullptr, "only one block is open at a time");
  geometry_ = segments_.GeometryOf(position.segment);
  position.offset = std::max(position.offset, geometry_.begin);
  const size_t wanted = std::max(max_block_bytes_, RoundUp(BlockBytesFor(payload_bytes), kMaxAlignment));
  if (wanted == max_block_bytes_ && !unused_blocks_.empty()) {
    open_ = std::move(unused_blocks_.back());
    unused_blocks_.pop_back();
  } else {
    open_ = std::make_unique<BlockBuffer>(wanted == max_block_bytes_ ? slabs_.Cut(wanted) : AloneBlock(wanted));
  }
  open_->Begin(position, sequence, std::min<size_t>(wanted, geometry_.end - position.offset), geometry_.alignment);
}

BlockStream::Block BlockStream::Take() {
  SCRIPTORIUM_ASSERT(!empty(), "a block is taken only while a record is waiting");
  if (closed_.empty()) CloseBlock(0);
  Block block = std::move(closed_.front());
  closed_.pop_front();
  SCRIPTORIUM_ASSERT(block->content_bytes() <= waiting_bytes_, "the waiting bytes include every waiting block");
  waiting_bytes_ -= block->content_bytes();
  SCRIPTORIUM_ASSERT(empty() == (waiting_bytes_ == 0), "bytes are waiting exactly when records are waiting");
  return block;
}

void BlockStream::Recycle(Block block) {
  if (block->capacity() == max_block_bytes_ && unused_blocks_.size() < kMaxUnusedBlocks)
    unused_blocks_.push_back(std::move(block));
}

void BlockStream::Clear() {
  closed_.clear();
  waiting_bytes_ = 0;
}

std::optional<Trailer> BlockStream::TakeTrailer(uint64_t sequence) {
  SCRIPTORIUM_ASSERT(trailers_.empty() || trailers_.front().last_sequence >= sequence,
                     "the trailer of a segment is taken when its last block becomes durable");
  if (trailers_.empty() || trailers_.front().last_sequence != sequence) return std::nullopt;
  const Trailer trailer = trailers_.front();
  trailers_.pop_front();
  return trailer;
}

}  // namespace scriptorium
