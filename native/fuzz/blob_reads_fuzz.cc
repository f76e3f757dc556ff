// Fuzzes what the read server does with a client's frames and a disk's bytes: the parsing of requests, the right to
// their ranges, the merging of reads, and the check of the blocks (reads/read_server.h). Whatever the input is, a reply
// must hold exactly the blocks that its sender was allowed to ask for.
//
// The first byte of the input gives the rights (bits 0 and 1) and the most blocks in one read (bits 2 to 7). The rest
// is a list of steps, each of which begins with a byte that selects one of the cases in the target's loop.
#include "fuzz/fuzz.h"
#include "reads/disk_reads.h"
#include "test/support/blobs.h"

using namespace scriptorium;
using namespace scriptorium::fuzz;
using namespace scriptorium::test;

namespace {

using Bytes = std::vector<uint8_t>;

constexpr uint8_t kKey[] = {7};
constexpr size_t kMaxRequests = 6;

struct MemoryFile final : BlobFile {
  size_t ReadAt(uint64_t position, std::span<uint8_t> into) override {
    REQUIRE((position | into.size() | reinterpret_cast<uintptr_t>(into.data())) % kBlobReadAlignment == 0);
    if (position >= bytes.size()) return 0;
    const size_t count = std::min<size_t>(into.size(), bytes.size() - position);
    std::memcpy(into.data(), &bytes[position], count);
    return count;
  }
  Bytes bytes;
};

// Data blob 1 has six blocks in its own file, and two runs in segment 1, of which the first overlaps that file. Data
// blob 2 has two runs with a gap between them, and then two bodies that meet inside a block.
struct Disk {
  Disk() {
    static const Bytes own_bytes = StoredBlocks({1, 0, 6}, false);
    constexpr uint32_t kBlock = kBlobBlockBytes;
    static const Stored runs[] = {{1, 4 * kBlock, 5 * kBlock}, {2, 0, 3 * kBlock},
                                  {1, 9 * kBlock, kBlock},     {2, 4 * kBlock, 4 * kBlock},
                                  {2, 8 * kBlock, 17'000},     {2, 8 * kBlock + 17'000, 20'000}};
    own.bytes = own_bytes;
    places.Reset(1, 6 * kBlobBlockBytes);
    for (const auto& [blob, offset, length, bytes] : runs) {
      segment.bytes.resize(segment.bytes.size() + 77);
      places.Add(blob, {offset, length, 1, static_cast<uint32_t>(segment.bytes.size())});
      segment.bytes.insert(segment.bytes.end(), bytes.begin(), bytes.end());
    }
  }
  struct Stored {
    uint64_t blob;
    uint32_t offset;
    uint32_t length;
    Bytes bytes = StoredBody(blob, offset, length);
  };

  BlobPlaces places{kBlobCluster};
  MemoryFile own;
  MemoryFile segment;
  bool is_changed = false;
};

BlockRange TakeRange(Input& input) {
  return {1u + input.Take<uint8_t>() % 2, input.Take<uint8_t>() % 15u, 1u + input.Take<uint8_t>() % 6};
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Input input(data, size);
  const uint8_t first = input.Take<uint8_t>();
  const ReadRights rights{(first & 1) != 0, (first & 2) != 0};
  Disk disk;
  std::vector<std::unique_ptr<BlobReply>> replies;

  // `is_any_mac_valid` lets mutated ranges reach the code behind the check of the MAC.
  const auto offer = [&](const Bytes& frame, bool is_any_mac_valid) {
    bool has_checked = false;
    const TokenCheck check = [&](std::span<const uint8_t> ranges, std::span<const uint8_t> mac) {
      REQUIRE(ranges.data() == &frame[32] && 32 + ranges.size() + 1 + mac.size() == frame.size());
      return has_checked = is_any_mac_valid || IsFakeMac(kKey, ranges, mac);
    };
    std::optional<BlobRequest> request = ParseBlobRequest(frame, rights, check);
    if (!request) return false;
    REQUIRE(frame[layout::kType] == 101 ? rights.with_token && has_checked : rights.without_token);
    uint64_t blocks = 0;
    for (const BlockRange& range : request->ranges) {
      REQUIRE(range.blocks > 0 && uint64_t{range.block} + range.blocks <= kMaxBlobBlocks);
      blocks += range.blocks;
    }
    REQUIRE(blocks > 0 && blocks == request->blocks && blocks <= kMaxRequestBlocks);
    replies.push_back(std::make_unique<BlobReply>(std::move(*request)));
    return true;
  };

  while (!input.empty() && replies.size() < kMaxRequests) {
    const uint8_t step = input.Take<uint8_t>();
    const bool variant = step >= 128;
    switch (step % 6) {
      case 0: {  // Arbitrary bytes, with or without a correct checksum.
        Bytes frame = input.Take(input.Take<uint8_t>());
        if (variant && frame.size() >= 24) SealRequest(frame);
        offer(frame, true);
        break;
      }
      case 1: {  // A request with a token that was signed with the right key, or with another key.
        std::vector<BlockRange> ranges(1 + input.Take<uint8_t>() % 4);
        for (BlockRange& range : ranges) range = TakeRange(input);
        const uint8_t key[] = {variant ? uint8_t{8} : kKey[0]};
        REQUIRE(offer(MakeReadRanges(step, ranges, key), false) == (rights.with_token && !variant));
        break;
      }
      case 2:  // A request without a token.
        REQUIRE(offer(MakeReadBlob(step, TakeRange(input)), false) == rights.without_token);
        break;
      case 3: {  // A flipped bit.
        Bytes& bytes = variant ? disk.own.bytes : disk.segment.bytes;
        if (!bytes.empty()) bytes[input.Take<uint16_t>() % bytes.size()] ^= 1;
        disk.is_changed = true;
        break;
      }
      case 4: {  // A file that was cut short.
        Bytes& bytes = variant ? disk.own.bytes : disk.segment.bytes;
        bytes.resize(std::min<size_t>(bytes.size(), input.Take<uint16_t>()));
        disk.is_changed = true;
        break;
      }
      default: {  // A place that is wrong, as a place is after its blob was dropped or replaced.
        const uint64_t blob = 1 + input.Take<uint8_t>() % 2;
        if (variant) {
          disk.places.Reset(blob, input.Take<uint32_t>());
        } else {
          disk.places.Add(blob, {input.Take<uint32_t>(), input.Take<uint32_t>(), 1, input.Take<uint32_t>()});
        }
        disk.is_changed = true;
      }
    }
  }

  std::vector<BlobReply*> together;
  for (const std::unique_ptr<BlobReply>& reply : replies) together.push_back(reply.get());
  BlockRange previous{0, 0, 0};
  for (const std::shared_ptr<DiskRead>& read : PlanDiskReads(together, disk.places, first / 4)) {
    // No block is read twice.
    REQUIRE(std::pair(previous.blob, previous.end()) <= std::pair(read->range().blob, read->range().block));
    previous = read->range();
    REQUIRE(read->memory_bytes() <= 1 << 20);
    read->memory.reset(static_cast<uint8_t*>(std::aligned_alloc(kBlobReadAlignment, read->memory_bytes())), std::free);
    const bool is_intact = read->Run(read->file().is_segment ? disk.segment : disk.own);
    REQUIRE(is_intact || disk.is_changed);
    read->outcome = is_intact ? DiskRead::Outcome::kIntact : DiskRead::Outcome::kFailed;
  }
  for (BlobReply* reply : together) {
    const bool is_intact = reply->outcome() == DiskRead::Outcome::kIntact;
    REQUIRE(disk.is_changed || is_intact == disk.places.Has(reply->request()));
    if (!is_intact) continue;
    Bytes frame;
    for (const std::span<const uint8_t> part : reply->Frame()) frame.insert(frame.end(), part.begin(), part.end());
    REQUIRE(IsReplyWith(frame, reply->request().number, reply->request().ranges));
  }
  return 0;
}
