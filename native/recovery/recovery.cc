// Recovers a journal directory when it is opened. recovery.h explains the rules, and Recovery::Run() lists the steps.
//
// In this file, the parameter `at` is a position in `segments_`, and not the number of a segment.
#include "recovery/recovery.h"

#include <algorithm>

#include "base/assert.h"
#include "base/little_endian.h"
#include "format/superblock.h"
#include "recovery/checksum_reconstruction.h"
#include "recovery/footer_walk.h"
#include "recovery/segment_scanner.h"
#include "recovery/segment_set.h"
#include "recovery/segment_walk.h"

namespace scriptorium {
namespace {

// Read size for a segment's footer, which lists the segment's records. This size is enough to get the whole footer in
// one read if the segment has few records, as it does when its batches are large.
constexpr size_t kFooterWindowBytes = 64 << 10;
// Read size for the few blocks that a writer has added since a reader last looked.
constexpr size_t kContinuingWindowBytes = 32 << 10;

class Recovery {
 public:
  Recovery(FileSystem& files, const std::string& directory, const Identity& identity, const RecoveryOptions& options,
           Recovered& result)
      : files_(files),
        directory_(directory),
        identity_(identity),
        options_(options),
        set_(files, directory, identity, options.direct),
        result_(result) {}

  Status Run() {
    if (Status status = ListFiles(); !status.ok()) return status;
    if (Status status = FindStart(); !status.ok()) return status;
    if (Status status = Walk(); !status.ok()) return status;
    if (!options_.end_at) {
      const Status tail = CheckTail();
      if ((!tail.ok() || result_.report.torn) && HasGrown()) {
        ForgetTail();
      } else if (!tail.ok()) {
        return tail;
      }
      if (Status status = CheckAgainstSuperblock(); !status.ok()) return status;
    }
    if (Status status = CheckComplete(); !status.ok()) return status;
    AssertResult();
    return options_.make_durable ? MakeDurable() : Status();
  }

  Status Continue();

 private:
  Status ListFiles();
  Result<OpenedSegment> OpenAgain(uint64_t number);
  Result<bool> HasHeaderAt(size_t at, uint32_t offset);
  bool IsKnownDurable(SegmentScanner& scanner, const Found& invalid);
  Status FindStart();
  Status Walk();
  Result<bool> WalkByFooter(size_t at);
  Status WalkBlocks(size_t at, uint32_t from);
  Result<bool> Continues(size_t at, SegmentScanner& scanner, uint32_t offset, Found* found);
  Status ApplyBlock(size_t at, SegmentScanner& scanner, const Found& found);
  Result<std::optional<VerifiedBlock>> VerifyDamaged(size_t at, SegmentScanner& scanner, uint32_t offset);
  void MarkDamaged(size_t at, const VerifiedBlock& verified);
  Status EndSegment(size_t at);
  void MoveTo(size_t at, uint32_t offset);
  Status CheckComplete();
  Status CheckTail();
  bool HasGrown();
  void ForgetTail();
  bool HasArrived(size_t at, uint32_t offset);
  Status CheckAgainstSuperblock() const;
  Status CheckSegment(size_t at, uint32_t from, bool* untouched);
  Status ClassifyInvalidBlock(SegmentScanner& scanner, const PriorContent& prior, uint32_t offset);
  void AssertResult() const;
  Status MakeDurable();

  SegmentScanner Scanner(size_t at, size_t window_bytes = SegmentScanner::kWindowBytes) {
    return SegmentScanner(*segments_[at].file, segments_[at].header, options_.alignment, window_bytes);
  }
  uint64_t NextSequence() const { return result_.report.last_sequence + 1; }

