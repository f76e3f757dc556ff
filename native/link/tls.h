// TLS 1.3 for the connections that the addon reads and writes itself. It uses the OpenSSL that Node.js has already
// loaded, so the addon links and ships no TLS library. A session only encrypts and decrypts bytes in memory. Its user
// does the I/O, and must check the peer's certificate.
#ifndef SCRIPTORIUM_TLS_H_
#define SCRIPTORIUM_TLS_H_

#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "link/byte_queue.h"

namespace scriptorium {

// Returns why TLS is unavailable in this process, or an empty string. Use the rest of this file only if it is empty.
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

// One side of a TLS connection. Any thread may use it, but only one thread at a time.
class TlsSession {
 public:
  struct Options {
    bool is_dialled;            // True if this side opened the connection, and so is the TLS client.
    std::string server_name;    // The server name that a client sends (SNI); may be empty.
    std::string protocol_name;  // The protocol that a client offers (ALPN).
  };
  enum class State : uint8_t { kOpen, kEnded, kFailed };

  // Returns null if memory is lacking.
  static std::unique_ptr<TlsSession> Make(const TlsContext& context, const Options& options);
  TlsSession(const TlsSession&) = delete;
  TlsSession& operator=(const TlsSession&) = delete;
  ~TlsSession();

  // The queues of encrypted bytes. The user adds received bytes to input(), and sends the bytes in output().
  ByteQueue& input() { return input_; }
  ByteQueue& output() { return output_; }
  // Consumes input(): continues the handshake, and adds the content of each complete TLS record to `plain`.
  State Decrypt(ByteQueue& plain);
  // Encrypts `head` and then `rest` into output(). `head` must not exceed 16 KiB. Returns false on a failure, or if the
  // handshake has not finished.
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
