// Implements LoopWatch (addon_loop.h) with three libuv handles: a poll, an idle handle for Soon(), and a timer.
#include "addon/addon_loop.h"

#include <memory>
#include <utility>

namespace scriptorium::addon {

LoopWatch* LoopWatch::Start(Napi::Env env, int descriptor, Listener ready) {
  uv_loop_t* loop = nullptr;
  if (napi_get_uv_event_loop(env, &loop) != napi_ok) return nullptr;
  std::unique_ptr<LoopWatch> watch(new LoopWatch(env, std::move(ready)));
  watch->poll_.data = watch.get();
  if (uv_poll_init(loop, &watch->poll_, descriptor) != 0) return nullptr;
  LoopWatch* started = watch.release();
  uv_idle_init(loop, &started->soon_);
  started->soon_.data = started;
  uv_unref(reinterpret_cast<uv_handle_t*>(&started->poll_));
  uv_timer_init(loop, &started->timer_);
  started->timer_.data = started;
  uv_unref(reinterpret_cast<uv_handle_t*>(&started->timer_));
  started->Await(UV_READABLE);
  napi_add_async_cleanup_hook(env, OnEnvironmentEnd, started, &started->hook_);
  return started;
}

void LoopWatch::Await(int events) {
  // Restart the poll only if the events have changed, because each restart costs system calls.
  if (!stopped_ && std::exchange(awaited_, events) != events) uv_poll_start(&poll_, events, OnEvents);
}

void LoopWatch::SetTimeout(uint64_t millis) {
  uv_timer_start(
      &timer_, [](uv_timer_t* timer) { static_cast<LoopWatch*>(timer->data)->Call(kTimeout); }, millis, 0);
}

void LoopWatch::Reference(bool alive) {
  auto* handle = reinterpret_cast<uv_handle_t*>(&poll_);
  alive ? uv_ref(handle) : uv_unref(handle);
}

void LoopWatch::Soon() {
  if (stopped_) return;
  uv_idle_start(&soon_, [](uv_idle_t* soon) {
    uv_idle_stop(soon);
    static_cast<LoopWatch*>(soon->data)->Call(0);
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
  uv_close(reinterpret_cast<uv_handle_t*>(&timer_), closed);
}

void LoopWatch::OnEnvironmentEnd(napi_async_cleanup_hook_handle, void* watch) {
  static_cast<LoopWatch*>(watch)->Stop();
}

void LoopWatch::OnEvents(uv_poll_t* poll, int status, int events) {
  auto* watch = static_cast<LoopWatch*>(poll->data);
  // After a socket error, libuv stops watching the socket. Report the awaited events as ready, so that the listener
  // reads or writes, and gets the error from that call.
  watch->Call(status < 0 ? std::exchange(watch->awaited_, 0) : events);
}

void LoopWatch::Call(int events) {
  const Napi::Env env = env_;
  const Napi::HandleScope handles(env);
  const Napi::CallbackScope scope(env, context_);
  ready_(env, events);
  // An error thrown by a JavaScript listener becomes an uncaught exception, as in any other event loop callback.
  if (env.IsExceptionPending()) napi_fatal_exception(env, env.GetAndClearPendingException().Value());
}

}  // namespace scriptorium::addon