  FileSystem& files_;
  const std::string& directory_;
  const Identity& identity_;
  const RecoveryOptions& options_;
  SegmentSet set_;
  Recovered& result_;
  std::vector<OpenedSegment> segments_;  // Opened segments. A file is closed when all its blocks were read.
  uint64_t start_ = 0;                   // Number of the first segment that is read.
  size_t current_ = 0;                   // Position in segments_ of the segment with the last valid block.
  uint32_t offset_ = 0;                  // Offset in the segment where the last valid block ends.
  bool open_ = false;                    // True if the segment with the last valid block can take more blocks.
  bool is_continuing_ = false;           // True in Continue().
};

Status Recovery::ListFiles() {
  // The superblock names a block that is known to be durable. Read it before the segments, because another process
  // may be writing. If it were read last, it could name a block written after the scan, which would then seem lost.
  Result<std::optional<Superblock>> superblock = ReadSuperblock(files_, directory_);
  if (!superblock.ok()) return superblock.status();
  if (superblock.value() && superblock.value()->identity.storage_uuid == identity_.storage_uuid) {
    result_.superblock_sequence = superblock.value()->sequence;
  }
  return set_.List();
}

// Implements RecoverMore(). The next block can be behind the last valid block, or at the start of any later segment,
// because a writer that has crashed continues in a new segment.
Status Recovery::Continue() {
  is_continuing_ = true;
  const std::optional<uint64_t> known_sequence = result_.superblock_sequence;
  if (Status status = ListFiles(); !status.ok()) return status;
  const Position end = result_.report.end;
  // The superblock goes back only if the journal was cut, or replaced by an older copy.
  if (end.segment < set_.numbers().front() || end.segment > set_.numbers().back() ||
      result_.superblock_sequence < known_sequence) {
    return Status(Code::kRangeGone, set_.PathOf(end.segment) + ": this segment is gone");
  }
  offset_ = end.offset;
  for (uint64_t number = end.segment; number <= set_.numbers().back(); ++number) {
    Result<OpenedSegment> opened = OpenAgain(number);
    if (!opened.ok()) return opened.status();
    if (opened.value().file == nullptr) break;
    const size_t at = segments_.size();
    segments_.push_back(std::move(opened.value()));
    if (at == 0 && result_.report.finished) continue;
    const uint32_t from = at == 0 ? end.offset : segments_[at].header.blocks_begin();
    Result<bool> has_block = HasHeaderAt(at, from);
    if (!has_block.ok()) return has_block.status();
    if (!has_block.value() && result_.superblock_sequence < NextSequence()) continue;
    Result<bool> used_footer = at == 0 ? false : WalkByFooter(at);
    if (!used_footer.ok()) return used_footer.status();
    if (used_footer.value()) continue;
    if (Status status = WalkBlocks(at, from); !status.ok()) return status;
  }
  return CheckAgainstSuperblock();
}

// Opens a segment for Continue(). Reading a header takes long compared with the rest, so it is read only once.
Result<OpenedSegment> Recovery::OpenAgain(uint64_t number) {
  const uint64_t known = number - result_.segments.front().number;
  if (known == result_.segments.size()) {
    Result<OpenedSegment> opened = set_.Open(number);
    if (opened.ok() && opened.value().file != nullptr) result_.segments.push_back(opened.value().header);
    return opened;
  }
  Result<std::unique_ptr<File>> file = files_.Open(set_.PathOf(number), OpenMode::kRead, options_.direct);
  if (!file.ok()) return file.status();
  const SegmentHeader& header = result_.segments[known];
  if (HasNonceOf(*file.value(), header, options_.read_alignment)) return OpenedSegment{header, std::move(file.value())};
  Result<OpenedSegment> opened = set_.Open(number);
  if (!opened.ok() || (opened.value().file != nullptr && opened.value().header.nonce == header.nonce)) return opened;
  return Status(Code::kRangeGone, set_.PathOf(number) + ": this segment was replaced");
}

// Returns whether a block of the segment has begun to be written at `offset`, by reading as little as the disk allows.
Result<bool> Recovery::HasHeaderAt(size_t at, uint32_t offset) {
  if (offset >= segments_[at].header.blocks_end()) return false;
  AlignedBuffer sector(options_.read_alignment, options_.read_alignment);
  if (Status status = ReadFully(*segments_[at].file, sector.data(), sector.size(), offset); !status.ok()) return status;
  BlockHeader header;
  return ParseBlockHeader(sector.data(), &header) && header.nonce == segments_[at].header.nonce;
}

// Returns whether the superblock, or one of the blocks that follow `invalid`, says that the next block was durable.
bool Recovery::IsKnownDurable(SegmentScanner& scanner, const Found& invalid) {
  if (result_.superblock_sequence >= NextSequence()) return true;
  if (invalid.kind != Found::Kind::kDamagedContent) return false;
  for (BlockHeader later = invalid.header; later.durable_through < NextSequence();) {
    const Result<bool> is_header = scanner.HeaderAt(later.offset + later.block_bytes, &later);
    if (!is_header.ok() || !is_header.value()) return false;
  }
  return true;
}

// Finds the first segment to read. This is segment 1 if it still exists. Otherwise the start of the journal was
// deleted, and the state of the sublogs must come from the base records at the start of a segment. Recovery then starts
// at the oldest segment whose base records are complete, and loads them into the index.
Status Recovery::FindStart() {
  const std::vector<uint64_t>& numbers = set_.numbers();
  result_.report.segments = numbers.size();
  result_.free_segments = set_.free_segments();
  result_.dead = set_.left_over();
  start_ = numbers.front();
  for (const uint64_t number : numbers) {
    if (numbers.front() == 1) return Status();
    Result<OpenedSegment> opened = set_.Open(number);
    if (opened.ok() && opened.value().file != nullptr) {
      SegmentScanner scanner(*opened.value().file, opened.value().header, options_.alignment);
      LogIndex index;
      Result<std::optional<SegmentProgress>> base = AdoptBase(scanner, &index);
      if (!base.ok()) return base.status();
      if (base.value()) {
        result_.index = std::move(index);
        result_.report.last_sequence = base.value()->first_sequence - 1;
        result_.next_ordinal = base.value()->first_ordinal;
        result_.previous_crc = base.value()->previous_crc;
        start_ = number;
        return Status();
      }
    } else if (!opened.ok() && opened.status().code() != Code::kCorrupt) {
      return opened.status();
    }
    result_.dead.push_back(number);
  }
  return Status(Code::kCorrupt, set_.PathOf(numbers.front() - 1) + ": this segment is missing");
}

// Applies the records of all segments to the index, from a segment's footer if possible and otherwise from its blocks.
Status Recovery::Walk() {
  for (const uint64_t number : set_.numbers()) {
    if (number < start_) continue;
    if (options_.end_at && number > options_.end_at->segment) break;
    Result<OpenedSegment> opened = set_.Open(number);
    if (!opened.ok()) return opened.status();
    if (opened.value().file == nullptr) break;
    if (opened.value().from_copy) ++result_.report.header_copies_used;
    const size_t at = segments_.size();
    result_.segments.push_back(opened.value().header);
    segments_.push_back(std::move(opened.value()));
    if (at == 0) MoveTo(0, segments_[0].header.blocks_begin());
    if (options_.use_footers) {
      Result<bool> used_footer = WalkByFooter(at);
      if (!used_footer.ok()) return used_footer.status();
      if (used_footer.value()) continue;
    }
    if (Status status = WalkBlocks(at, segments_[at].header.blocks_begin()); !status.ok()) return status;
  }
  return Status();
}

// Notes that the valid blocks now end at `offset` in `segments_[at]`, and closes the files of earlier segments.
void Recovery::MoveTo(size_t at, uint32_t offset) {
  SCRIPTORIUM_ASSERT(at >= current_ && at < segments_.size(), "recovery moves forward through opened segments");
  for (size_t before = current_; before < at; ++before) segments_[before].file.reset();
  current_ = at;
  offset_ = offset;
  result_.report.end = {static_cast<uint32_t>(segments_[at].header.number), offset};
  result_.report.finished = false;
}

// Applies the records of a full segment from its footer. Returns false, with nothing applied, if the segment has no
// valid footer or does not continue the preceding blocks.
Result<bool> Recovery::WalkByFooter(size_t at) {
  SegmentScanner scanner = Scanner(at, kFooterWindowBytes);
  Trailer trailer;
  Result<bool> has_trailer = ReadTrailer(scanner, &trailer);
  if (!has_trailer.ok() || !has_trailer.value()) return has_trailer;
  if (trailer.first_sequence != NextSequence() || trailer.previous_crc != result_.previous_crc ||
      trailer.first_ordinal != result_.next_ordinal) {
    return false;
  }
  // Check the whole footer first, because changes to the index cannot be undone.
  Result<bool> is_valid = WalkFooter(scanner, trailer, [](const FooterEntry&) { return Status(); });
  if (!is_valid.ok() || !is_valid.value()) return is_valid;
  const uint64_t number = segments_[at].header.number;
  RecoveryReport& report = result_.report;
  Result<bool> applied = WalkFooter(scanner, trailer, [&](const FooterEntry& entry) {
    if (HoldsBatch(entry.type)) ++report.batches;
    if (entry.type == RecordType::kRelease && entry.payload.size() == kReleaseBytes) {
      result_.released = std::max(result_.released, Load<uint64_t>(entry.payload.data()));
    }
    return result_.index.Replay(entry, static_cast<uint32_t>(number));
  });
  if (!applied.ok() || !applied.value()) {
    return Status::At(Code::kCorrupt, scanner.file().path(), trailer.footer_offset,
                      "the footer has valid checksums, but " + applied.status().message());
  }
  ++report.footers;
  report.blocks += trailer.last_sequence - trailer.first_sequence + 1;
  report.records += trailer.next_ordinal - trailer.first_ordinal;
  report.bytes += trailer.footer_end - segments_[at].header.blocks_begin();
  report.last_sequence = trailer.last_sequence;
  report.sealed = true;
  result_.next_ordinal = trailer.next_ordinal;
  result_.previous_crc = trailer.last_crc;
  result_.based.push_back(number);
  result_.walk.reset();
  open_ = false;
  MoveTo(at, trailer.footer_end);
  report.finished = true;
  return true;
}

// Applies the blocks of a segment in order, from the offset `from` on. Stops at the first invalid block that
// VerifyDamaged() cannot verify. CheckTail() later decides whether the remaining data is a torn write or corruption.
Status Recovery::WalkBlocks(size_t at, uint32_t from) {
  SegmentScanner scanner = Scanner(at, is_continuing_ ? kContinuingWindowBytes : SegmentScanner::kWindowBytes);
  const SegmentHeader& header = segments_[at].header;
  uint32_t offset = from;
  while (options_.end_at != Position{static_cast<uint32_t>(header.number), offset}) {
    Found found;
    Result<bool> continues = Continues(at, scanner, offset, &found);
    if (!continues.ok()) return continues.status();
    std::optional<VerifiedBlock> verified;
    if (!continues.value()) {
      const bool is_damaged_inside = found.kind == Found::Kind::kDamagedContent;
      if (is_continuing_ && !IsKnownDurable(scanner, found)) break;
      Result<std::optional<VerifiedBlock>> damaged = VerifyDamaged(at, scanner, offset);
      if (!damaged.ok()) return damaged.status();
      if (is_continuing_ && !damaged.value() && is_damaged_inside && !HasArrived(at, offset)) {
        return Status::At(Code::kCorrupt, scanner.file().path(), offset, "a durable block is now invalid");
      }
      if (!damaged.value() || HasArrived(at, offset)) break;
      verified = std::move(damaged.value());
      found = {Found::Kind::kBlock, verified->header, verified->bytes};
    }
    if (offset == header.blocks_begin()) {
      result_.walk.emplace(header, NextSequence(), result_.next_ordinal, result_.previous_crc);
    }
    if (Status status = ApplyBlock(at, scanner, found); !status.ok()) return status;
    if (verified) MarkDamaged(at, *verified);
    offset += found.header.block_bytes;
    MoveTo(at, offset);
  }
  return offset > from ? EndSegment(at) : Status();
}

// Reads the block at `offset` into `found`, and returns true if it is valid and is the next block of the journal. An
// invalid block is read a second time, in case the first read was faulty.
Result<bool> Recovery::Continues(size_t at, SegmentScanner& scanner, uint32_t offset, Found* found) {
  for (int attempt = 0; attempt < 2; ++attempt) {
    Result<Found> block = scanner.BlockAt(offset);
    if (!block.ok()) return block.status();
    *found = block.value();
    if (found->kind == Found::Kind::kBlock || found->kind == Found::Kind::kEnd) break;
    scanner.Forget();
  }
  if (found->kind != Found::Kind::kBlock) return false;
  if (found->header.sequence == NextSequence() && found->header.previous_crc == result_.previous_crc) return true;
  // Blocks are numbered across all segments. So a later segment must not hold a number that recovery has already seen.
  if (found->header.sequence < NextSequence() && at > current_) {
    return Status::At(Code::kCorrupt, scanner.file().path(), offset,
                      "holds block " + std::to_string(found->header.sequence) + ", which is also in another segment");
  }
  return false;
}

// Applies the records of one accepted block to the index, and counts the block in the report.
Status Recovery::ApplyBlock(size_t at, SegmentScanner& scanner, const Found& found) {
  const Position block{static_cast<uint32_t>(segments_[at].header.number), found.header.offset};
  RecoveryReport& report = result_.report;
  bool sealed = true;
  Status status = WalkRecords(found.block, found.header, [&](const Record& record) {
    if (record.ordinal != result_.next_ordinal) return Status(Code::kCorrupt, "a record is out of order");
    ++result_.next_ordinal;
    ++report.records;
    if (HoldsBatch(record.type)) ++report.batches;
    // `sealed` stays true if losing this block would lose no data. Seal, base and footer records hold no new data,
    // because they only repeat earlier information.
    sealed = sealed && (record.type == RecordType::kSeal || record.type == RecordType::kBase ||
                        record.type == RecordType::kFooter);
    return result_.walk->Take(record, block, &result_.index);
  });
  if (!status.ok()) {
    const Code code = status.code() == Code::kUnsupportedFormat ? Code::kUnsupportedFormat : Code::kCorrupt;
    return Status::At(
        code, scanner.file().path(), found.header.offset,
        "block " + std::to_string(found.header.sequence) + " has valid checksums, but " + status.message());
  }
  result_.walk->EndBlock(found.header);
  ++report.blocks;
  report.bytes += found.header.block_bytes;
  report.last_sequence = found.header.sequence;
  report.sealed = sealed;
  result_.previous_crc = found.header.header_crc;
  if (options_.on_block) options_.on_block({block.segment, found.header});
  return Status();
}

// Checks whether the invalid block at `offset` can be kept. It can if checksums prove that everything in it is correct,
// apart from the contents of some batches (checksum_reconstruction.h). Otherwise returns nothing.
Result<std::optional<VerifiedBlock>> Recovery::VerifyDamaged(size_t at, SegmentScanner& scanner, uint32_t offset) {
  Result<PriorContent> prior = LoadPriorContent(*segments_[at].file, segments_[at].header);
  if (!prior.ok()) return prior.status();
  Result<std::optional<BlockHeader>> successor = set_.FirstBlockOf(segments_[at].header.number + 1, options_.alignment);
  if (!successor.ok()) return successor.status();
  const ExpectedBlock expected{NextSequence(), result_.next_ordinal, result_.previous_crc};
  return VerifyBlock(scanner, offset, expected, prior.value(), successor.value());
}

// Marks the damaged batches of a block from VerifyDamaged() in the index, so that they can be repaired later.
void Recovery::MarkDamaged(size_t at, const VerifiedBlock& verified) {
  ++result_.report.damaged_blocks;
  if (verified.rebuilt) ++result_.report.rebuilt_blocks;
  const auto number = static_cast<uint32_t>(segments_[at].header.number);
  if (!result_.first_damaged_segment) result_.first_damaged_segment = number;
  for (const uint32_t offset : verified.damaged) {
    const Result<BatchHeader> parsed = ParseBatchHeader(std::span(verified.bytes).subspan(offset));
    SCRIPTORIUM_ASSERT(parsed.ok(), "checksum reconstruction has verified the header of each damaged batch");
    const BatchHeader& batch = parsed.value();
    result_.index.Make(batch.sublog)
        .value()
        ->MarkDamaged(batch.first_index, {number, verified.header.offset + offset}, batch.known_content_crc());
  }
}

// Copies what the walk has found in a segment to the result. If the segment is full but has no valid trailer, notes the
// trailer that the journal must write.
Status Recovery::EndSegment(size_t at) {
  const SegmentWalk& walk = *result_.walk;
  open_ = walk.open();
  result_.released = std::max(result_.released, walk.released());
  if (walk.based()) result_.based.push_back(segments_[at].header.number);
  const std::optional<Trailer> finished = walk.Finished();
  result_.report.finished = finished.has_value();
  if (!finished) return Status();
  SegmentScanner scanner = Scanner(at, kFooterWindowBytes);
  Trailer trailer;
  Result<bool> has_trailer = ReadTrailer(scanner, &trailer);
  if (!has_trailer.ok()) return has_trailer.status();
  if (!has_trailer.value()) result_.missing_trailers.push_back(*finished);
  return Status();
}

// Returns CORRUPT if needed data is missing. There are two checks:
// - Old segments may be absent only if the journal has released them. A release record says that the segments below
//   some number are no longer needed.
// - Every entry of every sublog must be in a segment that still exists.
Status Recovery::CheckComplete() {
  const uint64_t lowest = set_.numbers().front();
  if (start_ > 1 && result_.released < start_) {
    if (start_ == lowest) return Status(Code::kCorrupt, set_.PathOf(start_ - 1) + ": this segment is missing");
    return Status(Code::kCorrupt, set_.PathOf(lowest) + ": does not begin with valid base records");
  }
  if (result_.released > set_.numbers().back()) {
    return Status(Code::kCorrupt, directory_ + ": a release record says that no segment is needed");
  }
  for (const auto& [sublog, log] : result_.index.sublogs()) {
    for (size_t at = 0; at < log.batches().size(); ++at) {
      if (!log.batches()[at].hole()) continue;
      return Status(Code::kCorrupt, directory_ + ": no segment has the entries " +
                                        std::to_string(log.batches()[at].first_index) + " to " +
                                        std::to_string(log.LastIndexOf(at)) + " of sublog " + std::to_string(sublog));
    }
  }
  return Status();
}

// Decides whether data after the last valid block is only a torn write, and where the next block goes.
Status Recovery::CheckTail() {
  result_.resume = result_.report.end;
  Status uncertain;
  for (size_t at = current_; at < segments_.size(); ++at) {
    const SegmentHeader& header = segments_[at].header;
    bool untouched = true;
    const uint32_t end = result_.report.finished ? header.blocks_end() : offset_;
    Status status = CheckSegment(at, at == current_ ? end : header.blocks_begin(), &untouched);
    // Do not return UNCERTAIN_TAIL yet: a later segment may show that the invalid block was durable.
    if (status.code() == Code::kUncertainTail) {
      if (uncertain.ok()) uncertain = status;
    } else if (!status.ok()) {
      return status;
    }
    // The next block goes to the next segment in three cases:
    // - This segment takes no more blocks, because its footer has begun or its base is incomplete.
    // - Its alignment is smaller than the disk needs.
    // - It holds a torn write, whose remains could be mistaken for part of a new block.
    const bool full = at == current_ && result_.report.blocks > 0 && !open_;
    if (!untouched || full || header.alignment < options_.alignment) {
      result_.report.torn = result_.report.torn || !untouched;
      result_.resume = {static_cast<uint32_t>(header.number + 1), 0};
    } else if (result_.resume.segment == header.number && result_.resume.offset == 0) {
      result_.resume.offset = header.blocks_begin();
    }
  }
  return uncertain;
}

// Returns true if another process has written the expected block at `offset` since recovery first looked there. Such a
// block is not damaged. It was still being written, so it had not been acknowledged when recovery began.
bool Recovery::HasArrived(size_t at, uint32_t offset) {
  if (!options_.beside_writer) return false;
  SegmentScanner scanner = Scanner(at, kFooterWindowBytes);
  Found found;
  const Result<bool> continues = Continues(at, scanner, offset, &found);
  return continues.ok() && continues.value();
}

// Returns true if another process has extended the journal since Walk() read it. The expected block may be in the
// current segment or at the start of a later segment.
//
// CheckTail() can mistake such new data for corruption or a torn write, so its result is ignored if the journal has
// grown. HasGrown() must run after CheckTail(), in order to notice a block that was written while CheckTail() ran.
bool Recovery::HasGrown() {
  for (size_t at = current_; at < segments_.size(); ++at) {
    if (HasArrived(at, at == current_ ? offset_ : segments_[at].header.blocks_begin())) return true;
  }
  return false;
}

// Removes from the report what CheckTail() has counted as torn, because that data turned out to be new blocks.
void Recovery::ForgetTail() {
  result_.report.torn = false;
  result_.report.torn_bytes = 0;
  result_.report.dropped_blocks = 0;
}

// Returns CORRUPT if the journal ends before the block that the superblock records as durable.
Status Recovery::CheckAgainstSuperblock() const {
  const RecoveryReport& report = result_.report;
  if (report.last_sequence >= result_.superblock_sequence.value_or(0)) return Status();
  const std::string durable = "block " + std::to_string(*result_.superblock_sequence) +
                              " was durable, but the log ends with block " + std::to_string(report.last_sequence);
  if (report.finished) return Status(Code::kCorrupt, set_.PathOf(report.end.segment + 1) + ": is missing: " + durable);
  return Status::At(Code::kCorrupt, set_.PathOf(report.end.segment), report.end.offset,
                    durable + "; a later segment is missing, or this file was replaced by an older copy");
}

// Looks for data after the last valid block, by scanning a segment from the offset `from`. Sets `*untouched` to true if
// nothing was written there.
//
// The "missing block" is the block that should follow the last valid one. Returns CORRUPT if a later block says that
// the missing block was durable, and UNCERTAIN_TAIL if the missing block may have been durable.
Status Recovery::CheckSegment(size_t at, uint32_t from, bool* untouched) {
  SegmentScanner scanner = Scanner(at);
  const SegmentHeader& header = segments_[at].header;
  Result<PriorContent> prior = LoadPriorContent(*segments_[at].file, header);
  if (!prior.ok()) return prior.status();
  const std::string& damaged_file = segments_[current_].file->path();
  const uint64_t missing = NextSequence();
  uint32_t written_end = from;
  for (uint32_t offset = from; offset < header.blocks_end(); offset += header.alignment) {
    BlockHeader block;
    Result<bool> is_header = scanner.HeaderAt(offset, &block);
    if (!is_header.ok()) return is_header.status();
    // Only `durable_through` proves that the missing block was durable. The mere presence of a later block does not,
    // because both writes may have been in flight together.
    if (is_header.value() && block.durable_through >= missing) {
      return Status::At(Code::kCorrupt, damaged_file, offset_,
                        "block " + std::to_string(missing) + " was durable and is now invalid; block " +
                            std::to_string(block.sequence) + " records that it was durable");
    }
    if (is_header.value() && block.sequence > missing) ++result_.report.dropped_blocks;
    Result<std::span<const uint8_t>> bytes = scanner.View(offset, header.alignment);
    if (!bytes.ok()) return bytes.status();
    if (!prior.value().AllUnwritten(bytes.value(), offset)) written_end = offset + header.alignment;
  }
  *untouched = written_end == from;
  result_.report.torn_bytes += written_end - from;
  return *untouched ? Status() : ClassifyInvalidBlock(scanner, prior.value(), from);
}

// Classifies the invalid block at `offset`. Returns OK if the block was written only in part or not at all, so that it
// cannot have been acknowledged. Otherwise returns UNCERTAIN_TAIL.
Status Recovery::ClassifyInvalidBlock(SegmentScanner& scanner, const PriorContent& prior, uint32_t offset) {
  if (offset >= scanner.header().blocks_end()) return Status();
  Result<Found> found = scanner.BlockAt(offset);
  if (!found.ok()) return found.status();
  const Status uncertain =
      Status::At(Code::kUncertainTail, scanner.file().path(), offset,
                 "block " + std::to_string(NextSequence()) +
                     " was fully written but fails its checksum; it is unknown whether the block was acknowledged");
  if (found.value().kind == Found::Kind::kNothing) {
    Result<std::span<const uint8_t>> sector = scanner.View(offset, kSectorBytes);
    if (!sector.ok()) return sector.status();
    // Segment files are reused, each time with a new nonce. A block header with another nonce is left over from an
    // earlier use, so this sector has not been written since.
    BlockHeader earlier;
    const bool old = ParseBlockHeader(sector.value().data(), &earlier) && earlier.nonce != scanner.header().nonce;
    return old || prior.Unwritten(sector.value().data(), offset) ? Status() : uncertain;
  }
  Result<std::span<const uint8_t>> block = scanner.View(offset, found.value().header.block_bytes);
  if (!block.ok()) return block.status();
  const bool is_damaged = found.value().kind == Found::Kind::kDamagedContent;
  return is_damaged && prior.IsTorn(block.value(), found.value().header) ? Status() : uncertain;
}

// Asserts the properties of a successful result that the journal relies on. Bad data on the disk cannot trigger these
// assertions, because the earlier steps return an error for it.
void Recovery::AssertResult() const {
  const std::vector<SegmentHeader>& segments = result_.segments;
  SCRIPTORIUM_ASSERT(!segments.empty(), "a recovered journal has a segment");
  SCRIPTORIUM_ASSERT(segments.front().number == start_ && segments.back().number == start_ + segments.size() - 1,
                     "the recovered segments have consecutive numbers");
  SCRIPTORIUM_ASSERT(result_.report.end.segment == segments[current_].number && result_.report.end.offset == offset_,
                     "the reported end is the end of the last valid block");
  SCRIPTORIUM_ASSERT(result_.dead.empty() || result_.dead.back() < start_, "no segment in use is listed as unneeded");
}

// Syncs what recovery has read. The previous process may have written it without syncing, and a power cut must not
// take away data that this process is about to report as durable.
Status Recovery::MakeDurable() {
  // Earlier segments need no sync: the writer starts a segment only after all earlier blocks are durable.
  for (size_t at = current_; at < segments_.size(); ++at) {
    if (Status status = segments_[at].file->DataSync(); !status.ok()) return status;
  }
  return files_.SyncDirectory(directory_);
}

}  // namespace

Result<Recovered> Recover(FileSystem& files, const std::string& directory, const Identity& identity,
                          const RecoveryOptions& options, RecoveryReport* partial) {
  Recovered recovered;
  Status status = Recovery(files, directory, identity, options, recovered).Run();
  if (partial != nullptr) *partial = recovered.report;
  if (!status.ok()) return status;
  return recovered;
}

Status RecoverMore(FileSystem& files, const std::string& directory, const Identity& identity,
                   const RecoveryOptions& options, Recovered* recovered) {
  const Status status = Recovery(files, directory, identity, options, *recovered).Continue();
  // A reader may go on for years, so it must not collect what only a writer needs, or remember released segments.
  recovered->based.clear();
  recovered->missing_trailers.clear();
  const uint64_t needed = std::min<uint64_t>(recovered->released, recovered->report.end.segment);
  std::erase_if(recovered->segments, [&](const SegmentHeader& header) { return header.number < needed; });
  return status;
}

}  // namespace scriptorium
