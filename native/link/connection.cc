// Implements Connection (connection.h): non-blocking reads and writes on the socket of one WebSocket connection.
#include "link/connection.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>

namespace scriptorium {
namespace {

constexpr size_t kMinReceiveBytes = 64 << 10;

bool WouldBlock() { return errno == EAGAIN || errno == EINTR; }

}  // namespace

Connection::Connection(int descriptor, const Options& options, std::unique_ptr<TlsSession> tls)
    : descriptor_(descriptor),
      options_(options),
      reader_(!options.is_dialled, options.max_message_bytes),
      tls_(std::move(tls)),
      outbox_(tls_ == nullptr ? plain_outbox_ : tls_->output()) {}

Connection::~Connection() { close(descriptor_); }

void Connection::Receive() {
  const std::lock_guard lock(mutex_);
  if (input_ != State::kOpen) return;
  ByteQueue& queue = tls_ == nullptr ? reader_.input() : tls_->input();
  const std::span<uint8_t> space = queue.FreeSpace(kMinReceiveBytes);
  const ssize_t count = recv(descriptor_, space.data(), space.size(), MSG_DONTWAIT);
  if (count == 0) input_ = State::kEnded;
  if (count < 0 && !WouldBlock()) input_ = State::kFailed;
  if (count <= 0) return;
  queue.Filled(static_cast<size_t>(count));
  received_bytes_ += static_cast<size_t>(count);
  if (tls_ == nullptr) return;
  const size_t waiting = outbox_.size();
  input_ = tls_->Decrypt(reader_.input());
  // Decrypting can add bytes to the outbox, such as the answer to a TLS key update. Try to send them, and break the
  // connection if they leave the outbox above its limit.
  if (outbox_.size() > waiting) Drain();
  if (outbox_.size() > waiting && outbox_.size() > options_.max_outbox_bytes) Break();
}

std::string Connection::tls_failure() {
  const std::lock_guard lock(mutex_);
  return tls_ == nullptr || tls_->failure().empty() ? "" : "TLS: " + tls_->failure();
}

bool Connection::Send(Opcode opcode, std::span<const uint8_t> payload) {
  const std::lock_guard lock(mutex_);
  if (has_sent_close_ || is_ending_) return true;
  if (opcode == Opcode::kBinary && outbox_.size() + payload.size() > options_.max_outbox_bytes) {
    Break();
    return false;
  }
  has_sent_close_ = opcode == Opcode::kClose;
  Write(FrameHeader(opcode, payload.size(), options_.is_dialled).bytes(), payload);
  return true;
}

void Connection::SendRaw(std::span<const uint8_t> bytes) {
  const std::lock_guard lock(mutex_);
  if (!bytes.empty()) Write({}, bytes);
}

void Connection::Flush() {
  const std::lock_guard lock(mutex_);
  Drain();
}

void Connection::End() {
  const std::lock_guard lock(mutex_);
  is_ending_ = true;
  Drain();
}

void Connection::Abort() {
  const std::lock_guard lock(mutex_);
  Break();
}

// Sends `head` followed by `rest`, and queues in the outbox whatever the kernel does not accept. If the outbox already
// holds unsent bytes, this only queues the new bytes behind them.
void Connection::Write(std::span<const uint8_t> head, std::span<const uint8_t> rest) {
  if (is_shut_) return;
  const bool is_first = outbox_.empty();
  if (tls_ != nullptr) {
    if (!tls_->Encrypt(head, rest)) return Break();
    if (is_first) outbox_.Drop(Transmit(outbox_.bytes(), {}));
  } else {
    const size_t sent = is_first ? Transmit(head, rest) : 0;
    const size_t of_head = std::min(sent, head.size());
    outbox_.Append(head.subspan(of_head));
    outbox_.Append(rest.subspan(sent - of_head));
  }
  outbox_bytes_ = outbox_.size();
}

void Connection::Drain() {
  if (!outbox_.empty()) outbox_.Drop(Transmit(outbox_.bytes(), {}));
  outbox_bytes_ = outbox_.size();
  if (is_ending_ && outbox_.empty() && !is_shut_.exchange(true)) shutdown(descriptor_, SHUT_WR);
}

// Writes to the socket once, and returns how many bytes the caller can discard. After an error it returns the full
// size, because nothing more can be sent. Data from the peer can still be read after such an error.
size_t Connection::Transmit(std::span<const uint8_t> head, std::span<const uint8_t> rest) {
  iovec parts[] = {{const_cast<uint8_t*>(head.data()), head.size()}, {const_cast<uint8_t*>(rest.data()), rest.size()}};
  msghdr message{};
  message.msg_iov = parts;
  message.msg_iovlen = 2;
  const ssize_t count = sendmsg(descriptor_, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (count >= 0) return static_cast<size_t>(count);
  if (WouldBlock()) return 0;
  // The bytes are lost, so no later frame may follow them. Shut down the sending side, which the peer sees as the end
  // of the stream.
  if (!is_shut_.exchange(true)) shutdown(descriptor_, SHUT_WR);
  return head.size() + rest.size();
}

// Shuts down both directions and discards the outbox.
void Connection::Break() {
  input_ = State::kFailed;
  is_shut_ = true;
  outbox_.Drop(outbox_.size());
  outbox_bytes_ = 0;
  shutdown(descriptor_, SHUT_RDWR);
}

}  // namespace scriptorium
