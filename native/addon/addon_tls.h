// Exposes a TLS session (link/tls.h) to JavaScript. During the TLS handshake and the HTTP upgrade, JavaScript moves the
// bytes between the socket and the session. JavaScript also checks the peer's certificate, and then hands the session
// to NativeLinks (addon_links.h).
#ifndef SCRIPTORIUM_ADDON_TLS_H_
#define SCRIPTORIUM_ADDON_TLS_H_

#include <napi.h>

#include <memory>

#include "link/tls.h"

namespace scriptorium::addon {

Napi::Value WhyNoNativeTls(const Napi::CallbackInfo& info);
Napi::Value MakeTlsContext(const Napi::CallbackInfo& info);

class NativeTlsSession final : public Napi::ObjectWrap<NativeTlsSession> {
 public:
  static Napi::Function Class(Napi::Env env);
  // Moves the session out of `value`. Returns null unless `value` is an established NativeTlsSession.
  static std::unique_ptr<TlsSession> Take(const Napi::Value& value);

  explicit NativeTlsSession(const Napi::CallbackInfo& info);

 private:
  Napi::Value Exchange(const Napi::CallbackInfo& info);
  Napi::Value Peer(const Napi::CallbackInfo& info);
  // Frees the session immediately. The garbage collector cannot see the session's memory, and would free it too late.
  void Close(const Napi::CallbackInfo&) { session_.reset(); }

  std::unique_ptr<TlsSession> session_;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_TLS_H_
