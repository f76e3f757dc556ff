// A TLS session (link/tls.h) as a JavaScript object. JavaScript carries its bytes during the handshake and the upgrade,
// checks the peer's certificate, and then hands the session to a native link.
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
  // Takes the session out of `value`. Returns null unless that is an object of this class with an established one.
  static std::unique_ptr<TlsSession> Take(const Napi::Value& value);

  explicit NativeTlsSession(const Napi::CallbackInfo& info);

 private:
  Napi::Value Exchange(const Napi::CallbackInfo& info);
  Napi::Value Peer(const Napi::CallbackInfo& info);
  // The garbage collector does not know how much memory a session takes.
  void Close(const Napi::CallbackInfo&) { session_.reset(); }

  std::unique_ptr<TlsSession> session_;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_TLS_H_
