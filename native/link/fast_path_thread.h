// Runs a scribe's fast path (fast_path.h) on its own thread. The thread reads appends from the leader's connection,
// called the link, writes them to the journal and replies, all without Node's event loop. The event loop owns the link,
// and lends it to this thread from Grant() to Revoke(). That period is called a grant. At the first frame that FastPath
// refuses, the thread stops reading and hands the link back. The refused frame stays in the link's input buffer for the
// event loop to read, so no frame is lost or reordered.
//
// `mutex_` guards the state of the grant. It is never held while a block write is submitted or awaited. So a stalled
// write does not delay Revoke(), which the scribe must call before it can vote. Locks are taken in this order:
//   1. GroupCommit's disk mutex
//   2. `mutex_`
//   3. either the journal's mutexes for appending, or the connection's mutex
#ifndef SCRIPTORIUM_FAST_PATH_THREAD_H_
#define SCRIPTORIUM_FAST_PATH_THREAD_H_

#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "base/thread.h"
#include "journal/journal.h"
#include "link/connection.h"
#include "link/fast_path.h"

namespace scriptorium {

class FastPathThread final : private FastPath::Effects {
 public:
  struct Revoked {
    FastPath::Progress progress;
    bool was_handed_back;  // True if the thread had stopped reading and asked for the revocation.
  };

  // `handed_back` is called, on any thread, when the link's owner should call Revoke(). It must not block or call a
  // method of this object.
  explicit FastPathThread(std::function<void()> handed_back) : handed_back_(std::move(handed_back)) {}
  ~FastPathThread() override { Stop(); }

  // Only the owner of the link may call the next four methods.

  // Starts a grant that expires after `valid_millis`. Until Revoke(), the caller must not receive from the link or
  // change the log in `journal`. The thread refuses an append that would leave less than `headroom_bytes` of room in
  // the journal. The first call starts the thread. Returns RESOURCE_EXHAUSTED if the thread cannot be started, and
  // CLOSED if the journal has failed.
  Status Grant(Journal& journal, std::shared_ptr<Connection> link, const FastPath::Grant& grant, double valid_millis,
               uint64_t headroom_bytes);
  // Extends the grant to `valid_millis` from now. Returns the progress since the last call of Grant() or Renew().
  FastPath::Progress Renew(double valid_millis, uint64_t headroom_bytes);
  // Ends the grant. After this returns, the thread neither appends nor replies.
  Revoked Revoke();
  // Ends the thread. Close the journal first: this thread submits some of the journal's disk writes, and the kernel may
  // cancel a write when the thread that submitted it ends.
  void Stop();

  // The journal's listener calls OnDurable() when records have become durable, and OnFailure() when the journal has
  // failed. OnDurable() returns false if there is no grant.
  bool OnDurable(uint64_t write_sequence);
  void OnFailure();

 private:
  uint64_t Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) override;
  uint64_t SaveCommitHint(uint64_t index, uint64_t term) override;
  void Reply(std::span<const uint8_t> frame) override;
  void Run();
  bool TakeFrames(bool is_readable);
  void HandBack();
  void Wake() const;

  const std::function<void()> handed_back_;
  Thread thread_;
  int wake_descriptor_ = -1;  // An eventfd that interrupts the thread's poll().

  std::mutex mutex_;  // Guards the fields below.
  Journal* journal_ = nullptr;
  std::optional<FastPath> rule_;  // Empty while there is no grant.
  std::shared_ptr<Connection> link_;
  std::optional<double> partial_since_millis_;  // When an incomplete message began to arrive; empty if there is none.
  uint64_t durable_write_sequence_ = 0;
  bool is_handed_back_ = false;
  bool has_failed_ = false;  // True once the journal has failed.
  bool is_stopping_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FAST_PATH_THREAD_H_
