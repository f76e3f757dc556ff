// Fuzzes the decoder of batches, which receives its bytes from the leader. Random input almost never has valid
// checksums. So if the first input byte is odd, this target corrects them, to reach the decoder's later checks.
#include <algorithm>

#include "format/batch.h"
#include "fuzz/fuzz.h"

using namespace scriptorium;
using namespace scriptorium::fuzz;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Input input(data, size);
  const bool fix_checksums = input.Take<uint8_t>() % 2 == 1;
  std::vector<uint8_t> bytes = input.Rest();
  if (fix_checksums && bytes.size() >= kHeadEntriesOffset && bytes[5] == kBatchWithBody) {
    const size_t head_bytes = kHeadEntriesOffset + Load<uint32_t>(&bytes[kHeadEntriesOffset - 4]);
    const size_t summed_bytes = std::min(head_bytes, bytes.size()) - kPlaceOffset;
    Store<uint32_t>(&bytes[kBatchHeaderBytes], Crc32c(&bytes[kPlaceOffset], summed_bytes));
  }
  if (fix_checksums && bytes.size() >= kBatchHeaderBytes) {
    Store<uint32_t>(&bytes[48], Crc32c(bytes.data() + kBatchHeaderBytes, bytes.size() - kBatchHeaderBytes));
    StoreChecksum(&bytes, 52);
  }
  const Result<BatchHeader> header = ParseBatchHeader(bytes);
  const Result<BatchHeader> batch = ParseBatch(bytes);
  if (batch.ok()) REQUIRE(header.ok() && batch.value().bytes() == bytes.size());
  if (header.ok()) {
    const BatchHeader& found = header.value();
    REQUIRE(found.bytes() <= bytes.size() && found.bytes() <= kMaxBatchBytes);
    REQUIRE(found.count > 0 && found.first_index > 0 && found.last_index() >= found.first_index);
    REQUIRE(found.last_index() <= kMaxInteger && found.term <= kMaxInteger && found.sublog <= kMaxInteger);
  }
  if (header.ok() && header.value().body.exists()) {
    const BodyPlace& body = header.value().body;
    REQUIRE(body.length > 0 && uint64_t{body.head_bytes} + body.length < header.value().bytes());
    // The head alone is a batch too, and never passes for one that has its body.
    std::vector<uint8_t> head(bytes.begin(), bytes.begin() + body.head_bytes);
    if (MakeStub(head)) REQUIRE(ParseBatch(head).ok() && !ParseBatch(head).value().body.exists());
  }
  return 0;
}
