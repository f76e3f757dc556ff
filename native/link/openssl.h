// The functions of OpenSSL 3 that tls.cc needs, looked up in the running process. No OpenSSL header is needed, because
// OpenSSL's types are opaque, and the constants below are part of its stable binary interface.
#ifndef SCRIPTORIUM_OPENSSL_H_
#define SCRIPTORIUM_OPENSSL_H_

#include <dlfcn.h>

#include <cstdint>
#include <string>

namespace scriptorium {

struct OpenSsl {
  static constexpr int kSetMinVersion = 123;       // SSL_CTRL_SET_MIN_PROTO_VERSION
  static constexpr int kTls13 = 0x0304;            // TLS1_3_VERSION
  static constexpr int kAddChainCertificate = 89;  // SSL_CTRL_CHAIN_CERT
  static constexpr int kSetServerName = 55;        // SSL_CTRL_SET_TLSEXT_HOSTNAME
  static constexpr int kVerifyPeer = 1;            // SSL_VERIFY_PEER
  static constexpr int kWantRead = 2;              // SSL_ERROR_WANT_READ
  static constexpr int kZeroReturn = 6;            // SSL_ERROR_ZERO_RETURN
  static constexpr int kSourceSink = 0x0400;       // BIO_TYPE_SOURCE_SINK
  static constexpr int kFlush = 11;                // BIO_CTRL_FLUSH
  static constexpr int kRetryRead = 0x09;          // BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY
  static constexpr int kRetryFlags = 0x0f;         // BIO_FLAGS_RWS | BIO_FLAGS_SHOULD_RETRY

  std::string missing;  // The first function that was not found; empty if all were.

  template <typename Function>
  Function* Find(const char* name) {
    void* found = dlsym(RTLD_DEFAULT, name);
    if (found == nullptr && missing.empty()) missing = name;
    return reinterpret_cast<Function*>(found);
  }

#define SCRIPTORIUM_FIND(result, name, ...) result (*const name)(__VA_ARGS__) = Find<result(__VA_ARGS__)>(#name)
  // Looking up OPENSSL_version_major rules out older versions, LibreSSL and BoringSSL, which all lack it.
  SCRIPTORIUM_FIND(unsigned, OPENSSL_version_major);
  SCRIPTORIUM_FIND(int, OPENSSL_sk_num, const void*);
  SCRIPTORIUM_FIND(void*, OPENSSL_sk_value, const void*, int);
  SCRIPTORIUM_FIND(unsigned long, ERR_peek_error);
  SCRIPTORIUM_FIND(const char*, ERR_reason_error_string, unsigned long);
  SCRIPTORIUM_FIND(void, ERR_clear_error);
  SCRIPTORIUM_FIND(void*, BIO_meth_new, int, const char*);
  SCRIPTORIUM_FIND(int, BIO_meth_set_read, void*, int (*)(void*, char*, int));
  SCRIPTORIUM_FIND(int, BIO_meth_set_write, void*, int (*)(void*, const char*, int));
  SCRIPTORIUM_FIND(int, BIO_meth_set_ctrl, void*, long (*)(void*, int, long, void*));
  SCRIPTORIUM_FIND(void*, BIO_new, const void*);
  SCRIPTORIUM_FIND(void*, BIO_new_mem_buf, const void*, int);
  SCRIPTORIUM_FIND(int, BIO_free, void*);
  SCRIPTORIUM_FIND(void, BIO_set_init, void*, int);
  SCRIPTORIUM_FIND(void, BIO_set_data, void*, void*);
  SCRIPTORIUM_FIND(void*, BIO_get_data, void*);
  SCRIPTORIUM_FIND(void, BIO_set_flags, void*, int);
  SCRIPTORIUM_FIND(void, BIO_clear_flags, void*, int);
  SCRIPTORIUM_FIND(void*, PEM_read_bio_X509, void*, void*, void*, const void*);
  SCRIPTORIUM_FIND(void*, PEM_read_bio_PrivateKey, void*, void*, void*, const void*);
  SCRIPTORIUM_FIND(void, EVP_PKEY_free, void*);
  SCRIPTORIUM_FIND(const void*, EVP_sha256);
  SCRIPTORIUM_FIND(uint8_t*, HMAC, const void*, const void*, int, const uint8_t*, size_t, uint8_t*, unsigned*);
  SCRIPTORIUM_FIND(int, CRYPTO_memcmp, const void*, const void*, size_t);
  SCRIPTORIUM_FIND(void, X509_free, void*);
  SCRIPTORIUM_FIND(int, X509_STORE_add_cert, void*, void*);
  SCRIPTORIUM_FIND(int, i2d_X509, const void*, uint8_t**);
  SCRIPTORIUM_FIND(const void*, TLS_method);
  SCRIPTORIUM_FIND(void*, SSL_CTX_new, const void*);
  SCRIPTORIUM_FIND(void, SSL_CTX_free, void*);
  SCRIPTORIUM_FIND(long, SSL_CTX_ctrl, void*, int, long, void*);
  SCRIPTORIUM_FIND(int, SSL_CTX_use_certificate, void*, void*);
  SCRIPTORIUM_FIND(int, SSL_CTX_use_PrivateKey, void*, void*);
  SCRIPTORIUM_FIND(void*, SSL_CTX_get_cert_store, const void*);
  SCRIPTORIUM_FIND(void, SSL_CTX_set_verify, void*, int, int (*)(int, void*));
  SCRIPTORIUM_FIND(int, SSL_CTX_set_num_tickets, void*, size_t);
  SCRIPTORIUM_FIND(void*, SSL_new, void*);
  SCRIPTORIUM_FIND(void, SSL_free, void*);
  SCRIPTORIUM_FIND(long, SSL_ctrl, void*, int, long, const void*);
  SCRIPTORIUM_FIND(void, SSL_set_bio, void*, void*, void*);
  SCRIPTORIUM_FIND(void, SSL_set_accept_state, void*);
  SCRIPTORIUM_FIND(void, SSL_set_connect_state, void*);
  SCRIPTORIUM_FIND(int, SSL_set_alpn_protos, void*, const void*, unsigned);
  SCRIPTORIUM_FIND(int, SSL_do_handshake, void*);
  SCRIPTORIUM_FIND(int, SSL_read, void*, void*, int);
  SCRIPTORIUM_FIND(int, SSL_write, void*, const void*, int);
  SCRIPTORIUM_FIND(int, SSL_get_error, const void*, int);
  SCRIPTORIUM_FIND(long, SSL_get_verify_result, const void*);
  SCRIPTORIUM_FIND(void*, SSL_get0_peer_certificate, const void*);
  SCRIPTORIUM_FIND(void*, SSL_get_peer_cert_chain, const void*);
#undef SCRIPTORIUM_FIND
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_OPENSSL_H_
