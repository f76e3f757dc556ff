// Tests the fast path's thread with a real journal and socket, while the owning thread grants, renews and revokes the
// fast path, votes, and closes. These tests also run under ThreadSanitizer.
#include "link/fast_path_thread.h"

#include <sys/resource.h>
#include <sys/socket.h>

#include "test/support/appends.h"
#include "test/support/scratch.h"

using namespace scriptorium;
using namespace scriptorium::test;

namespace {

constexpr double kForEver = 1e9;
constexpr size_t kMaxBytes = 1 << 20;

class Scribe final : private JournalListener {
 public:
  explicit Scribe(WriteMode mode) {
    FormatScratch(scratch_);
    auto opened = Journal::Open(PosixFileSystem(), Options(scratch_, mode, DrivenBy::kCaller), *this);
    CHECK_OK(opened.status());
    journal = std::move(opened.value());
  }
  ~Scribe() override {
    CHECK_OK(journal->Close());
    fast_path.Stop();
  }

  uint64_t Tail(uint64_t sublog = 0) const {
    uint64_t tail = 0;
    journal->VisitSublog(sublog, [&](const Sublog& log) { tail = log.tail().index; });
    return tail;
  }
  void Await(const Result<uint64_t>& write_sequence) {
    CHECK_OK(write_sequence.status());
    DriveUntil(*journal, [&] { return durable_ >= write_sequence.value(); });
  }

  std::atomic<bool> is_handed_back{false};
  std::atomic<uint64_t> events{0};  // How often the journal has reported durable records.
  FastPathThread fast_path{[this] { is_handed_back = true; }};
  std::unique_ptr<Journal> journal;

 private:
  void OnDurable(uint64_t write_sequence) override {
    ++events;
    fast_path.OnDurable(write_sequence);
    durable_ = write_sequence;
  }
  void OnFailure(const Status& status) override { Fail(__FILE__, __LINE__, status.message()); }

  const Scratch scratch_;
  std::atomic<uint64_t> durable_{0};
};

// Acts as the leader: keeps a few appends in flight until the link ends. Only durable entries can be read, so a read
// verifies each acknowledgement.
void Lead(int descriptor, const Journal& journal, uint64_t term, uint64_t tail, std::atomic<uint64_t>& acknowledged,
          uint64_t sublog) {
  Connection link(descriptor, {true, kMaxBytes, kMaxBytes}, nullptr);
  while (link.input() == Connection::State::kOpen) {
    for (; tail < acknowledged + 8; ++tail) {
      link.Send(Opcode::kBinary, MakeAppend(term, tail, acknowledged, MakeBatch(0, term, tail + 1, 1, 100)));
    }
    pollfd ready{descriptor, POLLIN, 0};
    poll(&ready, 1, -1);
    link.Receive();
    for (; link.reader().Peek().kind == FrameReader::Kind::kMessage; link.reader().Pop()) {
      const uint64_t durable = DurableIn(link.reader().Peek().bytes);
      CHECK(durable > acknowledged);
      CHECK_OK(journal.PlanRead(sublog, durable, 1).status());
      acknowledged = durable;
    }
  }
}

// Applies the fast path's progress report to the next grant, as the core does.
void Absorb(const FastPath::Progress& progress, FastPath::Grant* grant) {
  grant->unfinished.insert(grant->unfinished.end(), progress.writes.begin(), progress.writes.end());
  for (const FastPath::Write& write : grant->unfinished) {
    grant->tail = write.tail;
    if (write.write_sequence <= progress.durable_write_sequence) grant->durable = write.tail;
  }
  std::erase_if(grant->unfinished,
                [&](const auto& write) { return write.write_sequence <= progress.durable_write_sequence; });
  grant->acknowledged = progress.acknowledged;
  grant->commit = progress.commit;
  grant->saved_commit = progress.saved_commit;
}

// A sublog with one entry, whose grant has begun. The test writes to `leader_descriptor`, and must close it.
struct Shard {
  Shard(Scribe& scribe, uint64_t sublog) {
    scribe.Await(scribe.journal->Append(MakeBatch(0, 1, 1, 1, 0), sublog));
    int ends[2];
    CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
    link = std::make_shared<Connection>(ends[0], Connection::Options{false, kMaxBytes, kMaxBytes}, nullptr);
    leader_descriptor = ends[1];
    CHECK_OK(scribe.fast_path.Grant(*scribe.journal, sublog, link, QuietGrant(1, 1), kForEver, 0));
  }
  std::shared_ptr<Connection> link;
  int leader_descriptor;
  std::atomic<uint64_t> acknowledged{1};
  std::thread leader;
};

// The leader's end of a link, for a test that sends each append itself.
struct Leader {
  explicit Leader(const Shard& shard) : link(shard.leader_descriptor, {true, kMaxBytes, kMaxBytes}, nullptr) {}
  void Send(uint64_t index, uint64_t sublog_in_batch = 0) {
    link.Send(Opcode::kBinary, MakeAppend(1, index - 1, 1, MakeBatch(sublog_in_batch, 1, index, 1, 100)));
  }
  uint64_t NextDurable() {
    while (link.reader().Peek().kind != FrameReader::Kind::kMessage) {
      pollfd ready{link.descriptor(), POLLIN, 0};
      poll(&ready, 1, -1);
      link.Receive();
    }
    const uint64_t durable = DurableIn(link.reader().Peek().bytes);
    link.reader().Pop();
    return durable;
  }
  Connection link;
};

}  // namespace

