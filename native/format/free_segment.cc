// Turns a free segment file into the journal's next segment (free_segment.h). A former segment still has its old
// content, so it gets a table with a checksum of each old sector. With this table, recovery recognizes the sectors that
// were never overwritten.
#include "format/free_segment.h"

#include <algorithm>

#include "base/crc32c.h"
#include "format/sector_sums.h"

namespace scriptorium {
namespace {

// A free segment's file is named "spare-<number>.seg". This name is part of the disk format and must not change.
constexpr char kFreeSegmentPrefix[] = "spare-";
constexpr char kFreeSegmentSuffix[] = ".seg";
constexpr size_t kReadChunkBytes = 256 << 10;

// Fills `table` with a checksum for each sector of a former segment, without reading the whole file. The journal stored
// these checksums in the file when it finished that segment (sector_sums.h). Returns false if they are missing or
// unusable. `next` is the header that the file is about to get.
bool FillFromSums(File& file, uint64_t free_segment, const SegmentHeader& next, uint8_t* table) {
  Identity identity;
  identity.cluster_id = next.cluster_id;
  identity.storage_uuid = next.storage_uuid;
  Result<ReadSegmentHeader> former = LoadSegmentHeader(file, free_segment, identity);
  if (!former.ok() || former.value().header.segment_bytes != next.segment_bytes) return false;
  // The stored checksums cover only the sectors from the old segment's first block on. They are insufficient if the new
  // segment's blocks begin at a lower offset.
  if (former.value().header.blocks_begin() > next.blocks_begin()) return false;
  Result<bool> loaded = LoadSectorSums(file, former.value().header, table);
  return loaded.ok() && loaded.value();
}

// Fills `table` with a checksum for each sector of a free segment. Uses the checksums that are stored in the file if
// they are usable, and otherwise reads the whole file.
Status NoteContent(File& file, uint64_t free_segment, const SegmentHeader& next, const std::atomic<bool>* abandon,
                   uint8_t* table) {
  if (FillFromSums(file, free_segment, next, table)) return Status();
  AlignedBuffer chunk(kReadChunkBytes, kMaxAlignment);
  for (uint64_t offset = 0; offset < next.segment_bytes; offset += chunk.size()) {
    if (abandon->load(std::memory_order_relaxed)) return Status(Code::kClosed, "preparing a segment was abandoned");
    const size_t count = std::min<uint64_t>(chunk.size(), next.segment_bytes - offset);
    if (Status status = ReadFully(file, chunk.data(), count, offset); !status.ok()) return status;
    NotePriorContent({chunk.data(), count}, offset, table);
  }
  return Status();
}

// Prepares a former segment for reuse. Writes new headers and the checksums of the old content, and syncs the file.
Status Recycle(File& file, uint64_t free_segment, SegmentHeader* header, PriorContent* prior,
               const std::atomic<bool>* abandon) {
  const uint64_t table_bytes = PriorTableBytes(header->segment_bytes);
  auto table = std::make_shared<AlignedBuffer>(table_bytes, kSectorBytes);
  if (Status status = NoteContent(file, free_segment, *header, abandon, table->data()); !status.ok()) return status;
  header->used_before = true;
  header->prior_crc = Crc32c(table->data(), table_bytes);
  // The file begins with two copies of the header, followed by the table of checksums and by padding.
  AlignedBuffer front(header->blocks_begin(), kMaxAlignment);
  EncodeSegmentHeader(*header, front.data());
  EncodeSegmentHeader(*header, front.data() + kSegmentHeaderBytes);
  std::memcpy(front.data() + 2 * kSegmentHeaderBytes, table->data(), table_bytes);
  *prior = PriorContent(std::move(table));
  Status status = WriteFully(file, front.data(), header->blocks_begin(), 0, header->alignment);
  return status.ok() ? file.Sync() : status;
}

// Prepares a file that has never been a segment. Recovery recognizes unwritten sectors by their zeros, so everything
// after the headers must read as zeros. Writes the headers and the zeros. The zeros are skipped if the file system
// reports the whole range as a hole, because a hole already reads as zeros, or if the file is a prepared free segment.
Status UseNew(File& file, bool is_prepared, const SegmentHeader& header, const std::atomic<bool>* abandon) {
  const uint64_t front = RoundUp(2 * kSegmentHeaderBytes, header.alignment);
  const bool is_blank = is_prepared || IsOneHole(file, front, header.segment_bytes);
  return FillSegment(file, header, is_blank ? front : header.segment_bytes, abandon);
}

}  // namespace

std::string FreeSegmentName(uint64_t number) { return kFreeSegmentPrefix + HexNumber(number) + kFreeSegmentSuffix; }

std::optional<uint64_t> ParseFreeSegmentName(const std::string& name) {
  return ParseNumberedName(name, kFreeSegmentPrefix, kFreeSegmentSuffix);
}

Status CheckFreeSegment(FileSystem& files, const std::string& directory, uint64_t free_segment, uint64_t bytes,
                        bool direct) {
  const std::string path = JoinPath(directory, FreeSegmentName(free_segment));
  Result<std::unique_ptr<File>> file = files.Open(path, OpenMode::kReadWrite, direct);
  if (!file.ok()) return file.status();
  Result<uint64_t> size = file.value()->Size();
  if (!size.ok()) return size.status();
  if (size.value() != bytes) return Status(Code::kBadOption, path + ": does not have the size of a segment");
  return file.value()->Reuse(bytes);
}

Status CreatePreparedFreeSegment(FileSystem& files, const std::string& directory, uint64_t temporary, uint64_t number,
                                 uint64_t bytes, bool direct) {
  const std::string path = JoinPath(directory, FreeSegmentName(temporary));
  Result<std::unique_ptr<File>> file = EnsureSpace(files, path, bytes, direct);
  if (!file.ok()) return file.status();
  Status status = IsOneHole(*file.value(), 0, bytes)
                      ? file.value()->Sync()
                      : Status(Code::kBadOption, path + ": the file system does not report holes");
  // The directory is not synced, because the file is a valid free segment under either name.
  if (status.ok()) status = files.Rename(path, JoinPath(directory, FreeSegmentName(number)));
  if (!status.ok()) (void)files.Remove(path);
  return status;
}

Result<MadeSegment> UseFreeSegment(FileSystem& files, const std::string& directory, uint64_t free_segment,
                                   SegmentHeader header, bool direct, const std::atomic<bool>* abandon) {
  const std::string path = JoinPath(directory, FreeSegmentName(free_segment));
  Result<std::unique_ptr<File>> file = files.Open(path, OpenMode::kReadWrite, direct);
  if (!file.ok()) return file.status();
  PriorContent prior;
  Status status = free_segment < kFirstPreparedFreeSegment
                      ? Recycle(*file.value(), free_segment, &header, &prior, abandon)
                      : UseNew(*file.value(), IsPreparedFreeSegment(free_segment), header, abandon);
  if (status.ok()) status = files.Rename(path, JoinPath(directory, SegmentName(header.number)));
  if (status.ok()) status = files.SyncDirectory(directory);
  if (!status.ok()) return status;
  return MadeSegment{header, std::move(prior)};
}

}  // namespace scriptorium
