#include "link/fast_path_thread.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/boot_clock.h"

namespace scriptorium {
namespace {

// A message that takes longer to arrive is left to the event loop, which counts its parts as heartbeats.
constexpr int kMaxPartialMillis = 30;

uint64_t WriteSequenceOrZero(const Result<uint64_t>& write_sequence) { return write_sequence.ok() ? write_sequence.value() : 0; }

}  // namespace

Status FastPathThread::Grant(Journal& journal, std::shared_ptr<Connection> link, const FastPath::Grant& grant,
                             double valid_millis, uint64_t headroom_bytes) {
  {
    const std::lock_guard lock(mutex_);
    if (is_over_ || is_stopping_) return Status(Code::kClosed, "the journal has failed, or was closed");
    if (wake_descriptor_ < 0) wake_descriptor_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (journal_ == nullptr) {
      if (wake_descriptor_ < 0) return Status(Code::kExhausted, "this process can open no further file");
      if (Status status = thread_.Start("fast path", [this] { Run(); }); !status.ok()) return status;
      journal_ = &journal;
    }
    link_ = std::move(link);
    is_handed_back_ = false;
    partial_since_millis_.reset();
    rule_.emplace(grant, static_cast<FastPath::Effects&>(*this));
    rule_->Renew(BootMillis() + valid_millis, headroom_bytes);
    // A write may have completed of which the owner has not heard yet.
    rule_->Durable(durable_write_sequence_, journal.last_durable_micros());
  }
  Wake();
  return Status();
}

FastPath::Progress FastPathThread::Renew(double valid_millis, uint64_t headroom_bytes) {
  const std::lock_guard lock(mutex_);
  const double now = BootMillis();
  rule_->Renew(now + valid_millis, headroom_bytes);
  return rule_->Report(now);
}

// The thread is not woken. It finds out with the next event that it waits for.
FastPathThread::Revoked FastPathThread::Revoke() {
  const std::lock_guard lock(mutex_);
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
  durable_write_sequence_ = write_sequence;
  if (!rule_) return false;
  rule_->Durable(write_sequence, journal_->last_durable_micros());
  return true;
}

// A scribe whose journal has failed falls silent (R30), so not even a heartbeat is answered.
void FastPathThread::OnFailure() {
  const std::lock_guard lock(mutex_);
  is_over_ = true;
  if (rule_) HandBack();
}

uint64_t FastPathThread::Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) {
  return WriteSequenceOrZero(journal_->AppendAll(batches, headroom_bytes));
}

uint64_t FastPathThread::SaveCommitHint(uint64_t index, uint64_t term) {
  return WriteSequenceOrZero(journal_->SaveCommitHint(0, {index, term}));
}

// Only the event loop waits for a socket to take more.
void FastPathThread::Reply(std::span<const uint8_t> frame) {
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
    // Without an event descriptor, the journal has a thread of its own to write.
    if (watched[2].revents != 0 || (has_taken && journal_->event_descriptor() >= 0)) journal_->Drive(false, has_taken);
  }
}

// Returns true if the rule has taken a frame.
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
