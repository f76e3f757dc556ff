// A WebSocket connection between two servers, or from a reader to a scribe, with or without TLS. The addon takes it
// over after Node.js has done the HTTP upgrade. No call blocks: bytes that the kernel does not accept immediately wait
// in an outbox. Any thread may send, but only one thread at a time may call Receive() and use reader().
#ifndef SCRIPTORIUM_CONNECTION_H_
#define SCRIPTORIUM_CONNECTION_H_

#include <sys/uio.h>

#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <span>

#include "link/tls.h"
#include "link/websocket.h"

namespace scriptorium {

class Connection {
 public:
  struct Options {
    bool is_dialled;  // True if this side opened the connection, and so is the WebSocket client.
    size_t max_message_bytes;
    size_t max_outbox_bytes;
  };
  // The state of the receiving direction. kEnded: the peer has finished sending. kFailed: broken or aborted.
  using State = TlsSession::State;

  // Takes ownership of `descriptor`, a connected non-blocking socket. `tls` is null or has finished its handshake.
  Connection(int descriptor, const Options& options, std::unique_ptr<TlsSession> tls);
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection();

  int descriptor() const { return descriptor_; }
  FrameReader& reader() { return reader_; }
  // Reads from the socket once, into reader(). Call it only when reader() has nothing more to return.
  void Receive();
  State input() const { return input_; }
  // Why TLS has failed; empty if it has not.
  std::string tls_failure();
  uint64_t received_bytes() const { return received_bytes_; }
  // Counts bytes that the peer has handed over in memory, so that the connection does not look silent.
  void CountReceived(size_t bytes) { received_bytes_ += bytes; }

  // Sends a frame. Without TLS, only the bytes that the kernel does not accept immediately are copied to the outbox. If
  // a binary frame would make the outbox exceed its limit, aborts the connection and returns false. After a close
  // frame, all further frames are dropped.
  bool Send(Opcode opcode, std::span<const uint8_t> payload);
  // Like Send() for a binary frame with each payload, but the frames share system calls and so reach the peer together.
  // With TLS, or behind unsent bytes, they are sent one by one.
  bool SendTogether(std::span<const std::span<const uint8_t>> payloads);
  // Sends a binary frame whose payload consists of `parts`, and never copies the payload into the outbox. The parts
  // must stay valid until outbox_bytes() is 0, or Abort() has returned. Frames that are sent meanwhile wait behind this
  // frame. Returns false, and sends nothing, if earlier bytes still wait to be sent.
  bool SendInPlace(std::span<const std::span<const uint8_t>> parts);
  // False if further frames would be dropped, because the connection is closing or broken.
  bool can_send();
  // Sends bytes without a frame header. This is for the HTTP response to the upgrade request.
  void SendRaw(std::span<const uint8_t> bytes);
  // Sends more of the outbox. Call it when the socket is writable.
  void Flush();
  size_t outbox_bytes() const { return outbox_bytes_; }
  // Shuts down the sending direction, once the outbox is empty.
  void End();
  // Shuts down both directions immediately. This wakes any thread that is waiting for the socket.
  void Abort();
  bool is_closed() const { return input_ == State::kFailed || (input_ == State::kEnded && is_shut_); }

 private:
  // The caller of these methods must hold the mutex.
  void Write(std::span<const uint8_t> head, std::span<const uint8_t> rest);
  void WriteTogether(std::span<const std::span<const uint8_t>> payloads);
  void Drain();
  size_t Transmit(std::span<const uint8_t> head, std::span<const uint8_t> rest);
  size_t Transmit(std::span<iovec> parts, size_t bytes);
  void DrainInPlace();
  void EncryptInPlace();
  void DropInPlace(size_t bytes);
  void CountOutbox();
  void Break();

  const int descriptor_;
  const Options options_;
  FrameReader reader_;
  std::atomic<State> input_{State::kOpen};
  std::atomic<uint64_t> received_bytes_{0};
  std::atomic<size_t> outbox_bytes_{0};
  std::atomic<bool> is_shut_{false};  // True if nothing more can be sent.

  std::mutex mutex_;  // Guards the fields below. Receiving needs it too, because both directions share the TLS session.
  const std::unique_ptr<TlsSession> tls_;
  // With TLS, `outbox_` is the session's encrypted output. `plain_outbox_` then holds only the frames that must not be
  // encrypted yet, because they wait behind `in_place_`.
  ByteQueue plain_outbox_;
  ByteQueue& outbox_;
  // What remains of the frame of SendInPlace(), and the header of that frame.
  std::deque<std::span<const uint8_t>> in_place_;
  size_t in_place_bytes_ = 0;
  FrameHeader in_place_header_{Opcode::kBinary, 0, false};
  bool has_sent_close_ = false;
  bool is_ending_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_CONNECTION_H_
