// Fuzzes what a scribe does with bytes from the network. The bytes are split into WebSocket messages, and each message
// is offered to the fast path, which stores the leader's appends without involving the core (link/fast_path.h).
//
// The first byte of the input selects the setup:
// - Bit 0: the reader expects masked WebSocket frames.
// - Bit 1: the checksums in each message are corrected before the fast path sees the message.
// - Bits 2 to 7: the size of the pieces in which the remaining input arrives, minus 1.
#include <tuple>

#include "format/batch.h"
#include "fuzz/fuzz.h"
#include "link/held_reply.h"
#include "link/websocket.h"
#include "test/support/appends.h"

using namespace scriptorium;
using namespace scriptorium::fuzz;

namespace {

using Bytes = std::vector<uint8_t>;
using Items = std::vector<std::tuple<FrameReader::Kind, uint16_t, Bytes>>;

constexpr size_t kMaxMessageBytes = 1000;
constexpr uint64_t kTerm = 2;

// Feeds `bytes` to a frame reader in pieces of `piece_bytes`, and returns everything that the reader produces.
Items Read(std::span<const uint8_t> bytes, bool is_masked, size_t piece_bytes) {
  FrameReader reader(is_masked, kMaxMessageBytes, 1);
  Items items;
  for (; !bytes.empty(); bytes = bytes.subspan(std::min(piece_bytes, bytes.size()))) {
    reader.input().Append(bytes.first(std::min(piece_bytes, bytes.size())));
    for (; reader.Peek().kind != FrameReader::Kind::kNone; reader.Pop()) {
      const FrameReader::Item& item = reader.Peek();
      REQUIRE(item.bytes.size() <= kMaxMessageBytes);
      items.emplace_back(item.kind, item.code, Bytes(item.bytes.begin(), item.bytes.end()));
    }
    // The reader buffers less than one frame. A WebSocket frame header has at most 14 bytes.
    REQUIRE(reader.input().size() < kMaxMessageBytes + 14);
  }
  return items;
}

// Stands in for the journal. Checks that appended batches continue the log, and that replies report the durable index.
struct Log final : FastPath::Effects {
  uint64_t Append(std::span<const uint8_t> batches, uint64_t) override {
    while (!batches.empty()) {
      const Result<BatchHeader> batch = ParseBatchHeader(batches);
      REQUIRE(batch.ok() && batch.value().first_index == tail + 1 && batch.value().term == kTerm);
      tail = batch.value().last_index();
      batches = batches.subspan(batch.value().bytes());
    }
    return ++write_sequence;
  }
  uint64_t SaveCommitHint(uint64_t index, uint64_t) override {
    REQUIRE(index <= tail);
    return ++write_sequence;
  }
  void Reply(std::span<const uint8_t> frame) override { REQUIRE(test::DurableIn(frame) == durable); }
  uint64_t tail = 4;
  uint64_t durable = 4;
  uint64_t write_sequence = 0;
};

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  Input input(data, size);
  const uint8_t first = input.Take<uint8_t>();
  const Bytes bytes = input.Rest();
  Items items = Read(bytes, first % 2 == 1, 1 + first / 4);
  // The result must not depend on how the bytes were split.
  REQUIRE(items == Read(bytes, first % 2 == 1, bytes.size()));
  Log log;
  FastPath rule(test::QuietGrant(kTerm, log.tail), log);
  rule.Renew(1, 0);
  HeldReply reply;
  for (auto& [kind, code, frame] : items) {
    constexpr size_t kBatch = layout::append::kBatches;
    if ((first & 2) != 0 && frame.size() >= kBatch) test::SealHead(frame);
    if ((first & 2) != 0 && frame.size() >= kBatch + kBatchHeaderBytes)
      (void)FinishBatch(std::span(frame).subspan(kBatch));
    if (!reply.Hold(frame, 0)) reply.Pass(frame);
    const uint64_t before = log.write_sequence;
    if (!rule.Take(frame, 0)) REQUIRE(log.write_sequence == before);
    log.durable = log.tail;
    rule.Durable(log.write_sequence, 1);
  }
  return 0;
}
