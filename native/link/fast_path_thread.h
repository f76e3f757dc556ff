// Runs a scribe's fast path (fast_path.h): reads the leader's link, drives the journal and answers, without the event
// loop. That loop owns the link, and lends it for the time of a grant. At the first frame that the rule refuses, the
// thread stops reading and asks to be relieved; the frame stays in the reader, so none is lost or overtaken.
//
// One mutex guards the grant. It is never held while a write is submitted or awaited, so a stalled disk does not hold
// up Revoke(), and with it a vote. Locks are taken in this order: the journal's for the disk, this one, then the
// journal's for appending, or the connection's.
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
    bool was_handed_back;
  };

  // `handed_back` is called on any thread when the grant should be revoked. It must not block, nor call this object.
  explicit FastPathThread(std::function<void()> handed_back) : handed_back_(std::move(handed_back)) {}
  ~FastPathThread() override { Stop(); }

  // Only the owner of the link calls these. From Grant() to Revoke(), it must not receive from the link, nor change the
  // cluster's log. Grant() starts the thread the first time. Returns RESOURCE_EXHAUSTED if it cannot, and CLOSED if
  // the journal has failed.
  Status Grant(Journal& journal, std::shared_ptr<Connection> link, const FastPath::Grant& grant, double valid_millis,
               uint64_t headroom_bytes);
  FastPath::Progress Renew(double valid_millis, uint64_t headroom_bytes);
  // Once this returns, nothing more is appended or answered.
  Revoked Revoke();
  // Close the journal first: the kernel may cancel the writes of a thread that ends.
  void Stop();

  // The journal's listener calls these. OnDurable() returns false if there is no grant.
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
  int wake_descriptor_ = -1;

  std::mutex mutex_;
  Journal* journal_ = nullptr;
  std::optional<FastPath> rule_;
  std::shared_ptr<Connection> link_;
  std::optional<double> partial_since_millis_;
  uint64_t durable_write_sequence_ = 0;
  bool is_handed_back_ = false;
  bool is_over_ = false;  // True once the journal has failed.
  bool is_stopping_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FAST_PATH_THREAD_H_