TEST("R4 R14: the fast path stores and acknowledges exactly what it reported when its grant was revoked") {
  for (const WriteMode mode : {WriteMode::kRing, WriteMode::kDataSync}) {
    if (mode == WriteMode::kRing && !RingIsHere()) continue;
    Scribe scribe(mode);
    uint64_t objects = 0;
    for (uint64_t term = 1; term <= 6; ++term) {
      scribe.Await(scribe.journal->Append(MakeBatch(0, term, scribe.Tail() + 1, 1, 0)));
      FastPath::Grant grant = QuietGrant(term, scribe.Tail());
      int ends[2];
      CHECK(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends) == 0);
      const auto link =
          std::make_shared<Connection>(ends[0], Connection::Options{false, kMaxBytes, kMaxBytes}, nullptr);
      std::atomic<uint64_t> acknowledged{grant.tail};
      std::thread leader(Lead, ends[1], std::cref(*scribe.journal), term, grant.tail, std::ref(acknowledged), 0);
      for (int round = 0; round < 20; ++round) {
        const uint64_t before = acknowledged;
        scribe.is_handed_back = false;
        CHECK_OK(scribe.fast_path.Grant(*scribe.journal, 0, link, grant, kForEver, 0));
        CHECK_OK(scribe.journal->Append(MakeBatch(1, 1, ++objects, 1, 500)).status());
        Absorb(scribe.fast_path.Renew(0, kForEver, 0), &grant);
        if (round % 2 == 0) DriveUntil(*scribe.journal, [&] { return acknowledged > before; });
        if (round == 19 && term % 2 == 0) {
          link->Abort();
          DriveUntil(*scribe.journal, [&] { return scribe.is_handed_back.load(); });
        }
        Absorb(scribe.fast_path.Revoke(0).progress, &grant);
        CHECK_EQUAL(scribe.Tail(), grant.tail);
      }
      scribe.Await(scribe.journal->SaveHardState(0, {term + 1, Incarnation(1)}));
      link->Abort();
      leader.join();
      CHECK_EQUAL(scribe.Tail(), grant.tail);
      CHECK(acknowledged <= grant.acknowledged);
    }
  }
}

TEST("a grant fails while the fast path's thread cannot start, and a later grant succeeds") {
  Scribe scribe(WriteMode::kDataSync);
  scribe.Await(scribe.journal->Append(MakeBatch(0, 1, scribe.Tail() + 1, 1, 0)));
  const auto link = std::make_shared<Connection>(socket(AF_UNIX, SOCK_STREAM, 0),
                                                 Connection::Options{false, kMaxBytes, kMaxBytes}, nullptr);
  const auto grant = [&] {
    return scribe.fast_path.Grant(*scribe.journal, 0, link, QuietGrant(1, scribe.Tail()), kForEver, 0);
  };
  rlimit before;
  CHECK(getrlimit(RLIMIT_NOFILE, &before) == 0);
  const rlimit none{0, before.rlim_max};
  CHECK(setrlimit(RLIMIT_NOFILE, &none) == 0);
  const Status refused = grant();
  CHECK(setrlimit(RLIMIT_NOFILE, &before) == 0);
  CHECK(refused.is_short());
  CHECK_OK(grant());
  scribe.fast_path.Revoke(0);
}

TEST("the appends of several sublogs that arrive together share their syncs, and each sync is reported once") {
  if (!RingIsHere()) return;
  constexpr uint64_t kShards = 8;
  Scribe scribe(WriteMode::kRing);
  std::deque<Shard> shards;
  std::deque<Leader> leaders;
  for (uint64_t sublog = 0; sublog < kShards; ++sublog) leaders.emplace_back(shards.emplace_back(scribe, sublog));
  // While this thread holds the journal's index, the fast path cannot get past its first append. So the other appends
  // are all waiting when the next round begins.
  (void)scribe.fast_path.Renew(0, kForEver, 0);
  const uint64_t events = scribe.events;
  scribe.journal->VisitSublog(0, [&](const Sublog&) {
    for (Leader& leader : leaders) leader.Send(2);
  });
  for (Leader& leader : leaders) CHECK_EQUAL(leader.NextDurable(), 2u);
  size_t reported = 0;
  for (uint64_t sublog = 0; sublog < kShards; ++sublog) {
    CHECK_EQUAL(scribe.Tail(sublog), 2u);
    reported += scribe.fast_path.Revoke(sublog).progress.syncs_micros.size();
  }
  // That makes two syncs. The journal's timer can add one, if it writes a seal in the middle of a round.
  CHECK(reported >= 1 && reported <= kShards / 2);
  CHECK_EQUAL(reported, scribe.events - events);
}

