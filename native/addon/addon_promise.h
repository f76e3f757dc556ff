// Wraps a JavaScript promise that the addon's C++ code settles later. Node-API cannot create a promise while the
// JavaScript thread is being terminated. In that case, the methods of the wrapper do nothing.
#ifndef SCRIPTORIUM_ADDON_PROMISE_H_
#define SCRIPTORIUM_ADDON_PROMISE_H_

#include <napi.h>

namespace scriptorium::addon {

class Deferred {
 public:
  explicit Deferred(Napi::Env env) : env_(env) {
    if (napi_create_promise(env, &deferred_, &promise_) != napi_ok) deferred_ = nullptr;
  }
  // The promise is valid only in the Node-API handle scope in which this object was created.
  Napi::Value Promise() const { return deferred_ == nullptr ? Napi::Value() : Napi::Value(env_, promise_); }
  void Resolve(napi_value value) {
    if (deferred_ != nullptr) (void)napi_resolve_deferred(env_, deferred_, value);
  }
  void Reject(napi_value value) {
    if (deferred_ != nullptr) (void)napi_reject_deferred(env_, deferred_, value);
  }

 private:
  Napi::Env env_;
  napi_deferred deferred_ = nullptr;
  napi_value promise_ = nullptr;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_PROMISE_H_
