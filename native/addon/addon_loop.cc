#include "addon/addon_loop.h"

#include <memory>

namespace scriptorium::addon {

LoopWatch* LoopWatch::Start(Napi::Env env, int descriptor, std::function<void(Napi::Env)> ready) {
  uv_loop_t* loop = nullptr;
  if (napi_get_uv_event_loop(env, &loop) != napi_ok) return nullptr;
  std::unique_ptr<LoopWatch> watch(new LoopWatch(env, std::move(ready)));
  watch->poll_.data = watch.get();
  if (uv_poll_init(loop, &watch->poll_, descriptor) != 0) return nullptr;
  LoopWatch* started = watch.release();
  uv_idle_init(loop, &started->soon_);
  started->soon_.data = started;
  uv_unref(reinterpret_cast<uv_handle_t*>(&started->poll_));
  uv_poll_start(&started->poll_, UV_READABLE, OnReadable);
  napi_add_async_cleanup_hook(env, OnEnvironmentEnd, started, &started->hook_);
  return started;
}

void LoopWatch::Reference(bool alive) {
  auto* handle = reinterpret_cast<uv_handle_t*>(&poll_);
  alive ? uv_ref(handle) : uv_unref(handle);
}

void LoopWatch::Soon() {
  uv_idle_start(&soon_, [](uv_idle_t* soon) {
    uv_idle_stop(soon);
    static_cast<LoopWatch*>(soon->data)->Call();
  });
}

void LoopWatch::Stop() {
  if (stopped_) return;
  stopped_ = true;
  const uv_close_cb closed = [](uv_handle_t* handle) {
    auto* watch = static_cast<LoopWatch*>(handle->data);
    if (--watch->open_handles_ > 0) return;
    const napi_async_cleanup_hook_handle hook = watch->hook_;
    delete watch;
    // Remove the shutdown hook last, because Node.js may exit as soon as the hook is removed.
    napi_remove_async_cleanup_hook(hook);
  };
  uv_close(reinterpret_cast<uv_handle_t*>(&poll_), closed);
  uv_close(reinterpret_cast<uv_handle_t*>(&soon_), closed);
}

void LoopWatch::OnEnvironmentEnd(napi_async_cleanup_hook_handle, void* watch) {
  static_cast<LoopWatch*>(watch)->Stop();
}

void LoopWatch::OnReadable(uv_poll_t* poll, int, int) { static_cast<LoopWatch*>(poll->data)->Call(); }

void LoopWatch::Call() {
  const Napi::Env env = env_;
  const Napi::HandleScope handles(env);
  const Napi::CallbackScope scope(env, context_);
  ready_(env);
  // An error thrown by a JavaScript listener becomes an uncaught exception, as in any other event loop callback.
  if (env.IsExceptionPending()) napi_fatal_exception(env, env.GetAndClearPendingException().Value());
}

}  // namespace scriptorium::addon
