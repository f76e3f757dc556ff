// A WebSocket connection after its upgrade, with or without TLS. No call blocks. Any thread may send, but only one at a
// time may call Receive() and use the reader.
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
    bool is_dialled;
    size_t max_message_bytes;
    size_t max_outbox_bytes;
  };
  // kEnded: the peer has sent all. kFailed: the connection is broken, or was aborted.
  using State = TlsSession::State;

  // Owns `descriptor`, a connected socket that does not block. `tls` has finished its handshake, or is null.
  Connection(int descriptor, const Options& options, std::unique_ptr<TlsSession> tls);
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;
  ~Connection();

  int descriptor() const { return descriptor_; }
  FrameReader& reader() { return reader_; }
  // Reads from the socket once. Call it only if the reader has no item.
  void Receive();
  State input() const { return input_; }
  // Why TLS has failed; empty if it has not.
  std::string tls_failure();
  uint64_t received_bytes() const { return received_bytes_; }

  // Sends a frame from the memory in which it lies, and copies only what the kernel does not take at once. If too much
  // would wait then, aborts the connection and returns false. Whatever follows a close frame is dropped.
  bool Send(Opcode opcode, std::span<const uint8_t> payload);
  // Sends bytes that are no frame: the answer to the upgrade.
  void SendRaw(std::span<const uint8_t> bytes);
  // Sends more of what waits. Call it when the socket is writable.
  void Flush();
  size_t outbox_bytes() const { return outbox_bytes_; }
  // Ends this side, once all that waits is sent.
  void End();
  // Ends both sides at once. A thread that waits for the socket wakes up.
  void Abort();
  bool is_closed() const { return input_ == State::kFailed || (input_ == State::kEnded && is_shut_); }

 private:
  // These expect that the caller holds the mutex.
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

  std::mutex mutex_;  // Guards the rest. A TLS session is one object for both directions.
  const std::unique_ptr<TlsSession> tls_;
  ByteQueue plain_outbox_;
  ByteQueue& outbox_;
  bool has_sent_close_ = false;
  bool is_ending_ = false;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_CONNECTION_H_
