// Tests the read server with real files, sockets and threads. The main thread plays both the event loop and the
// readers. These tests also run under AddressSanitizer and ThreadSanitizer.
#include "reads/read_server.h"

#include <poll.h>
#include <sys/socket.h>

#include <filesystem>
#include <fstream>

#include "base/boot_clock.h"
#include "format/segment.h"
#include "test/support/blobs.h"
#include "test/support/check.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

using Frame = std::vector<uint8_t>;

constexpr uint8_t kKey[] = {7};
constexpr size_t kMaxFrameBytes = 8 << 20;
constexpr ReadRights kAllRights{true, true};
// Data blob 1 lies in its own file, and is longer than one group of checksums. Data blob 2 has two runs in segment 5.
constexpr BlockRange kOwn{1, 0, 1100};
constexpr BlockRange kRuns[] = {{2, 0, 20}, {2, 20, 3}};
constexpr BlockRange kLargest{1, 300, kMaxRequestBlocks};

template <typename Done>
void WaitUntil(Done done) {
  while (!done()) poll(nullptr, 0, 1);
}

class Scribe {
 public:
  explicit Scribe(size_t max_memory_bytes = 64 << 20, double stalled_millis = 1e9)
      : server({MakeDirectory(), kBlobCluster, IsFakeMac, max_memory_bytes, stalled_millis}) {
    Write(kOwnName, StoredBlocks(kOwn, false));
    server.ResetBlob(0, 1, kOwn.blocks * kBlobBlockBytes);
    Frame segment;
    for (const BlockRange& run : kRuns) {
      segment.resize(segment.size() + 123);
      server.AddRun(
          0, 2, {run.block * kBlobBlockBytes, run.blocks * kBlobBlockBytes, 5, static_cast<uint32_t>(segment.size())});
      const Frame stored = StoredBlocks(run, true);
      segment.insert(segment.end(), stored.begin(), stored.end());
    }
    Write(SegmentName(5), segment);
    server.AddKey(0, kKey, BootMillis() + 1e9);
    CHECK(server.Start());
  }
  ~Scribe() {
    server.Stop();
    std::filesystem::remove_all(directory_);
  }

  static constexpr char kOwnName[] = "blobs/0000000000000001.blob";
  std::string PathOf(const std::string& name) const { return std::string(directory_) + "/" + name; }
  // Replaces a file by renaming, as a repair does.
  void Write(const std::string& name, const Frame& bytes) const {
    std::ofstream(PathOf("new"), std::ios::binary)
        .write(reinterpret_cast<const char*>(bytes.data()), static_cast<std::streamsize>(bytes.size()));
    std::filesystem::rename(PathOf("new"), PathOf(name));
  }

 private:
  char directory_[64] = "build/native-test/reads-XXXXXX";
  std::string MakeDirectory() {
    CHECK(mkdtemp(directory_) != nullptr);
    std::filesystem::create_directory(PathOf("blobs"));
    return directory_;
  }

 public:
  ReadServer server;
};

// Both ends of one link.
class Reader {
 public:
  explicit Reader(Scribe& scribe, ReadRights rights = kAllRights, uint64_t shard = 0) {
    int ends[2];
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
    const int buffer_bytes = 64 << 10;  // A large reply must not fit into the socket, whatever the host's default is.
    CHECK(setsockopt(ends[0], SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes) == 0);
    accepted = std::make_shared<Connection>(ends[0], Connection::Options{false, kMaxFrameBytes, 1 << 26}, nullptr);
    own = std::make_unique<Connection>(ends[1], Connection::Options{true, kMaxFrameBytes, 1 << 26}, nullptr);
    link = scribe.server.Serve(shard, accepted, rights);
    CHECK(link != nullptr);
  }
  ~Reader() { link->Leave(); }

  // Sends the frames with one system call, so that they arrive together.
  void Send(const std::vector<Frame>& frames) {
    Frame bytes;
    for (const Frame& frame : frames) {
      const FrameHeader header(Opcode::kBinary, frame.size(), true);
      bytes.insert(bytes.end(), header.bytes().begin(), header.bytes().end());
      bytes.insert(bytes.end(), frame.begin(), frame.end());
    }
    own->SendRaw(bytes);
  }

