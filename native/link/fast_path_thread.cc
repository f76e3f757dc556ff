// Implements FastPathThread (fast_path_thread.h). Run() is the thread's loop. `rule_` is the FastPath of the current
// grant, and is empty while there is no grant.
#include "link/fast_path_thread.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/boot_clock.h"

namespace scriptorium {
namespace {

// If a message is still incomplete this long after it began to arrive, the link is handed back to the event loop.
// Unlike this thread, the event loop counts each part of a message as a heartbeat, so that a slow transfer does not
// look like a dead leader.
constexpr int kMaxPartialMillis = 30;

uint64_t WriteSequenceOrZero(const Result<uint64_t>& write_sequence) {
  return write_sequence.ok() ? write_sequence.value() : 0;
}

}  // namespace

Status FastPathThread::Grant(Journal& journal, std::shared_ptr<Connection> link, const FastPath::Grant& grant,
                             double valid_millis, uint64_t headroom_bytes) {
  {
    const std::lock_guard lock(mutex_);
    SCRIPTORIUM_ASSERT(!rule_, "a grant is revoked before the next grant");
    SCRIPTORIUM_ASSERT(link != nullptr, "a grant has a connection");
    SCRIPTORIUM_ASSERT(journal_ == nullptr || journal_ == &journal, "a fast path thread serves one journal");
    if (has_failed_ || is_stopping_) return Status(Code::kClosed, "the journal has failed, or was closed");
    if (wake_descriptor_ < 0) wake_descriptor_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (journal_ == nullptr) {
      if (wake_descriptor_ < 0) return Status(Code::kExhausted, "this process cannot open any more files");
      if (Status status = thread_.Start("fast path", [this] { Run(); }); !status.ok()) return status;
      journal_ = &journal;
    }
    link_ = std::move(link);
    is_handed_back_ = false;
    partial_since_millis_.reset();
    rule_.emplace(grant, static_cast<FastPath::Effects&>(*this));
    rule_->Renew(BootMillis() + valid_millis, headroom_bytes);
    // The grant lists the records that the core believes are not yet durable. Some may have become durable since, and
    // the journal will not report them again. So tell the new FastPath about them here.
    rule_->Durable(durable_write_sequence_, journal.last_durable_micros());
  }
  Wake();
  return Status();
}

FastPath::Progress FastPathThread::Renew(double valid_millis, uint64_t headroom_bytes) {
  const std::lock_guard lock(mutex_);
  SCRIPTORIUM_ASSERT(rule_.has_value(), "only an existing grant is renewed");
  const double now = BootMillis();
  rule_->Renew(now + valid_millis, headroom_bytes);
  return rule_->Report(now);
}

// Revoke() need not wake the thread. The thread notices that the grant has ended when its poll() next returns.
FastPathThread::Revoked FastPathThread::Revoke() {
  const std::lock_guard lock(mutex_);
  SCRIPTORIUM_ASSERT(rule_.has_value(), "only an existing grant is revoked");
  Revoked revoked{rule_->Report(BootMillis()), is_handed_back_};
  rule_.reset();
  link_.reset();
  return revoked;
}

void FastPathThread::Stop() {
  {
    const std::lock_guard lock(mutex_);
    if (std::exchange(is_stopping_, true) || wake_descriptor_ < 0) return;
  }
  Wake();
  thread_.Join();
  close(wake_descriptor_);
}

bool FastPathThread::OnDurable(uint64_t write_sequence) {
  const std::lock_guard lock(mutex_);
  SCRIPTORIUM_ASSERT(write_sequence >= durable_write_sequence_, "the journal reports durable records in order");
  durable_write_sequence_ = write_sequence;
  if (!rule_) return false;
  rule_->Durable(write_sequence, journal_->last_durable_micros());
  return true;
}

// A scribe whose journal has failed must not send anything more, not even the reply to a heartbeat (R30).
void FastPathThread::OnFailure() {
  const std::lock_guard lock(mutex_);
  has_failed_ = true;
  if (rule_) HandBack();
}

uint64_t FastPathThread::Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) {
  SCRIPTORIUM_ASSERT(rule_ && !is_handed_back_, "the fast path appends only while it owns the leader's link");
  return WriteSequenceOrZero(journal_->AppendAll(batches, headroom_bytes));
}

