// Implements Connection (connection.h): non-blocking reads and writes on the socket of one WebSocket connection.
#include "link/connection.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <vector>

namespace scriptorium {
namespace {

constexpr size_t kMinReceiveBytes = 64 << 10;
// A frame that is sent in place is encrypted in steps of this size, so that a slow peer ties up little memory.
constexpr size_t kEncryptStepBytes = 128 << 10;
// The most frames in one system call. Each takes two of the kernel's 1,024 buffers.
constexpr size_t kFramesTogether = 64;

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
  if (opcode == Opcode::kBinary && outbox_bytes_ + payload.size() > options_.max_outbox_bytes) {
    Break();
    return false;
  }
  has_sent_close_ = opcode == Opcode::kClose;
  Write(FrameHeader(opcode, payload.size(), options_.is_dialled).bytes(), payload);
  return true;
}

bool Connection::SendTogether(std::span<const std::span<const uint8_t>> payloads) {
  const std::lock_guard lock(mutex_);
  if (has_sent_close_ || is_ending_) return true;
  size_t payload_bytes = 0;
  for (const std::span<const uint8_t> payload : payloads) payload_bytes += payload.size();
  if (outbox_bytes_ + payload_bytes > options_.max_outbox_bytes) {
    Break();
    return false;
  }
  while (!payloads.empty() && tls_ == nullptr && outbox_bytes_ == 0 && !is_shut_) {
    const size_t count = std::min(payloads.size(), kFramesTogether);
    WriteTogether(payloads.first(count));
    payloads = payloads.subspan(count);
  }
  for (const std::span<const uint8_t> payload : payloads) {
    Write(FrameHeader(Opcode::kBinary, payload.size(), options_.is_dialled).bytes(), payload);
  }
  return true;
}

// Sends binary frames with one system call, and queues what the kernel does not accept. The outbox must be empty.
void Connection::WriteTogether(std::span<const std::span<const uint8_t>> payloads) {
  std::vector<FrameHeader> headers;
  headers.reserve(payloads.size());  // `parts` points into this vector, so it must not move.
  std::vector<iovec> parts;
  size_t bytes = 0;
  for (const std::span<const uint8_t> payload : payloads) {
    const FrameHeader& header = headers.emplace_back(Opcode::kBinary, payload.size(), options_.is_dialled);
    for (const std::span<const uint8_t> part : {header.bytes(), payload}) {
      parts.push_back({const_cast<uint8_t*>(part.data()), part.size()});
      bytes += part.size();
    }
  }
  size_t sent = Transmit(parts, bytes);
  for (const iovec& part : parts) {
    const size_t of_part = std::min(sent, part.iov_len);
    outbox_.Append({static_cast<const uint8_t*>(part.iov_base) + of_part, part.iov_len - of_part});
    sent -= of_part;
  }
  CountOutbox();
}

bool Connection::SendInPlace(std::span<const std::span<const uint8_t>> parts) {
  const std::lock_guard lock(mutex_);
  if (has_sent_close_ || is_ending_ || is_shut_) return true;
  if (outbox_bytes_ > 0) return false;
  for (const std::span<const uint8_t> part : parts) in_place_bytes_ += part.size();
  in_place_header_ = FrameHeader(Opcode::kBinary, in_place_bytes_, options_.is_dialled);
  in_place_.assign(parts.begin(), parts.end());
  in_place_.push_front(in_place_header_.bytes());
  in_place_bytes_ += in_place_.front().size();
  Drain();
  return true;
}

bool Connection::can_send() {
  const std::lock_guard lock(mutex_);
  return !has_sent_close_ && !is_ending_ && !is_shut_;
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
  if (!in_place_.empty()) {
    plain_outbox_.Append(head);
    plain_outbox_.Append(rest);
  } else if (tls_ != nullptr) {
    if (!tls_->Encrypt(head, rest)) return Break();
    if (is_first) outbox_.Drop(Transmit(outbox_.bytes(), {}));
  } else {
    const size_t sent = is_first ? Transmit(head, rest) : 0;
    const size_t of_head = std::min(sent, head.size());
    outbox_.Append(head.subspan(of_head));
    outbox_.Append(rest.subspan(sent - of_head));
  }
  CountOutbox();
}

void Connection::Drain() {
  if (!in_place_.empty()) tls_ == nullptr ? DrainInPlace() : EncryptInPlace();
  if (in_place_.empty() && !outbox_.empty()) outbox_.Drop(Transmit(outbox_.bytes(), {}));
  CountOutbox();
  if (is_ending_ && outbox_bytes_ == 0 && !is_shut_.exchange(true)) shutdown(descriptor_, SHUT_WR);
}

// Without TLS: sends the parts in `in_place_` until the socket is full.
void Connection::DrainInPlace() {
  while (!in_place_.empty()) {
    iovec parts[64];
    const size_t count = std::min(std::size(parts), in_place_.size());
    size_t bytes = 0;
    for (size_t at = 0; at < count; ++at) {
      parts[at] = {const_cast<uint8_t*>(in_place_[at].data()), in_place_[at].size()};
      bytes += in_place_[at].size();
    }
    const size_t sent = Transmit({parts, count}, bytes);
    DropInPlace(sent);
    if (sent < bytes) return;
  }
}

// With TLS: encrypts and sends the parts in `in_place_` until the socket is full. After the last part, encrypts the
// frames that have waited.
void Connection::EncryptInPlace() {
  while (!in_place_.empty()) {
    if (!outbox_.empty()) outbox_.Drop(Transmit(outbox_.bytes(), {}));
    if (!outbox_.empty()) return;
    while (!in_place_.empty() && outbox_.size() < kEncryptStepBytes) {
      const size_t bytes = std::min(in_place_.front().size(), kEncryptStepBytes);
      if (!tls_->Encrypt({}, in_place_.front().first(bytes))) return Break();
      DropInPlace(bytes);
    }
  }
  if (!plain_outbox_.empty() && !tls_->Encrypt({}, plain_outbox_.bytes())) return Break();
  plain_outbox_.Drop(plain_outbox_.size());
}

void Connection::DropInPlace(size_t bytes) {
  in_place_bytes_ -= bytes;
  for (; !in_place_.empty() && in_place_.front().size() <= bytes; in_place_.pop_front()) {
    bytes -= in_place_.front().size();
  }
  if (bytes > 0) in_place_.front() = in_place_.front().subspan(bytes);
}

void Connection::CountOutbox() {
  outbox_bytes_ = in_place_bytes_ + outbox_.size() + (tls_ == nullptr ? 0 : plain_outbox_.size());
}

// Writes to the socket once, and returns how many bytes the caller can discard. After an error it returns the full
// size, because nothing more can be sent. Data from the peer can still be read after such an error.
size_t Connection::Transmit(std::span<const uint8_t> head, std::span<const uint8_t> rest) {
  iovec parts[] = {{const_cast<uint8_t*>(head.data()), head.size()}, {const_cast<uint8_t*>(rest.data()), rest.size()}};
  return Transmit(parts, head.size() + rest.size());
}

// The same for several parts, which have `bytes` in total.
size_t Connection::Transmit(std::span<iovec> parts, size_t bytes) {
  msghdr message{};
  message.msg_iov = parts.data();
  message.msg_iovlen = parts.size();
  const ssize_t count = sendmsg(descriptor_, &message, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (count >= 0) return static_cast<size_t>(count);
  if (WouldBlock()) return 0;
  // The bytes are lost, so no later frame may follow them. Shut down the sending side, which the peer sees as the end
  // of the stream.
  if (!is_shut_.exchange(true)) shutdown(descriptor_, SHUT_WR);
  return bytes;
}

// Shuts down both directions and discards the outbox.
void Connection::Break() {
  input_ = State::kFailed;
  is_shut_ = true;
  outbox_.Drop(outbox_.size());
  plain_outbox_.Drop(plain_outbox_.size());
  DropInPlace(in_place_bytes_);
  outbox_bytes_ = 0;
  shutdown(descriptor_, SHUT_RDWR);
}

}  // namespace scriptorium
