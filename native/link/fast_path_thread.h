// Runs a scribe's fast paths (fast_path.h) on one thread. The thread reads appends from a leader's connection, called a
// link, writes them to the journal and replies, all without Node's event loop. The event loop owns the link, and lends
// it to this thread from Grant() to Revoke(). That period is called a grant. At the first frame that FastPath refuses,
// the thread stops reading that link and hands it back. The refused frame stays in the link's input buffer for the
// event loop to read, so no frame is lost or reordered.
//
// Each sublog of the journal can have a grant, with its own link. Grants begin and end independently. The thread works
// in rounds: it reads once from every link that is ready, and then submits all new records together. So the sublogs
// share one sync, and a busy link delays the others by at most one read.
//
// `mutex_` guards the state of the grants. It is never held while a block write is submitted or awaited. So a stalled
// write does not delay Revoke(), which the scribe must call before it can vote. Locks are taken in this order:
//   1. GroupCommit's disk mutex
//   2. `mutex_`
//   3. either the journal's mutexes for appending, or a connection's mutex
#ifndef SCRIPTORIUM_FAST_PATH_THREAD_H_
#define SCRIPTORIUM_FAST_PATH_THREAD_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

#include "base/thread.h"
#include "journal/journal.h"
#include "link/connection.h"
#include "link/fast_path.h"

namespace scriptorium {

class FastPathThread final {
 public:
  struct Revoked {
    FastPath::Progress progress;
    bool was_handed_back;      // True if the thread had stopped reading and asked for the revocation.
    uint64_t last_unfinished;  // See FastPath::last_unfinished().
  };

  // `handed_back` is called, on any thread, when the owner of the links should revoke the grants that HandedBack()
  // lists. It must not block or call a method of this object.
  explicit FastPathThread(std::function<void()> handed_back) : handed_back_(std::move(handed_back)) {}
  ~FastPathThread() { Stop(); }

  // Only the owner of the links may call the next six methods.

  // Starts a grant for `sublog` that expires after `valid_millis`. Until Revoke(), the caller must not receive from the
  // link or change that sublog. The thread stamps the leader's batches with `sublog` (see Journal::Append()). It
  // refuses an append that would leave less than `headroom_bytes` of room in the journal. The first call starts the
  // thread. Returns RESOURCE_EXHAUSTED if the thread cannot be started, and CLOSED if the journal has failed.
  Status Grant(Journal& journal, uint64_t sublog, std::shared_ptr<Connection> link, const FastPath::Grant& grant,
               double valid_millis, uint64_t headroom_bytes);
  // Extends a grant to `valid_millis` from now. Returns its progress since the last call of Grant() or Renew(). Each
  // sync is listed in only one result of Renew() or Revoke(): the next one, whichever sublog it is for.
  FastPath::Progress Renew(uint64_t sublog, double valid_millis, uint64_t headroom_bytes);
  // Ends a grant. After this returns, the thread neither appends to the sublog nor replies on its link.
  Revoked Revoke(uint64_t sublog);
  // Passes a frame to the sublog's FastPath as if it had arrived on the link. A leader in this process thereby spares
  // its own scribe the socket. Returns false if there is no grant, or FastPath refuses the frame. Nothing has changed
  // then, and the leader must send the frame on the link.
  bool Offer(uint64_t sublog, std::span<const uint8_t> frame);
  // Returns the sublogs whose links the thread has handed back, and whose grants have not been revoked yet.
  std::vector<uint64_t> HandedBack();
  // Ends the thread. Close the journal first: this thread submits some of the journal's disk writes, and the kernel may
  // cancel a write when the thread that submitted it ends.
  void Stop();

  // The journal's listener calls OnDurable() when records have become durable, and OnFailure() when the journal has
  // failed. OnDurable() returns false if there is no grant at all.
  bool OnDurable(uint64_t write_sequence);
  void OnFailure();

 private:
  // One grant. It is guarded by the mutex, except for `was_polled` and is_in_message(), which only the thread uses.
  class Granted final : private FastPath::Effects {
   public:
    Granted(FastPathThread& thread, uint64_t sublog, std::shared_ptr<Connection> link, const FastPath::Grant& grant)
        : rule(grant, *this), thread_(thread), sublog_(sublog), link_(std::move(link)) {}

    bool TakeFrames(bool is_readable);
    bool TakeOffered(std::span<const uint8_t> frame);
    void HandBack();
    int descriptor() const { return link_->descriptor(); }
    bool is_in_message() const { return partial_since_millis_.has_value(); }

    FastPath rule;
    bool is_handed_back = false;
    bool is_revoked = false;
    bool was_polled = false;  // False until the end of the first round with this grant.

   private:
    uint64_t Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) override;
    uint64_t SaveCommitHint(uint64_t index, uint64_t term) override;
    void Reply(std::span<const uint8_t> frame) override;

    FastPathThread& thread_;
    const uint64_t sublog_;
    const std::shared_ptr<Connection> link_;
    std::optional<double> partial_since_millis_;  // When an incomplete message began to arrive; empty if there is none.
  };

  Granted& GrantOf(uint64_t sublog);
  FastPath::Progress Report(Granted& granted, double now_millis);
  void Run();
  void Wake() const;

  const std::function<void()> handed_back_;
  Thread thread_;
  int wake_descriptor_ = -1;  // An eventfd that interrupts the thread's poll().

  std::mutex mutex_;  // Guards the fields below.
  Journal* journal_ = nullptr;
  std::map<uint64_t, std::shared_ptr<Granted>> grants_;  // By sublog.
  std::vector<uint32_t> syncs_micros_;                   // How long each sync since the last report took.
  uint64_t durable_write_sequence_ = 0;
  bool has_failed_ = false;  // True once the journal has failed.
  bool is_stopping_ = false;
  std::atomic<bool> has_offered_{false};  // True if Offer() has appended records that the thread must submit.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FAST_PATH_THREAD_H_
