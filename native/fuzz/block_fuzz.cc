// Fuzzes the decoder of journal blocks, and replays the block's records into a log index as recovery does. If the first
// byte of the input is odd, the header's checksum is corrected first, so that the input reaches the later checks too.
#include "format/block.h"
#include "fuzz/fuzz.h"
#include "index/log_index.h"

using namespace scriptorium;
using namespace scriptorium::fuzz;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Input input(data, size);
  const bool fix_checksums = input.Take<uint8_t>() % 2 == 1;
  std::vector<uint8_t> bytes = input.Rest();
  if (bytes.size() < kBlockHeaderBytes) return 0;
  if (fix_checksums) StoreChecksum(&bytes, kBlockHeaderBytes - 4);
  BlockHeader header;
  if (!ParseBlockHeader(bytes.data(), &header)) return 0;
  REQUIRE(header.block_bytes <= kMaxBlockBytes && header.content_bytes < header.block_bytes);
  LogIndex index;
  uint32_t records = 0;
  const Status status = WalkRecords(bytes, header, [&](const Record& record) {
    const uint8_t* end = record.payload.data() + record.payload.size();
    REQUIRE(record.payload.data() >= bytes.data() + kBlockHeaderBytes && end <= bytes.data() + bytes.size());
    REQUIRE(record.payload.data() == bytes.data() + record.offset);
    ++records;
    (void)index.Replay(record, {1, 8192});  // The index may refuse the record, but must not crash.
    return Status();
  });
  if (status.ok()) REQUIRE(records == header.record_count);
  return 0;
}
