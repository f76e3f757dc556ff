// TLS 1.3 for the connections that the addon reads and writes itself. It uses the OpenSSL that Node.js has already
// loaded, so the addon neither links nor ships a TLS library. A TlsSession only encrypts and decrypts bytes in memory.
// The code that owns the session must do the I/O and check the peer's certificate.
#ifndef SCRIPTORIUM_TLS_H_
#define SCRIPTORIUM_TLS_H_

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "link/byte_queue.h"

namespace scriptorium {

// Returns why TLS is unavailable in this process, or an empty string if it is available. The classes below may be used
// only if TLS is available.
const std::string& WhyNoTls();

// True if `mac` is the HMAC-SHA256 of `message` under `key`. The time of the comparison does not reveal where the two
// differ. Returns false if TLS is unavailable, because the same library computes the MAC.
bool IsHmacOf(std::span<const uint8_t> key, std::span<const uint8_t> message, std::span<const uint8_t> mac);

// A private key, its certificates and the trusted certificate authorities. A TlsSession may outlive its context.
class TlsContext {
 public:
  // Creates a context from three PEM texts. Returns BAD_OPTION with OpenSSL's reason if they cannot be used.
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

// One side of a TLS connection. Any thread may use it, but only one thread at a time.
class TlsSession {
 public:
  struct Options {
    bool is_dialled;            // True if this side opened the connection, and so is the TLS client.
    std::string server_name;    // The server name that a client sends (SNI); may be empty.
    std::string protocol_name;  // The protocol that a client offers (ALPN).
  };
  enum class State : uint8_t { kOpen, kEnded, kFailed };

  // Creates a session. Returns null if the process is out of memory.
  static std::unique_ptr<TlsSession> Make(const TlsContext& context, const Options& options);
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;
  ~TlsSession();

  // The queues of encrypted bytes. The user adds received bytes to input(), and sends the bytes in output().
  ByteQueue& input() { return input_; }
  ByteQueue& output() { return output_; }
  // Consumes input(): continues the handshake, and adds the content of each complete TLS record to `plain`.
  State Decrypt(ByteQueue& plain);
  // Encrypts the concatenation of `head` and `rest` into output(). `head` must not exceed 16 KiB. Returns false on a
  // failure, or if the handshake has not finished.
  bool Encrypt(std::span<const uint8_t> head, std::span<const uint8_t> rest);

  bool is_established() const { return is_established_; }
  // OpenSSL's reason, after a failure.
  const std::string& failure() const { return failure_; }
  // Returns OpenSSL's result of verifying the peer's certificate, where 0 means valid. The handshake succeeds with any
  // certificate or none, so the caller must check this result, and also that PeerCertificates() is not empty.
  long VerifyResult() const;
  // Returns the peer's certificate, followed by the rest of the chain that the peer sent, in DER encoding.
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
