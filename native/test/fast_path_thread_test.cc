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

  uint64_t Tail() const {
    uint64_t tail = 0;
    journal->VisitSublog(0, [&](const Sublog& log) { tail = log.tail().index; });
    return tail;
  }
  void Await(const Result<uint64_t>& write_sequence) {
    CHECK_OK(write_sequence.status());
    DriveUntil(*journal, [&] { return durable_ >= write_sequence.value(); });
  }

  std::atomic<bool> is_handed_back{false};
  FastPathThread fast_path{[this] { is_handed_back = true; }};
  std::unique_ptr<Journal> journal;

 private:
  void OnDurable(uint64_t write_sequence) override {
    fast_path.OnDurable(write_sequence);
    durable_ = write_sequence;
  }
  void OnFailure(const Status& status) override { Fail(__FILE__, __LINE__, status.message()); }

  const Scratch scratch_;
  std::atomic<uint64_t> durable_{0};
};

// Acts as the leader: keeps a few appends in flight until the link ends. Only durable entries can be read, so a read
// verifies each acknowledgement.
void Lead(int descriptor, const Journal& journal, uint64_t term, uint64_t tail, std::atomic<uint64_t>& acknowledged) {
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
      CHECK_OK(journal.PlanRead(0, durable, 1).status());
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
}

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
      std::thread leader(Lead, ends[1], std::cref(*scribe.journal), term, grant.tail, std::ref(acknowledged));
      for (int round = 0; round < 20; ++round) {
        const uint64_t before = acknowledged;
        scribe.is_handed_back = false;
        CHECK_OK(scribe.fast_path.Grant(*scribe.journal, link, grant, kForEver, 0));
        CHECK_OK(scribe.journal->Append(MakeBatch(1, 1, ++objects, 1, 500)).status());
        Absorb(scribe.fast_path.Renew(kForEver, 0), &grant);
        if (round % 2 == 0) DriveUntil(*scribe.journal, [&] { return acknowledged > before; });
        if (round == 19 && term % 2 == 0) {
          link->Abort();
          DriveUntil(*scribe.journal, [&] { return scribe.is_handed_back.load(); });
        }
        Absorb(scribe.fast_path.Revoke().progress, &grant);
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
    return scribe.fast_path.Grant(*scribe.journal, link, QuietGrant(1, scribe.Tail()), kForEver, 0);
  };
  rlimit before;
  CHECK(getrlimit(RLIMIT_NOFILE, &before) == 0);
  const rlimit none{0, before.rlim_max};
  CHECK(setrlimit(RLIMIT_NOFILE, &none) == 0);
  const Status refused = grant();
  CHECK(setrlimit(RLIMIT_NOFILE, &before) == 0);
  CHECK(refused.is_short());
  CHECK_OK(grant());
  scribe.fast_path.Revoke();
}