  // Waits for the server's next reaction. Returns a reply, or nullopt if the server has passed a frame on.
  std::optional<Frame> Next() {
    while (own->reader().Peek().kind == FrameReader::Kind::kNone) {
      for (ReaderLink::Passed& item : link->TakePassed()) unseen_.push_back(std::move(item.bytes));
      if (!unseen_.empty()) {
        passed = std::move(unseen_.front());
        unseen_.pop_front();
        return std::nullopt;
      }
      CHECK(own->input() == Connection::State::kOpen);
      pollfd ready{own->descriptor(), POLLIN, 0};
      poll(&ready, 1, 1);
      own->Flush();
      own->Receive();
    }
    const Frame frame(own->reader().Peek().bytes.begin(), own->reader().Peek().bytes.end());
    own->reader().Pop();
    return frame;
  }

  bool Gets(uint64_t number, const std::vector<BlockRange>& ranges) {
    const std::optional<Frame> reply = Next();
    return reply && IsReplyWith(*reply, number, ranges);
  }
  bool Reads(const std::vector<BlockRange>& ranges) {
    Send({MakeReadRanges(9, ranges, kKey)});
    return Gets(9, ranges);
  }
  bool IsPassedOn(const Frame& frame) {
    Send({frame});
    return !Next() && passed == frame;
  }

  std::shared_ptr<Connection> accepted;
  std::unique_ptr<Connection> own;
  std::shared_ptr<ReaderLink> link;
  Frame passed;  // The last frame that was passed on.

 private:
  std::deque<Frame> unseen_;
};

}  // namespace

TEST("the read server sends blocks from a blob's own file, and from a segment before and after it is renamed") {
  for (const bool is_kept : {false, true}) {
    Scribe scribe;
    if (is_kept) std::filesystem::rename(scribe.PathOf(SegmentName(5)), scribe.PathOf(KeptSegmentName(5)));
    Reader reader(scribe);
    CHECK(reader.Reads({kLargest}));
    CHECK(reader.Reads({{2, 18, 5}, {1, 1099, 1}, {2, 0, 2}, {2, 1, 19}}));
    CHECK(reader.Reads(std::vector<BlockRange>(kMaxRequestBlocks, {2, 3, 1})));
    reader.Send({MakeReadBlob(4, {2, 0, 23})});
    CHECK(reader.Gets(4, {{2, 0, 23}}));
  }
}

