// TLS 1.3 with the OpenSSL that this process has loaded already, which is that of Node.js: nothing is linked or
// shipped. A session only turns bytes into bytes. It does no I/O, and leaves it to its user to check the peer.
#ifndef SCRIPTORIUM_TLS_H_
#define SCRIPTORIUM_TLS_H_

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "link/byte_queue.h"

namespace scriptorium {

// Returns an empty text if TLS can be used. Nothing else in this file may be called otherwise.
const std::string& WhyNoTls();

// A key, its certificates and the trusted authorities. Sessions that were made from it may outlive it.
class TlsContext {
 public:
  // All three are PEM texts. Returns BAD_OPTION with OpenSSL's reason if they cannot be used.
  static Result<std::unique_ptr<TlsContext>> Make(const std::string& key, const std::string& certificates,
                                                  const std::string& authorities);
  TlsContext(const TlsContext&) = delete;
  TlsContext& operator=(const TlsContext&) = delete;
  ~TlsContext();

 private:
  friend class TlsSession;
  explicit TlsContext(void* context) : context_(context) {}
  void* const context_;
};

// One side of a connection. Not thread-safe, but any thread may use it.
class TlsSession {
 public:
  struct Options {
    bool is_dialled;
    std::string server_name;    // For a dialler; may be empty.
    std::string protocol_name;  // What a dialler offers by ALPN.
  };
  enum class State : uint8_t { kOpen, kEnded, kFailed };

  // Returns null without memory.
  static std::unique_ptr<TlsSession> Make(const TlsContext& context, const Options& options);
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;
  ~TlsSession();

  // Encrypted bytes: those that have arrived, and those to send.
  ByteQueue& input() { return input_; }
  ByteQueue& output() { return output_; }
  // Works off input(): goes on with the handshake, and adds all whole records to `plain`.
  State Decrypt(ByteQueue& plain);
  // Adds `head` and `rest` to output(). `head` must be short. Only after the handshake. Returns false on a failure.
  bool Encrypt(std::span<const uint8_t> head, std::span<const uint8_t> rest);

  bool is_established() const { return is_established_; }
  // OpenSSL's reason, after a failure.
  const std::string& failure() const { return failure_; }
  // The handshake succeeds with any certificate or none. This is OpenSSL's verdict on one that was shown; 0 is good.
  long VerifyResult() const;
  // The peer's certificate and the others that it has shown, in DER.
  std::vector<std::vector<uint8_t>> PeerCertificates() const;

 private:
  explicit TlsSession(void* session) : session_(session) {}
  State StateAfter(int result);

  void* const session_;
  ByteQueue input_{256 << 10};
  ByteQueue output_;
  bool is_established_ = false;
  std::string failure_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_TLS_H_
