// Implements the reads of Journal. A read follows a ReadPlan (read_plan.h), which has one Piece for each batch to read.
// Batches that are near each other are read from disk with one large aligned request. The checksums of every batch that
// comes from the disk are verified before the batch is returned.
#include <algorithm>

#include "base/assert.h"
#include "base/crc32c.h"
#include "journal/journal.h"

namespace scriptorium {
namespace {

// Reads of up to this size reuse a thread-local buffer. Larger reads allocate a temporary buffer.
constexpr uint32_t kKeptBufferBytes = 2 << 20;

}  // namespace

// Copies the planned batches from the journal's in-memory window of recent writes. Returns false if a batch is not
// available there. The checksums are not verified again, because that was done when the batches were appended.
bool Journal::ReadRecent(const ReadPlan& plan, uint8_t* to) const {
  for (const ReadPlan::Piece& piece : plan.pieces) {
    if (!commit_->window().Copy({piece.segment, piece.offset}, piece.read_bytes(), to)) return false;
    if (piece.as_stub() && !MakeStub({to, piece.stub_bytes})) return false;
    LimitCount(to, piece.count);
    if (plan.is_unstamped) SetSublog(to, 0);
    to += piece.read_bytes();
  }
  return true;
}

Status Journal::Read(const ReadPlan& plan, uint8_t* to) {
  ReadPlan moved;
  for (const ReadPlan* current = &plan;; current = &moved) {
    const Status status = ReadLocations(*current, to);
    // Journal compaction may have moved the batches during the read and released their segment, whose file may then be
    // reused for new data. In that case, find the batches' new places and read again.
    const bool stale = std::any_of(current->pieces.begin(), current->pieces.end(),
                                   [&](const ReadPlan::Piece& piece) { return segments_->Released(piece.segment); });
    if (!stale) return status;
    moved = *current;
    if (Status planned = PlanAgain(&moved); !planned.ok()) return planned;
  }
}

// Updates `plan` with the current places of its batches. Returns RANGE_GONE if a planned batch has been truncated.
Status Journal::PlanAgain(ReadPlan* plan) const {
  std::lock_guard lock(mutex_);
  const Position durable_end = commit_->durable_end();  // VisitIndex() explains why the lock comes first.
  for (ReadPlan::Piece& piece : plan->pieces) {
    const Sublog& log = index_.Find(piece.sublog);
    // Look the batch up by its first entry that is still in the log. Log compaction may have dropped earlier ones.
    const uint64_t inside = std::max(piece.first_index, log.log_start().index + 1);
    const BatchEntry* entry = inside > log.tail().index ? nullptr : &log.batches()[log.Find(inside)];
    // A truncation may have replaced the planned batch with a new one that has the same first index and size. A plan
    // lists only durable batches, so an `entry` that is not durable is such a replacement. Do not read it: its place on
    // disk may still hold old bytes, which would be mistaken for damage.
    if (entry == nullptr || entry->first_index != piece.first_index || entry->bytes != piece.bytes || entry->hole() ||
        Position{entry->segment, entry->offset} >= durable_end) {
      return Status(Code::kRangeGone, "index " + std::to_string(piece.first_index) + " is gone");
    }
    piece.segment = entry->segment;
    piece.offset = entry->offset;
  }
  return Status();
}

// Reads the planned batches from disk, several per request. A batch that fails its check is read again separately.
Status Journal::ReadLocations(const ReadPlan& plan, uint8_t* to) {
  const uint32_t alignment = read_alignment();
  // The page faults of a new buffer cost more than the read itself, so each thread reuses one buffer for small reads.
  thread_local AlignedBuffer small;
  AlignedBuffer large;
  for (size_t at = 0; at < plan.pieces.size();) {
    const auto [last, begin, bytes] = SpanFrom(plan, at, alignment);
    AlignedBuffer& buffer = bytes <= kKeptBufferBytes ? small : large;
    if (buffer.size() < bytes) buffer = AlignedBuffer(bytes, kMaxAlignment);
    Result<std::shared_ptr<File>> file = segments_->OpenForReading(plan.pieces[at].segment);
    if (!file.ok()) return file.status();
    const bool read = ReadFully(*file.value(), buffer.data(), bytes, begin).ok();
    for (; at < last; ++at) {
      const ReadPlan::Piece& piece = plan.pieces[at];
      SCRIPTORIUM_ASSERT(piece.offset >= begin && piece.offset - begin + piece.read_bytes() <= bytes,
                         "a batch lies within the bytes that were read for it");
      const std::span<uint8_t> stored(buffer.data() + (piece.offset - begin), piece.read_bytes());
      if (read && (!piece.as_stub() || MakeStub(stored)) && CheckStored(stored, piece, file.value()->path()).ok()) {
        std::memcpy(to, stored.data(), stored.size());
      } else if (Status status = piece.as_stub() ? ReadStubAlone(piece, to) : ReadAlone(piece, to); !status.ok()) {
        return status;
      }
      LimitCount(to, piece.count);
      if (plan.is_unstamped) SetSublog(to, 0);
      to += stored.size();
    }
  }
  return Status();
}

// Reads one whole batch into `to` without checking it. If the disk reports a read error, the call still succeeds: the
// error is returned in PieceRead::outcome, and the bytes that could not be read are zero in `to`.
Result<Journal::PieceRead> Journal::ReadPiece(const ReadPlan::Piece& piece, uint8_t* to) {
  const uint32_t alignment = read_alignment();
  const uint64_t begin = RoundDown(piece.offset, alignment);
  const size_t bytes = RoundUp(piece.offset + piece.bytes - begin, alignment);
  AlignedBuffer buffer(bytes, kMaxAlignment);
  Result<std::shared_ptr<File>> file = segments_->OpenForReading(piece.segment);
  if (!file.ok()) return file.status();
  Status outcome = ReadFully(*file.value(), buffer.data(), bytes, begin);
  if (outcome.is_short()) return outcome;
  std::memcpy(to, buffer.data() + (piece.offset - begin), piece.bytes);
  return PieceRead{file.value()->path(), std::move(outcome)};
}

// Reads one batch again after a failed read or check, and marks the batch as damaged if this attempt also fails. A
// single failure may be transient, so it does not count as damage (S14).
Status Journal::ReadAlone(const ReadPlan::Piece& piece, uint8_t* to) {
  Result<PieceRead> read = ReadPiece(piece, to);
  if (!read.ok()) return read.status();
  const auto& [path, outcome] = read.value();
  if (!outcome.ok()) {
    NoteDamage(piece, std::nullopt);
    return Status::At(Code::kCorrupt, path, piece.offset, "the batch cannot be read from disk: " + outcome.message());
  }
  const std::span<const uint8_t> stored(to, piece.bytes);
  const Status status = CheckStored(stored, piece, path);
  if (status.ok()) return status;
  std::optional<uint32_t> content_crc;
  Result<BatchHeader> header = ParseBatchHeader(stored);
  if (header.ok() && header.value().bytes() == piece.bytes && header.value().sublog == piece.sublog &&
      header.value().first_index == piece.first_index) {
    content_crc = header.value().known_content_crc();
  }
  NoteDamage(piece, content_crc);
  return status;
}

// Like ReadAlone(), for a piece with `stub_bytes`. Reads and checks the whole batch, but returns only its stub, which
// is the batch without its bulk content.
Status Journal::ReadStubAlone(const ReadPlan::Piece& piece, uint8_t* to) {
  SCRIPTORIUM_ASSERT(piece.bytes >= piece.stub_bytes, "a stub is read only from a batch that is at least as large");
  std::vector<uint8_t> whole(piece.bytes);
  if (Status status = ReadAlone(piece, whole.data()); !status.ok()) return status;
  std::memcpy(to, whole.data(), piece.stub_bytes);
  return MakeStub({to, piece.stub_bytes}) ? Status() : Status(Code::kCorrupt, "a stored bulk batch has no valid stub");
}

// Reads what is left of a damaged batch, so that compaction can move it to another segment. The stored header may be
// damaged too, so the copy in `to` gets a new header, built from the journal's in-memory index. The new header says
// that the batch's content is lost.
Status Journal::ReadDamaged(const ReadPlan::Piece& piece, uint8_t* to) {
  if (Result<PieceRead> read = ReadPiece(piece, to); !read.ok()) return read.status();
  const std::span<uint8_t> remains(to, piece.bytes);
  std::lock_guard lock(mutex_);
  if (IsStoredAt(piece.sublog, piece.first_index, {piece.segment, piece.offset})) {
    WriteLostHeader(index_.Find(piece.sublog).Recall(piece.sublog, piece.first_index), remains);
  }
  return Status();
}

// Marks a batch as damaged and calls the listener, unless the batch was already marked, moved or truncated.
void Journal::NoteDamage(const ReadPlan::Piece& piece, std::optional<uint32_t> content_crc) {
  DamagedRange range{piece.sublog, piece.first_index, 0, {piece.segment, piece.offset}};
  {
    std::lock_guard lock(mutex_);
    Result<Sublog*> log = index_.Make(piece.sublog);
    if (!log.ok() || !log.value()->MarkDamaged(piece.first_index, range.at, content_crc)) return;
    const uint64_t inside = std::max(piece.first_index, log.value()->log_start().index + 1);
    range.to = log.value()->LastIndexOf(log.value()->Find(inside));
  }
  ++counters_.damaged;
  listener_.OnDamage(range);
}

}  // namespace scriptorium
