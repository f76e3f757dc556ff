// Names, creates and opens segment files (segment.h). The byte offsets are those of docs/internals/disk-format.md.
#include "format/segment.h"

#include <algorithm>

#include "base/crc32c.h"
#include "base/little_endian.h"

namespace scriptorium {
namespace {

constexpr uint64_t kSegmentMagic = 0x544e454d47455353;  // The first bytes of a segment file: "SSEGMENT" in ASCII.
constexpr char kSegmentPrefix[] = "segment-";
constexpr char kSegmentSuffix[] = ".log";
constexpr size_t kNumberDigits = 16;
constexpr size_t kZeroChunkBytes = 256 << 10;

Status DecodeSegmentHeader(const uint8_t* at, const std::string& path, SegmentHeader* header) {
  const auto invalid = [&] {
    return Status::At(Code::kCorrupt, path, 0, "neither copy of the segment header is valid");
  };
  if (Load<uint64_t>(at) != kSegmentMagic) return invalid();
  if (Load<uint32_t>(at + kSegmentHeaderBytes - 4) != Crc32c(at, kSegmentHeaderBytes - 4)) return invalid();
  if (Status status = CheckFormatVersion(Load<uint32_t>(at + 8), path); !status.ok()) return status;
  std::memcpy(header->cluster_id.data(), at + 16, 16);
  std::memcpy(header->storage_uuid.data(), at + 32, 16);
  header->number = Load<uint64_t>(at + 48);
  header->nonce = Load<uint64_t>(at + 56);
  header->segment_bytes = Load<uint64_t>(at + 64);
  header->alignment = Load<uint32_t>(at + 72);
  header->created_millis = Load<uint64_t>(at + 80);
  const auto table_bytes = Load<uint32_t>(at + 88);
  header->used_before = table_bytes != 0;
  header->prior_crc = Load<uint32_t>(at + 92);
  header->grown_bytes = Load<uint64_t>(at + 96);
  const uint64_t full_bytes = header->full_bytes();
  const uint32_t alignment = header->alignment;
  const bool sane = header->segment_bytes >= kMinSegmentBytes && header->segment_bytes <= full_bytes &&
                    full_bytes <= kMaxSegmentBytes && alignment >= kSectorBytes && alignment <= kMaxAlignment &&
                    (alignment & (alignment - 1)) == 0 &&
                    (table_bytes == 0 || table_bytes == PriorTableBytes(header->segment_bytes));
  return sane ? Status() : invalid();
}

}  // namespace

std::string HexNumber(uint64_t number) {
  static constexpr char kDigits[] = "0123456789abcdef";
  std::string digits(kNumberDigits, '0');
  for (size_t at = kNumberDigits; at-- > 0; number >>= 4) digits[at] = kDigits[number & 15];
  return digits;
}

std::optional<uint64_t> ParseNumberedName(const std::string& name, const std::string& prefix,
                                          const std::string& suffix) {
  if (name.size() != prefix.size() + kNumberDigits + suffix.size()) return std::nullopt;
  uint64_t number = 0;
  for (const char digit : name.substr(prefix.size(), kNumberDigits)) {
    const bool decimal = digit >= '0' && digit <= '9';
    if (!decimal && !(digit >= 'a' && digit <= 'f')) return std::nullopt;
    number = (number << 4) | static_cast<uint64_t>(decimal ? digit - '0' : digit - 'a' + 10);
  }
  if (prefix + HexNumber(number) + suffix != name) return std::nullopt;
  return number;
}

std::string SegmentName(uint64_t number) { return kSegmentPrefix + HexNumber(number) + kSegmentSuffix; }

std::string KeptSegmentName(uint64_t number) { return "kept-" + HexNumber(number) + kSegmentSuffix; }

std::optional<uint64_t> ParseSegmentName(const std::string& name) {
  return ParseNumberedName(name, kSegmentPrefix, kSegmentSuffix);
}

std::vector<uint64_t> SegmentNumbers(const std::vector<std::string>& names) {
  std::vector<uint64_t> numbers;
  for (const std::string& name : names) {
    if (const auto number = ParseSegmentName(name)) numbers.push_back(*number);
  }
  std::sort(numbers.begin(), numbers.end());
  return numbers;
}

std::string JoinPath(const std::string& directory, const std::string& name) { return directory + "/" + name; }

void EncodeSegmentHeader(const SegmentHeader& header, uint8_t* to) {
  std::memset(to, 0, kSegmentHeaderBytes);
  Store<uint64_t>(to, kSegmentMagic);
  Store<uint32_t>(to + 8, kFormatVersion);
  Store<uint32_t>(to + 12, kSegmentHeaderBytes);
  std::memcpy(to + 16, header.cluster_id.data(), 16);
  std::memcpy(to + 32, header.storage_uuid.data(), 16);
  Store<uint64_t>(to + 48, header.number);
  Store<uint64_t>(to + 56, header.nonce);
  Store<uint64_t>(to + 64, header.segment_bytes);
  Store<uint32_t>(to + 72, header.alignment);
  Store<uint32_t>(to + 76, kSegmentTrailerBytes);
  Store<uint64_t>(to + 80, header.created_millis);
  Store<uint32_t>(to + 88, header.used_before ? static_cast<uint32_t>(PriorTableBytes(header.segment_bytes)) : 0);
  Store<uint32_t>(to + 92, header.prior_crc);
  Store<uint64_t>(to + 96, header.grown_bytes);
  Store<uint32_t>(to + kSegmentHeaderBytes - 4, Crc32c(to, kSegmentHeaderBytes - 4));
}

Result<ReadSegmentHeader> LoadSegmentHeader(File& file, uint64_t number, const Identity& identity) {
  // Only the two copies of the header at the start of the file are needed. Read kMaxAlignment bytes anyway, because the
  // length of a direct read must be a multiple of the device's block size.
  AlignedBuffer bytes(kMaxAlignment, kMaxAlignment);
  if (Status status = ReadFully(file, bytes.data(), bytes.size(), 0); !status.ok()) return status;
  ReadSegmentHeader result;
  result.copies_differ = std::memcmp(bytes.data(), bytes.data() + kSegmentHeaderBytes, kSegmentHeaderBytes) != 0;
  Status decoded = DecodeSegmentHeader(bytes.data(), file.path(), &result.header);
  if (decoded.code() == Code::kCorrupt) {
    result.from_copy = true;
    decoded = DecodeSegmentHeader(bytes.data() + kSegmentHeaderBytes, file.path(), &result.header);
  }
  if (!decoded.ok()) return decoded;
  const SegmentHeader& header = result.header;
  if (header.cluster_id != identity.cluster_id) {
    return Status(Code::kWrongIdentity, file.path() + ": belongs to cluster " + ToHex(header.cluster_id) +
                                            ", but the directory belongs to cluster " + ToHex(identity.cluster_id));
  }
  if (header.storage_uuid != identity.storage_uuid) {
    return Status(Code::kWrongIdentity, file.path() + ": has the storage uuid " + ToHex(header.storage_uuid) +
                                            ", but the directory has " + ToHex(identity.storage_uuid));
  }
  if (header.number != number) {
    return Status::At(Code::kCorrupt, file.path(), 48,
                      "the header names segment " + std::to_string(header.number) + ", unlike the file name");
  }
  return result;
}

bool HasNonceOf(File& file, const SegmentHeader& header, uint32_t alignment) {
  AlignedBuffer bytes(alignment, alignment);
  return ReadFully(file, bytes.data(), bytes.size(), 0).ok() && Load<uint64_t>(bytes.data() + 56) == header.nonce;
}

Result<PriorContent> LoadPriorContent(File& file, const SegmentHeader& header) {
  if (!header.used_before) return PriorContent();
  const uint64_t table_bytes = PriorTableBytes(header.segment_bytes);
  // The table of prior content, which has a checksum of each old sector, lies after the two copies of the header.
  // Read from offset 0 anyway, because direct I/O must start at a multiple of the device's block size.
  AlignedBuffer bytes(2 * kSegmentHeaderBytes + table_bytes, kMaxAlignment);
  const uint64_t count = std::min<uint64_t>(bytes.size(), header.segment_bytes);
  if (Status status = ReadFully(file, bytes.data(), count, 0); !status.ok()) return status;
  auto table = std::make_shared<AlignedBuffer>(table_bytes, kSectorBytes);
  std::memcpy(table->data(), bytes.data() + 2 * kSegmentHeaderBytes, table_bytes);
  if (Crc32c(table->data(), table_bytes) != header.prior_crc) {
    return Status::At(Code::kCorrupt, file.path(), 2 * kSegmentHeaderBytes,
                      "the table of prior content fails its checksum");
  }
  return PriorContent(std::move(table));
}

Result<std::unique_ptr<File>> EnsureSpace(FileSystem& files, const std::string& path, uint64_t bytes, bool direct) {
  Result<std::unique_ptr<File>> file = files.Open(path, OpenMode::kCreateOrReplace, direct);
  if (!file.ok()) return file;
  Status status = file.value()->Allocate(bytes);
  if (status.ok()) return file;
  // The failed allocation may have reserved part of the space. Removing the file frees that part.
  (void)files.Remove(path);
  return status;
}

Status FillSegment(File& file, const SegmentHeader& header, uint64_t end, const std::atomic<bool>* abandon) {
  AlignedBuffer bytes(std::min<uint64_t>(kZeroChunkBytes, end), kMaxAlignment);
  EncodeSegmentHeader(header, bytes.data());
  EncodeSegmentHeader(header, bytes.data() + kSegmentHeaderBytes);
  for (uint64_t offset = 0; offset < end; offset += bytes.size()) {
    if (abandon != nullptr && abandon->load(std::memory_order_relaxed)) {
      return Status(Code::kClosed, "preparing a segment was abandoned");
    }
    const size_t chunk = std::min<uint64_t>(bytes.size(), end - offset);
    if (Status status = WriteFully(file, bytes.data(), chunk, offset, header.alignment); !status.ok()) return status;
    if (offset == 0) std::memset(bytes.data(), 0, 2 * kSegmentHeaderBytes);
  }
  return file.Sync();
}

Status PrepareSegment(FileSystem& files, const std::string& directory, const SegmentHeader& header, bool direct,
                      bool defers_zeros) {
  const std::string temporary = JoinPath(directory, kPrepareName);
  Result<std::unique_ptr<File>> file = EnsureSpace(files, temporary, header.segment_bytes, direct);
  if (!file.ok()) return file.status();
  // Fill the file with zeros now, while no append is waiting for it. An append then only overwrites data and changes no
  // metadata of the file system, which would cost a second flush. Zeros that are written later keep their distance from
  // the end of the log (write/zero_filler.h), so the first blocks need theirs now in any case.
  constexpr uint64_t kFirstBlocksBytes = 1 << 20;
  uint64_t end = header.segment_bytes;
  if (defers_zeros && IsOneHole(*file.value(), 0, end)) end = std::min(end, header.blocks_begin() + kFirstBlocksBytes);
  Status status = FillSegment(*file.value(), header, end, nullptr);
  if (status.ok()) status = files.Rename(temporary, JoinPath(directory, SegmentName(header.number)));
  if (status.ok()) status = files.SyncDirectory(directory);
  // If disk space or another resource ran out, remove the temporary file to free its space. If the rename has already
  // happened, the segment file stays, and the next attempt replaces it.
  if (status.is_short()) (void)files.Remove(temporary);
  return status;
}

}  // namespace scriptorium
