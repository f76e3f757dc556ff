// Implements FastPathThread (fast_path_thread.h). Run() is the thread's loop, and each pass through it is one round.
#include "link/fast_path_thread.h"

#include <poll.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/boot_clock.h"

namespace scriptorium {
namespace {

// If a message is still incomplete this long after it began to arrive, the link is handed back to the event loop.
// Unlike this thread, the event loop counts each part of a message as a heartbeat, so that a slow transfer does not
// look like a dead leader.
constexpr int kMaxPartialMillis = 30;
// Maximum number of sync durations that are collected for metrics. Each report takes the collected durations away, so
// the limit is reached only if no grant is renewed for a long time.
constexpr size_t kMaxSyncSamples = 1 << 14;

uint64_t WriteSequenceOrZero(const Result<uint64_t>& write_sequence) {
  return write_sequence.ok() ? write_sequence.value() : 0;
}

}  // namespace

Status FastPathThread::Grant(Journal& journal, uint64_t sublog, std::shared_ptr<Connection> link,
                             const FastPath::Grant& grant, double valid_millis, uint64_t headroom_bytes) {
  {
    const std::lock_guard lock(mutex_);
    SCRIPTORIUM_ASSERT(!grants_.contains(sublog), "a sublog's grant is revoked before its next grant");
    SCRIPTORIUM_ASSERT(link != nullptr, "a grant has a connection");
    SCRIPTORIUM_ASSERT(journal_ == nullptr || journal_ == &journal, "a fast path thread serves one journal");
    if (has_failed_ || is_stopping_) return Status(Code::kClosed, "the journal has failed, or was closed");
    if (wake_descriptor_ < 0) wake_descriptor_ = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (journal_ == nullptr) {
      if (wake_descriptor_ < 0) return Status(Code::kExhausted, "this process cannot open any more files");
      if (Status status = thread_.Start("fast path", [this] { Run(); }); !status.ok()) return status;
      journal_ = &journal;
    }
    grants_[sublog] = std::make_shared<Granted>(*this, sublog, std::move(link), grant);
    FastPath& rule = GrantOf(sublog).rule;
    rule.Renew(BootMillis() + valid_millis, headroom_bytes);
    // The grant lists the records that the core believes are not yet durable. Some may have become durable since, and
    // the journal will not report them again. So tell the new FastPath about them here.
    rule.Durable(durable_write_sequence_, journal.last_durable_micros());
  }
  Wake();
  return Status();
}

FastPath::Progress FastPathThread::Renew(uint64_t sublog, double valid_millis, uint64_t headroom_bytes) {
  const std::lock_guard lock(mutex_);
  Granted& granted = GrantOf(sublog);
  const double now = BootMillis();
  granted.rule.Renew(now + valid_millis, headroom_bytes);
  return Report(granted, now);
}

// Revoke() need not wake the thread. The thread notices that the grant has ended when its poll() next returns.
FastPathThread::Revoked FastPathThread::Revoke(uint64_t sublog) {
  const std::lock_guard lock(mutex_);
  Granted& granted = GrantOf(sublog);
  Revoked revoked{Report(granted, BootMillis()), granted.is_handed_back, granted.rule.last_unfinished()};
  granted.is_revoked = true;
  grants_.erase(sublog);
  return revoked;
}

bool FastPathThread::Offer(uint64_t sublog, std::span<const uint8_t> frame) {
  {
    const std::lock_guard lock(mutex_);
    const auto found = grants_.find(sublog);
    if (found == grants_.end()) return false;
    const uint64_t unfinished = found->second->rule.last_unfinished();
    if (!found->second->TakeOffered(frame)) return false;
    if (found->second->rule.last_unfinished() == unfinished) return true;
  }
  if (!has_offered_.exchange(true)) Wake();
  return true;
}

std::vector<uint64_t> FastPathThread::HandedBack() {
  const std::lock_guard lock(mutex_);
  std::vector<uint64_t> sublogs;
  for (const auto& [sublog, granted] : grants_) {
    if (granted->is_handed_back) sublogs.push_back(sublog);
  }
  return sublogs;
}

FastPathThread::Granted& FastPathThread::GrantOf(uint64_t sublog) {
  const auto found = grants_.find(sublog);
  SCRIPTORIUM_ASSERT(found != grants_.end(), "only an existing grant is renewed or revoked");
  return *found->second;
}

FastPath::Progress FastPathThread::Report(Granted& granted, double now_millis) {
  FastPath::Progress progress = granted.rule.Report(now_millis);
  progress.syncs_micros = std::exchange(syncs_micros_, {});
  return progress;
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
  if (grants_.empty()) return false;
  const uint64_t micros = journal_->last_durable_micros();
  for (const auto& [sublog, granted] : grants_) granted->rule.Durable(write_sequence, micros);
  if (syncs_micros_.size() < kMaxSyncSamples) syncs_micros_.push_back(std::min<uint64_t>(micros, UINT32_MAX));
  return true;
}

// A scribe whose journal has failed must not send anything more, not even the reply to a heartbeat (R30).
void FastPathThread::OnFailure() {
  const std::lock_guard lock(mutex_);
  has_failed_ = true;
  for (const auto& [sublog, granted] : grants_) granted->HandBack();
}

void FastPathThread::Run() {
  constexpr size_t kFirstLink = 2;  // The position in `watched` of the first link.
  std::vector<pollfd> watched;
  std::vector<std::shared_ptr<Granted>> polled;  // Keeps the descriptors open while they are polled.
  for (;;) {
    polled.clear();
    bool is_in_message = false;
    {
      const std::lock_guard lock(mutex_);
      if (is_stopping_) return;
      watched = {{wake_descriptor_, POLLIN, 0}, {grants_.empty() ? -1 : journal_->event_descriptor(), POLLIN, 0}};
      for (const auto& [sublog, granted] : grants_) {
        if (granted->is_handed_back) continue;
        polled.push_back(granted);
        watched.push_back({granted->descriptor(), POLLIN, 0});
        is_in_message = is_in_message || granted->is_in_message();
      }
    }
    // A new grant may come with frames that the event loop has already received, and that no socket will announce.
    const bool has_new = std::any_of(polled.begin(), polled.end(), [](const auto& it) { return !it->was_polled; });
    if (poll(watched.data(), watched.size(), has_new ? 0 : is_in_message ? kMaxPartialMillis : -1) < 0) continue;
    if (eventfd_t count; watched[0].revents != 0) eventfd_read(wake_descriptor_, &count);
    bool has_taken = has_offered_.exchange(false);
    for (size_t at = 0; at < polled.size(); ++at) {
      Granted& granted = *polled[at];
      const bool is_readable = watched[kFirstLink + at].revents != 0;
      const bool is_new = !std::exchange(granted.was_polled, true);
      if (!is_new && !is_readable && !granted.is_in_message()) continue;
      // The mutex is released between two links, so that Revoke() need not wait for a whole round.
      const std::lock_guard lock(mutex_);
      has_taken = granted.TakeFrames(is_readable) || has_taken;
    }
    // Submit the new records and handle completed writes. A journal without an event descriptor does both on its own
    // thread.
    if (watched[1].revents != 0 || (has_taken && journal_->event_descriptor() >= 0)) journal_->Drive(false, has_taken);
  }
}

void FastPathThread::Wake() const { eventfd_write(wake_descriptor_, 1); }

// Reads from the link once, and passes each frame to FastPath until it refuses one. Returns true if it accepted any.
bool FastPathThread::Granted::TakeFrames(bool is_readable) {
  using Kind = FrameReader::Kind;
  if (is_revoked || is_handed_back) return false;
  FrameReader& reader = link_->reader();
  if (is_readable && reader.Peek().kind == Kind::kNone) link_->Receive();
  const double now = BootMillis();
  bool has_taken = false;
  while (!is_handed_back && link_->input() == Connection::State::kOpen && reader.Peek().kind == Kind::kMessage &&
         rule.Take(reader.Peek().bytes, now)) {
    reader.Pop();
    has_taken = true;
  }
  const bool is_refused = reader.Peek().kind != Kind::kNone || link_->input() != Connection::State::kOpen;
  if (has_taken || !reader.in_message()) partial_since_millis_.reset();
  if (reader.in_message() && !partial_since_millis_) partial_since_millis_ = now;
  if (is_refused || now - partial_since_millis_.value_or(now) >= kMaxPartialMillis) HandBack();
  return has_taken;
}

bool FastPathThread::Granted::TakeOffered(std::span<const uint8_t> frame) {
  if (is_handed_back || link_->input() != Connection::State::kOpen || !rule.Take(frame, BootMillis())) return false;
  link_->CountReceived(frame.size());
  return true;
}

void FastPathThread::Granted::HandBack() {
  if (!std::exchange(is_handed_back, true)) thread_.handed_back_();
}

uint64_t FastPathThread::Granted::Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) {
  SCRIPTORIUM_ASSERT(!is_revoked && !is_handed_back, "the fast path appends only while it owns the leader's link");
  return WriteSequenceOrZero(thread_.journal_->AppendAll(batches, headroom_bytes, sublog_));
}

uint64_t FastPathThread::Granted::SaveCommitHint(uint64_t index, uint64_t term) {
  SCRIPTORIUM_ASSERT(!is_revoked && !is_handed_back, "the fast path saves a commit index only while it owns the link");
  return WriteSequenceOrZero(thread_.journal_->SaveCommitHint(sublog_, {index, term}));
}

// Sends a reply to the leader. If the socket does not accept all of it, hands the link back to the event loop, because
// this thread cannot wait for the socket to become writable.
void FastPathThread::Granted::Reply(std::span<const uint8_t> frame) {
  SCRIPTORIUM_ASSERT(!is_revoked, "the fast path replies only during a grant");
  SCRIPTORIUM_ASSERT(!thread_.has_failed_, "a scribe sends nothing after its journal has failed");
  if (!link_->Send(Opcode::kBinary, frame) || link_->outbox_bytes() > 0) HandBack();
}

}  // namespace scriptorium
