// A WebSocket connection between two servers, with or without TLS, which the addon takes over after Node.js has done
// the HTTP upgrade. No call blocks: bytes that the kernel does not accept immediately wait in an outbox. Any thread may
// send, but only one thread at a time may call Receive() and use reader().
#ifndef SCRIPTORIUM_CONNECTION_H_
#define SCRIPTORIUM_CONNECTION_H_

#include <atomic>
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

  // Sends a frame. Without TLS, only the bytes that the kernel does not accept immediately are copied to the outbox. If
  // a binary frame would make the outbox exceed its limit, aborts the connection and returns false. After a close
  // frame, all further frames are dropped.
  bool Send(Opcode opcode, std::span<const uint8_t> payload);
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
  // The caller of these four methods must hold the mutex.
  void Write(std::span<const uint8_t> head, std::span<const uint8_t> rest);
  void Drain();
  size_t Transmit(std::span<const uint8_t> head, std::span<const uint8_t> rest);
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
  ByteQueue plain_outbox_;
  ByteQueue& outbox_;
  bool has_sent_close_ = false;
  bool is_ending_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_CONNECTION_H_