TEST("the read server gathers blocks from bodies, and passes on what needs a short, distant or damaged body") {
  Scribe scribe;
  // The length of each body of data blob 3, and the gap before it. They end in the blocks 4, 248, 253, 258, 258, 263.
  constexpr std::pair<uint32_t, uint32_t> kBodies[] = {{17'001, 80},     {1'000'000, 9000}, {20'000, 1},
                                                       {20'000, 30'000}, {100, 80},         {20'000, 80}};
  Frame segment;
  uint32_t offset = 0;
  for (const auto& [length, gap] : kBodies) {
    segment.resize(segment.size() + gap);
    scribe.server.AddRun(0, 3, {offset, length, 6, static_cast<uint32_t>(segment.size())});
    const Frame stored = StoredBody(3, offset, length);
    segment.insert(segment.end(), stored.begin(), stored.end());
    offset += length;
  }
  segment[segment.size() - 10'000] ^= 1;
  scribe.Write(SegmentName(6), segment);
  Reader reader(scribe);
  CHECK(reader.Reads({{3, 0, 253}}));
  CHECK(reader.Reads({{3, 4, 1}, {3, 100, 2}, {3, 248, 1}, {3, 254, 4}, {3, 259, 1}}));
  for (const uint32_t block : {253, 258, 260, 263}) CHECK(reader.IsPassedOn(MakeReadBlob(4, {3, block, 1})));
}

TEST("the read server passes on every request that lacks a right, a valid token or a place") {
  Scribe scribe;
  const uint8_t expired_key[] = {8};
  const uint8_t unknown_key[] = {9};
  scribe.server.AddKey(0, expired_key, BootMillis());
  Reader client(scribe, {true, false});
  CHECK(client.IsPassedOn(MakeReadBlob(1, {1, 0, 1})));
  CHECK(client.IsPassedOn(MakeReadRanges(1, {{1, 0, 1}}, expired_key)));
  CHECK(client.IsPassedOn(MakeReadRanges(1, {{1, 0, 1}}, unknown_key)));
  CHECK(client.IsPassedOn(MakeReadRanges(1, {kLargest, {1, 0, 1}}, kKey)));
  CHECK(client.IsPassedOn(MakeReadRanges(1, {{1, 0, 1}, {2, 22, 2}}, kKey)));
  CHECK(client.IsPassedOn(MakeReadRanges(1, {{3, 0, 1}}, kKey)));
  CHECK(Reader(scribe, {false, true}).IsPassedOn(MakeReadRanges(1, {{1, 0, 1}}, kKey)));
  CHECK_EQUAL(scribe.server.stats(0).disk_reads, 0u);
  CHECK(client.Reads({{1, 0, 1}}));
}

TEST("a link reads only the blobs of its own shard, from that shard's folder, with that shard's keys") {
  Scribe scribe;
  const uint8_t key_of_12[] = {12};
  std::filesystem::create_directory(scribe.PathOf("blobs/12"));
  scribe.Write("blobs/12/0000000000000001.blob", StoredBlocks({1, 0, 3}, false));
  scribe.server.ResetBlob(12, 1, 3 * kBlobBlockBytes);
  scribe.server.AddKey(12, key_of_12, BootMillis() + 1e9);
  Reader first(scribe);
  Reader twelfth(scribe, kAllRights, 12);
  // The two files with this name have different lengths, so the checksums of one do not lie where the other has them.
  CHECK(first.Reads({{1, 0, 3}}));
  twelfth.Send({MakeReadRanges(1, {{1, 0, 3}}, key_of_12)});
  CHECK(twelfth.Gets(1, {{1, 0, 3}}));
  CHECK(twelfth.IsPassedOn(MakeReadRanges(2, {{1, 0, 3}}, kKey)));
  CHECK(first.IsPassedOn(MakeReadRanges(3, {{1, 0, 3}}, key_of_12)));
  CHECK(twelfth.IsPassedOn(MakeReadBlob(4, {2, 0, 1})));
  WaitUntil([&] { return scribe.server.stats(12).passed_requests == 1; });
  CHECK_EQUAL(scribe.server.stats(12).replies, 1u);
  CHECK_EQUAL(scribe.server.stats(0).replies, 1u);
  scribe.server.ForgetShard(12);
  CHECK(twelfth.IsPassedOn(MakeReadBlob(5, {1, 0, 1})));
  CHECK(first.Reads({{2, 0, 1}}));
}

TEST("requests for adjacent blocks that arrive together share one read of the disk") {
  Scribe scribe;
  Reader reader(scribe);
  std::vector<Frame> requests;
  for (uint32_t number = 0; number < 8; ++number) {
    requests.push_back(MakeReadRanges(number, {{1, 16 * number, 17}}, kKey));
  }
  reader.Send(requests);
  for (uint32_t number = 0; number < 8; ++number) CHECK(reader.Gets(number, {{1, 16 * number, 17}}));
  WaitUntil([&] { return scribe.server.stats(0).replies == 8; });
  CHECK_EQUAL(scribe.server.stats(0).disk_reads, 1u);
}

TEST("a limit on the disk splits a large request into reads of that size") {
  Scribe scribe;
  scribe.server.LimitDisk(32 * kBlobBlockBytes);
  CHECK(Reader(scribe).Reads({{1, 0, 320}}));
  WaitUntil([&] { return scribe.server.stats(0).replies == 1; });
  CHECK_EQUAL(scribe.server.stats(0).disk_reads, 10u);
}

TEST("a damaged block is never sent, and is sent again once its file has been replaced") {
  Scribe scribe;
  Frame damaged = StoredBlocks(kOwn, false);
  damaged[7 * kBlobBlockBytes + 100] ^= 1;
  scribe.Write(Scribe::kOwnName, damaged);
  Reader reader(scribe);
  CHECK(reader.Reads({{1, 0, 7}}));
  CHECK(reader.IsPassedOn(MakeReadRanges(1, {{1, 5, 5}}, kKey)));
  scribe.Write(Scribe::kOwnName, StoredBlocks(kOwn, false));
  CHECK(reader.Reads({{1, 5, 5}}));
}

TEST("while a blob is dropped and replaced, each request gets the right blocks or is passed on") {
  Scribe scribe;
  Reader reader(scribe);
  const std::vector<BlockRange> ranges{{1, 2, 30}, {1, 40, 1}};
  for (uint32_t round = 0; round < 40; ++round) {
    reader.Send(std::vector<Frame>(4, MakeReadRanges(round, ranges, kKey)));
    // The file is in turn another blob's, gone, and this blob's in two lengths.
    const uint32_t blocks = round % 4 == 3 ? 50 : 60;
    scribe.Write(Scribe::kOwnName, StoredBlocks({round % 4 == 0 ? 3u : 1u, 0, blocks}, false));
    if (round % 4 == 1) std::filesystem::remove(scribe.PathOf(Scribe::kOwnName));
    scribe.server.ResetBlob(0, 1, round % 4 == 1 ? 0 : blocks * kBlobBlockBytes);
    for (int left = 4; left > 0; --left) {
      const std::optional<Frame> reply = reader.Next();
      CHECK(!reply || IsReplyWith(*reply, round, ranges));
    }
  }
}

TEST("a frame from the event loop waits behind a reply that is partly sent") {
  Scribe scribe;
  Reader reader(scribe);
  reader.Send({MakeReadRanges(1, {kLargest}, kKey), MakeReadRanges(2, {kLargest}, kKey)});
  WaitUntil([&] { return reader.accepted->outbox_bytes() > 0; });
  CHECK(reader.accepted->Send(Opcode::kBinary, Frame{1, 2, 3}));
  reader.link->WakeServer();
  CHECK(reader.Gets(1, {kLargest}));
  CHECK(reader.Next() == (Frame{1, 2, 3}));
  CHECK(reader.Gets(2, {kLargest}));
}

TEST("a reader that sends many requests and reads no reply ties up only two replies") {
  Scribe scribe;
  Reader greedy(scribe);
  greedy.Send(std::vector<Frame>(500, MakeReadRanges(1, {kLargest}, kKey)));
  WaitUntil([&] { return greedy.accepted->outbox_bytes() > 0; });
  Reader other(scribe);
  for (int left = 20; left > 0; --left) CHECK(other.Reads({{2, 0, 1}}));
  CHECK(scribe.server.stats(0).memory_bytes <= 12 << 20);
}

TEST("nothing more is received from a link while the event loop has not taken its frames") {
  Scribe scribe;
  Reader flood(scribe);
  flood.Send(std::vector<Frame>(1000, Frame(1000)));
  Reader other(scribe);
  for (int left = 20; left > 0; --left) {
    flood.own->Flush();
    CHECK(other.Reads({{2, 0, 1}}));
  }
  size_t count = flood.link->TakePassed().size();
  CHECK(count <= 66);
  for (; count < 1000; ++count) CHECK(!flood.Next());
}

TEST("at the limit on memory, readers that do not read are aborted, so that others are served") {
  constexpr size_t kLimit = 16 << 20;
  Scribe scribe(kLimit, 0);
  std::list<Reader> stalled;
  for (int left = 8; left > 0; --left) {
    stalled.emplace_back(scribe).Send({MakeReadRanges(1, {kLargest}, kKey)});
    WaitUntil([&] { return stalled.back().accepted->outbox_bytes() > 0; });
  }
  CHECK(Reader(scribe).Reads({{2, 0, 1}}));
  WaitUntil([&] { return stalled.front().link->has_input_ended(); });
  CHECK(stalled.front().accepted->is_closed());
  CHECK(scribe.server.stats(0).aborted_links >= 3 && scribe.server.stats(0).memory_bytes <= kLimit);
}

TEST("links may end, and the server may stop, while reads are in flight") {
  Scribe scribe;
  for (int round = 0; round < 12; ++round) {
    Reader reader(scribe);
    reader.Send(std::vector<Frame>(3, MakeReadRanges(1, {{1, 0, 200}}, kKey)));
    if (round % 2 == 0) CHECK(reader.Gets(1, {{1, 0, 200}}));
    if (round % 3 == 0) reader.own->Abort();
    if (round % 3 == 1) reader.accepted->Abort();
    if (round == 11) scribe.server.Stop();
    if (round % 3 != 2 || round == 11) WaitUntil([&] { return reader.link->has_input_ended(); });
  }
  CHECK(!scribe.server.Start());
}

TEST("an idle read server gives its memory back") {
  Scribe scribe;
  CHECK(Reader(scribe).Reads({{2, 0, 1}}));
  WaitUntil([&] { return scribe.server.stats(0).replies == 1; });
  WaitUntil([&] { return scribe.server.stats(0).memory_bytes == 0; });
}