uint64_t FastPathThread::SaveCommitHint(uint64_t index, uint64_t term) {
  SCRIPTORIUM_ASSERT(rule_ && !is_handed_back_, "the fast path saves a commit index only while it owns the link");
  return WriteSequenceOrZero(journal_->SaveCommitHint(0, {index, term}));
}

// Sends a reply to the leader. If the socket does not accept all of it, hands the link back to the event loop, because
// this thread cannot wait for the socket to become writable.
void FastPathThread::Reply(std::span<const uint8_t> frame) {
  SCRIPTORIUM_ASSERT(link_ != nullptr, "the fast path replies only during a grant");
  SCRIPTORIUM_ASSERT(!has_failed_, "a scribe sends nothing after its journal has failed");
  if (!link_->Send(Opcode::kBinary, frame) || link_->outbox_bytes() > 0) HandBack();
}

void FastPathThread::Run() {
  for (;;) {
    std::shared_ptr<Connection> link;  // Keeps the descriptor open while it is polled.
    int completions = -1;
    bool is_in_message = false;
    {
      const std::lock_guard lock(mutex_);
      if (is_stopping_) return;
      if (rule_) completions = journal_->event_descriptor();
      if (rule_ && !is_handed_back_) link = link_;
      is_in_message = link != nullptr && partial_since_millis_.has_value();
    }
    pollfd watched[] = {
        {wake_descriptor_, POLLIN, 0}, {link ? link->descriptor() : -1, POLLIN, 0}, {completions, POLLIN, 0}};
    if (poll(watched, std::size(watched), is_in_message ? kMaxPartialMillis : -1) < 0) continue;
    const bool is_woken = watched[0].revents != 0;
    const bool is_readable = watched[1].revents != 0;
    if (eventfd_t count; is_woken) eventfd_read(wake_descriptor_, &count);
    const bool has_taken = (is_woken || is_readable || is_in_message) && TakeFrames(is_readable);
    // Submit the new records and handle completed writes. A journal without an event descriptor does both on its own
    // thread.
    if (watched[2].revents != 0 || (has_taken && journal_->event_descriptor() >= 0)) journal_->Drive(false, has_taken);
  }
}

// Reads from the link and passes each frame to FastPath, until FastPath refuses one. Returns true if it accepted any.
bool FastPathThread::TakeFrames(bool is_readable) {
  using Kind = FrameReader::Kind;
  const std::lock_guard lock(mutex_);
  if (!rule_ || is_handed_back_) return false;
  FrameReader& reader = link_->reader();
  if (is_readable && reader.Peek().kind == Kind::kNone) link_->Receive();
  const double now = BootMillis();
  bool has_taken = false;
  while (!is_handed_back_ && link_->input() == Connection::State::kOpen && reader.Peek().kind == Kind::kMessage &&
         rule_->Take(reader.Peek().bytes, now)) {
    reader.Pop();
    has_taken = true;
  }
  const bool is_refused = reader.Peek().kind != Kind::kNone || link_->input() != Connection::State::kOpen;
  if (has_taken || !reader.in_message()) partial_since_millis_.reset();
  if (reader.in_message() && !partial_since_millis_) partial_since_millis_ = now;
  if (is_refused || now - partial_since_millis_.value_or(now) >= kMaxPartialMillis) HandBack();
  return has_taken;
}

void FastPathThread::HandBack() {
  if (!std::exchange(is_handed_back_, true)) handed_back_();
}

void FastPathThread::Wake() const { eventfd_write(wake_descriptor_, 1); }

}  // namespace scriptorium
