// Generates the seed inputs from which the fuzz targets start, using the journal's own encoders.
//
// Usage: make_seeds FOLDER, where FOLDER has one subfolder for each target. After a format has changed, run this
// program on native/fuzz/corpus and commit the files that it writes.
#include <fstream>

#include "format/base_record.h"
#include "format/footer.h"
#include "format/trailer.h"
#include "link/websocket.h"
#include "test/support/appends.h"
#include "test/support/blobs.h"
#include "test/support/fixture.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

std::string folder;

// Writes one seed file: the byte `first`, which most targets read as their options, followed by `bytes`.
void Write(const std::string& target, const std::string& name, uint8_t first, std::span<const uint8_t> bytes) {
  std::ofstream out(folder + "/" + target + "/" + name, std::ios::binary);
  out.put(static_cast<char>(first));
  out.write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
}

void WriteBlock() {
  BlockBuffer block(AloneBlock(64 << 10));
  block.Begin({3, 8192}, 17, 16384, 4096);
  block.Append(RecordType::kBatch, 0, 40, MakeBatch(0, 2, 1, 3, 70));
  block.Append(RecordType::kHardState, 0, 41, EncodeHardState({2, Incarnation(7)}));
  block.Append(RecordType::kTruncateSuffix, 0, 42, EncodeTruncateSuffix(4));
  block.Append(RecordType::kTruncatePrefix, 0, 43, EncodeIndexTerm({2, 2}));
  block.Append(RecordType::kCommitHint, 0, 44, EncodeIndexTerm({3, 2}));
  block.Append(RecordType::kSeal, 0, 45, {});
  const BlockHeader header = block.Finish(0x1234, 16, 0xabcd, PriorContent(), nullptr);
  Write("block_fuzz", "every-record", 1, {block.data(), kBlockHeaderBytes + header.content_bytes});
}

SegmentHeader Header() {
  SegmentHeader header;
  header.number = 1;
  header.nonce = 77;
  header.segment_bytes = 1 << 20;
  header.alignment = 4096;
  return header;
}

void WriteSegmentHeader() {
  Bytes bytes(kSegmentHeaderBytes);
  EncodeSegmentHeader(Header(), bytes.data());
  Bytes both(bytes.begin(), bytes.begin() + 128);
  both.insert(both.end(), bytes.begin(), bytes.begin() + 128);
  Write("segment_header_fuzz", "both", 3, both);
}

void WriteSummary() {
  FooterBuilder footer;
  const Bytes first = MakeBatch(0, 2, 1, 3, 70);
  const Bytes second = MakeBatch(0, 2, 4, 1, 700);
  footer.Note(RecordType::kBatch, 0, first, 8192 + 88);
  footer.Note(RecordType::kHardState, 0, EncodeHardState({2, Incarnation(7)}), 9000);
  footer.Note(RecordType::kBatch, 0, second, 12288 + 88);
  for (const Bytes& payload : footer.Payloads()) Write("segment_summary_fuzz", "footer", 0, payload);
  footer.Note(RecordType::kBatch, 0, MakeBatchWithBody(2, 5, 2, 4103, 300), 16384 + 88);
  for (const Bytes& payload : footer.Payloads()) Write("segment_summary_fuzz", "footer-with-body", 0, payload);
  SublogBase base;
  base.log_start = {3, 1};
  base.tail = {9, 4};
  base.commit_hint = {7, 4};
  base.hard_state = {5, Incarnation(1)};
  base.term_runs = {{1, 4}, {4, 6}};
  base.configurations = {5};
  Write("segment_summary_fuzz", "base", 1, EncodeSublogBase(base));
  Write("segment_summary_fuzz", "base-head", 1, EncodeBaseHead({.sublogs = 3}));
  Trailer trailer{1, 77, 1, 9, 1, 12, 0, 0x1234, 12288, 16384};
  Bytes bytes(kSegmentTrailerBytes);
  EncodeTrailer(trailer, bytes.data());
  bytes.resize(128);
  Write("segment_summary_fuzz", "trailer", 3, bytes);
}

void WriteLink() {
  Bytes bytes{0x02, 1, 7, 0x89, 0, 0x80, 1, 8};  // Two fragments, with a ping between them.
  for (const Bytes& frame : {MakeAppend(2, 4, 4, MakeBatch(0, 2, 5, 2, 30)), MakeAppend(2, 6, 6, {})}) {
    const FrameHeader header(Opcode::kBinary, frame.size(), false);
    bytes.insert(bytes.end(), header.bytes().begin(), header.bytes().end());
    bytes.insert(bytes.end(), frame.begin(), frame.end());
  }
  Write("link_fuzz", "appends", 30, bytes);
  const Bytes frame = MakeAppend(2, 4, 4, MakeBatchWithBody(2, 5, 2, 0, 300));
  const FrameHeader header(Opcode::kBinary, frame.size(), false);
  bytes.assign(header.bytes().begin(), header.bytes().end());
  bytes.insert(bytes.end(), frame.begin(), frame.end());
  Write("link_fuzz", "with-body", 30, bytes);
}

void WriteBlobReads() {
  const uint8_t key[] = {7};
  Bytes frames;
  for (const Bytes& frame : {MakeReadRanges(1, {{1, 3, 6}, {2, 4, 2}}, key), MakeReadBlob(2, {1, 8, 2})}) {
    frames.insert(frames.end(), {132, static_cast<uint8_t>(frame.size())});
    frames.insert(frames.end(), frame.begin(), frame.end());
  }
  Write("blob_reads_fuzz", "frames", 15, frames);
  Write("blob_reads_fuzz", "damaged", 255, Bytes{1, 1, 0, 2, 5, 1, 4, 2, 2, 0, 7, 2, 3, 0, 80, 4, 0, 200});
}

}  // namespace

int main(int count, char** given) {
  if (count != 2) return 64;
  folder = given[1];
  Write("batch_fuzz", "three-entries", 1, MakeBatch(7, 2, 5, 3, 20));
  Write("batch_fuzz", "no-op", 0, MakeBatch(0, 1, 1, 1, 0, 0));
  Write("batch_fuzz", "with-body", 1, MakeBatchWithBody(2, 5, 2, 4103, 300));
  Write("identity_fuzz", "identity", 1, EncodeIdentity(MakeIdentity()));
  WriteBlobReads();
  WriteBlock();
  WriteLink();
  WriteSegmentHeader();
  WriteSummary();
  const Bytes records{0, 1, 1, 4, 0, 2, 0, 1, 9, 3, 1, 1, 6, 1, 1, 4, 0, 7, 1, 1, 1, 0, 252, 3, 4};
  Write("log_index_fuzz", "a-few-records", 0, records);
  const Bytes zeroed{3, 2, 4, 0, 0, 16};
  const Bytes resealed{3, 0, 5, 32, 8, 0, 1, 2, 3, 4, 5, 6, 7, 8, 3, 5, 5, 0, 0, 0};
  const Bytes cut{4, 4, 9, 0, 0, 0, 2, 3, 7, 0, 0, 32};
  Write("recovery_fuzz", "zeroed", 2, zeroed);
  Write("recovery_fuzz", "resealed", 3, resealed);
  Write("recovery_fuzz", "cut-and-copied", 4, cut);
  return 0;
}
