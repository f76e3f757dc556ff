// Implements TLS sessions (tls.h) with the OpenSSL functions that openssl.h looks up.
#include "link/tls.h"

#include <cstdlib>
#include <mutex>
#include <shared_mutex>

#include "base/assert.h"
#include "link/openssl.h"

namespace scriptorium {
namespace {

constexpr size_t kTlsRecordBytes = 16 << 10;

// Returns the table of OpenSSL functions. It is never destroyed, because other threads may still use it during exit.
const OpenSsl& Ssl() {
  static const OpenSsl* const library = new OpenSsl();
  return *library;
}

// OpenSSL frees its global state when the process exits, even while other threads use that state. To prevent this, a
// thread takes a shared lock on this mutex while it uses a session, and our exit handler takes the exclusive lock and
// never releases it. Our handler is registered after OpenSSL's, and so runs first: exit handlers run in reverse order.
std::shared_mutex& ExitMutex() {
  static std::shared_mutex* const mutex = [] {
    std::atexit([] { ExitMutex().lock(); });
    return new std::shared_mutex();
  }();
  return *mutex;
}

// Returns the reason for OpenSSL's last failure on this thread. Also clears the thread's OpenSSL error queue, because
// Node.js reads the same queue.
std::string TakeTlsError() {
  const char* reason = Ssl().ERR_reason_error_string(Ssl().ERR_peek_error());
  Ssl().ERR_clear_error();
  return reason == nullptr ? "unknown error" : reason;
}

// Returns a BIO method (OpenSSL's I/O interface) that reads from a session's input() and writes to its output().
const void* QueueMethod() {
  static const void* const method = [] {
    void* made = Ssl().BIO_meth_new(OpenSsl::kSourceSink, "scriptorium queues");
    if (made == nullptr) return made;
    Ssl().BIO_meth_set_read(made, [](void* bio, char* to, int max_bytes) {
      ByteQueue& input = static_cast<TlsSession*>(Ssl().BIO_get_data(bio))->input();
      Ssl().BIO_clear_flags(bio, OpenSsl::kRetryFlags);
      if (input.empty()) {
        Ssl().BIO_set_flags(bio, OpenSsl::kRetryRead);
        return -1;
      }
      const size_t count = std::min(input.size(), static_cast<size_t>(max_bytes));
      std::copy_n(input.bytes().data(), count, reinterpret_cast<uint8_t*>(to));
      input.Drop(count);
      return static_cast<int>(count);
    });
    Ssl().BIO_meth_set_write(made, [](void* bio, const char* from, int count) {
      ByteQueue& output = static_cast<TlsSession*>(Ssl().BIO_get_data(bio))->output();
      output.Append({reinterpret_cast<const uint8_t*>(from), static_cast<size_t>(count)});
      return count;
    });
    Ssl().BIO_meth_set_ctrl(made, [](void*, int command, long, void*) { return long{command == OpenSsl::kFlush}; });
    return made;
  }();
  return method;
}

// Calls `use(certificate, position)` for each certificate in the PEM `text`. Returns false if the text contains no
// certificate, or if `use` returns false.
template <typename Use>
bool UseCertificates(const std::string& text, Use use) {
  void* bio = Ssl().BIO_new_mem_buf(text.data(), static_cast<int>(text.size()));
  int count = 0;
  bool is_used = bio != nullptr;
  while (void* certificate = is_used ? Ssl().PEM_read_bio_X509(bio, nullptr, nullptr, "") : nullptr) {
    is_used = use(certificate, count++);
    Ssl().X509_free(certificate);
  }
  Ssl().BIO_free(bio);
  if (!is_used || count == 0) return false;
  Ssl().ERR_clear_error();  // OpenSSL has queued an error for reaching the end of the text.
  return true;
}

bool UseKey(void* context, const std::string& text) {
  void* bio = Ssl().BIO_new_mem_buf(text.data(), static_cast<int>(text.size()));
  // Pass an empty passphrase. Without one, OpenSSL would prompt at the terminal if the key is encrypted.
  void* key = bio == nullptr ? nullptr : Ssl().PEM_read_bio_PrivateKey(bio, nullptr, nullptr, "");
  const bool is_used = key != nullptr && Ssl().SSL_CTX_use_PrivateKey(context, key) == 1;
  Ssl().EVP_PKEY_free(key);
  Ssl().BIO_free(bio);
  return is_used;
}

std::vector<uint8_t> ToDer(const void* certificate) {
  std::vector<uint8_t> bytes(static_cast<size_t>(std::max(0, Ssl().i2d_X509(certificate, nullptr))));
  uint8_t* to = bytes.data();
  if (!bytes.empty()) Ssl().i2d_X509(certificate, &to);
  return bytes;
}

}  // namespace

const std::string& WhyNoTls() {
  static const std::string* const why =
      new std::string(Ssl().missing.empty() ? "" : "this Node.js does not export " + Ssl().missing + " of OpenSSL 3");
  return *why;
}

bool IsHmacOf(std::span<const uint8_t> key, std::span<const uint8_t> message, std::span<const uint8_t> mac) {
  uint8_t expected[32];
  if (!WhyNoTls().empty() || mac.size() != sizeof expected) return false;
  const std::shared_lock lock(ExitMutex());
  const uint8_t* made = Ssl().HMAC(Ssl().EVP_sha256(), key.data(), static_cast<int>(key.size()), message.data(),
                                   message.size(), expected, nullptr);
  return made != nullptr && Ssl().CRYPTO_memcmp(expected, mac.data(), sizeof expected) == 0;
}

Result<std::unique_ptr<TlsContext>> TlsContext::Make(const std::string& key, const std::string& certificates,
                                                     const std::string& authorities) {
  void* context = Ssl().SSL_CTX_new(Ssl().TLS_method());
  if (context == nullptr) return Status(Code::kBadOption, TakeTlsError());
  std::unique_ptr<TlsContext> made(new TlsContext(context));
  // Ask the peer for a certificate, but accept any. JavaScript checks the certificate after the handshake.
  Ssl().SSL_CTX_set_verify(context, OpenSsl::kVerifyPeer, [](int, void*) { return 1; });
  const auto show = [&](void* certificate, int position) {
    if (position == 0) return Ssl().SSL_CTX_use_certificate(context, certificate) == 1;
    return Ssl().SSL_CTX_ctrl(context, OpenSsl::kAddChainCertificate, 1, certificate) == 1;
  };
  const auto trust = [&](void* certificate, int) {
    return Ssl().X509_STORE_add_cert(Ssl().SSL_CTX_get_cert_store(context), certificate) == 1;
  };
  // Issue no session tickets, so that no session can be resumed and the peer must present its certificate every time.
  const bool is_ready = Ssl().SSL_CTX_ctrl(context, OpenSsl::kSetMinVersion, OpenSsl::kTls13, nullptr) == 1 &&
                        Ssl().SSL_CTX_set_num_tickets(context, 0) == 1 && UseCertificates(certificates, show) &&
                        UseKey(context, key) && UseCertificates(authorities, trust);
  if (!is_ready) return Status(Code::kBadOption, TakeTlsError());
  return made;
}

TlsContext::~TlsContext() { Ssl().SSL_CTX_free(context_); }

std::unique_ptr<TlsSession> TlsSession::Make(const TlsContext& context, const Options& options) {
  std::unique_ptr<TlsSession> made(new TlsSession(Ssl().SSL_new(context.context_)));
  void* session = made->session_;
  void* bio = session == nullptr || QueueMethod() == nullptr ? nullptr : Ssl().BIO_new(QueueMethod());
  if (bio == nullptr) {
    Ssl().ERR_clear_error();
    return nullptr;
  }
  Ssl().BIO_set_data(bio, made.get());
  Ssl().BIO_set_init(bio, 1);
  Ssl().SSL_set_bio(session, bio, bio);
  if (!options.is_dialled) {
    Ssl().SSL_set_accept_state(session);
    return made;
  }
  Ssl().SSL_set_connect_state(session);
  if (!options.server_name.empty()) Ssl().SSL_ctrl(session, OpenSsl::kSetServerName, 0, options.server_name.c_str());
  const std::string offered = static_cast<char>(options.protocol_name.size()) + options.protocol_name;
  Ssl().SSL_set_alpn_protos(session, offered.data(), static_cast<unsigned>(offered.size()));
  Ssl().ERR_clear_error();
  return made;
}

TlsSession::~TlsSession() {
  const std::shared_lock lock(ExitMutex());
  Ssl().SSL_free(session_);
}

TlsSession::State TlsSession::Decrypt(ByteQueue& plain) {
  if (!failure_.empty()) return State::kFailed;
  const std::shared_lock lock(ExitMutex());
  // Clear errors that other code has left on this thread. SSL_get_error() would attribute them to this session.
  if (Ssl().ERR_peek_error() != 0) Ssl().ERR_clear_error();
  if (!is_established_) {
    if (const int result = Ssl().SSL_do_handshake(session_); result != 1) return StateAfter(result);
    is_established_ = true;
  }
  // The loop can stop when `input_` is empty, because OpenSSL then holds no further complete TLS record: it does not
  // read ahead, and each SSL_read() has room for a whole record.
  while (!input_.empty()) {
    const int result = Ssl().SSL_read(session_, plain.FreeSpace(kTlsRecordBytes).data(), kTlsRecordBytes);
    if (result <= 0) return StateAfter(result);
    plain.Filled(static_cast<size_t>(result));
  }
  return State::kOpen;
}

bool TlsSession::Encrypt(std::span<const uint8_t> head, std::span<const uint8_t> rest) {
  if (!failure_.empty() || !is_established_) return false;
  const std::shared_lock lock(ExitMutex());
  const auto write = [&](std::span<const uint8_t> bytes) {
    return bytes.empty() || Ssl().SSL_write(session_, bytes.data(), static_cast<int>(bytes.size())) > 0;
  };
  // Copy `head` and the start of `rest` into one TLS record. A separate record for `head` would be slower.
  uint8_t first[kTlsRecordBytes];
  SCRIPTORIUM_ASSERT(head.size() <= sizeof first, "a frame header fits into one TLS record");
  const size_t joined = std::min(rest.size(), sizeof first - head.size());
  std::copy_n(rest.data(), joined, std::copy(head.begin(), head.end(), first));
  if (write({first, head.size() + joined}) && write(rest.subspan(joined))) return true;
  failure_ = TakeTlsError();
  return false;
}

// Returns the session's state after an OpenSSL call that did not succeed and returned `result`.
TlsSession::State TlsSession::StateAfter(int result) {
  const int error = Ssl().SSL_get_error(session_, result);
  if (error == OpenSsl::kWantRead) return State::kOpen;
  if (error == OpenSsl::kZeroReturn) return State::kEnded;
  failure_ = TakeTlsError();
  return State::kFailed;
}

long TlsSession::VerifyResult() const { return Ssl().SSL_get_verify_result(session_); }

std::vector<std::vector<uint8_t>> TlsSession::PeerCertificates() const {
  const void* own = Ssl().SSL_get0_peer_certificate(session_);
  if (own == nullptr) return {};
  std::vector<std::vector<uint8_t>> shown{ToDer(own)};
  // On a TLS client, the chain begins with the peer's own certificate. On a server, the chain does not include it.
  const void* chain = Ssl().SSL_get_peer_cert_chain(session_);
  for (int at = 0; at < Ssl().OPENSSL_sk_num(chain); ++at) {
    if (const void* other = Ssl().OPENSSL_sk_value(chain, at); other != own) shown.push_back(ToDer(other));
  }
  return shown;
}

}  // namespace scriptorium