TEST("a batch that names a sublog is refused, and only its own link is handed back") {
  Scribe scribe(RingIsHere() ? WriteMode::kRing : WriteMode::kDataSync);
  const Shard first(scribe, 3);
  const Shard second(scribe, 4);
  Leader wrong(first);
  Leader right(second);
  wrong.Send(2, 3);
  DriveUntil(*scribe.journal, [&] { return scribe.is_handed_back.load(); });
  CHECK(scribe.fast_path.HandedBack() == std::vector<uint64_t>{3});
  right.Send(2);
  CHECK_EQUAL(right.NextDurable(), 2u);
  CHECK(scribe.fast_path.Revoke(3).was_handed_back);
  right.Send(3);
  CHECK_EQUAL(right.NextDurable(), 3u);
  CHECK(!scribe.fast_path.Revoke(4).was_handed_back);
  CHECK_EQUAL(scribe.Tail(3), 1u);
}

TEST("an append that is offered from memory passes the same checks, and is acknowledged on the link") {
  Scribe scribe(RingIsHere() ? WriteMode::kRing : WriteMode::kDataSync);
  const Shard shard(scribe, 0);
  Leader leader(shard);
  const Bytes batch = MakeBatchWithBody(1, 2, 1, 0, 300);
  Bytes head(batch.begin(), batch.begin() + ParseBatch(batch).value().body.head_bytes);
  CHECK(MakeStub(head));
  CHECK(!scribe.fast_path.Offer(0, MakeAppend(1, 1, 1, head)));
  CHECK(!scribe.fast_path.Offer(0, MakeAppend(2, 1, 1, batch)));
  CHECK(!scribe.fast_path.Offer(5, MakeAppend(1, 1, 1, batch)));
  CHECK(scribe.fast_path.Offer(0, MakeAppend(1, 1, 1, batch)));
  CHECK_EQUAL(leader.NextDurable(), 2u);
  CHECK(!scribe.fast_path.Offer(0, MakeAppend(1, 1, 1, batch)));
  leader.Send(3);
  CHECK_EQUAL(leader.NextDurable(), 3u);
  CHECK(!scribe.fast_path.Revoke(0).was_handed_back);
  CHECK(!scribe.fast_path.Offer(0, MakeAppend(1, 3, 1, MakeBatchWithBody(1, 4, 1, 300, 300))));
  CHECK_EQUAL(scribe.Tail(), 3u);
}

TEST("R4 R14: busy sublogs all advance, while the grant of another sublog ends and begins again and again") {
  for (const WriteMode mode : {WriteMode::kRing, WriteMode::kDataSync}) {
    if (mode == WriteMode::kRing && !RingIsHere()) continue;
    Scribe scribe(mode);
    std::deque<Shard> shards;
    for (uint64_t sublog = 0; sublog < 4; ++sublog) {
      Shard& shard = shards.emplace_back(scribe, sublog);
      shard.leader = std::thread(Lead, shard.leader_descriptor, std::cref(*scribe.journal), 1, 1,
                                 std::ref(shard.acknowledged), sublog);
    }
    FastPath::Grant grant = QuietGrant(1, 1);
    for (int round = 0; round < 10; ++round) {
      Absorb(scribe.fast_path.Revoke(2).progress, &grant);
      for (const uint64_t sublog : {0, 1, 3}) {
        const uint64_t before = shards[sublog].acknowledged;
        DriveUntil(*scribe.journal, [&] { return shards[sublog].acknowledged > before; });
      }
      CHECK_EQUAL(scribe.Tail(2), grant.tail);
      CHECK(shards[2].acknowledged <= grant.acknowledged);
      CHECK_OK(scribe.fast_path.Grant(*scribe.journal, 2, shards[2].link, grant, kForEver, 0));
      DriveUntil(*scribe.journal, [&] { return shards[2].acknowledged > grant.tail; });
    }
    for (uint64_t sublog = 0; sublog < shards.size(); ++sublog) {
      CHECK(!scribe.fast_path.Revoke(sublog).was_handed_back);
      shards[sublog].link->Abort();
      shards[sublog].leader.join();
    }
  }
}
