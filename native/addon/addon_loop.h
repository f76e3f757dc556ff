// Watches a file descriptor in the event loop of Node.js, so that the addon can handle completed writes and network
// traffic without an extra thread. Use only on the JavaScript thread. The object deletes itself after Stop(), or when
// its Node.js environment (the main thread or a worker thread) exits.
#ifndef SCRIPTORIUM_ADDON_LOOP_H_
#define SCRIPTORIUM_ADDON_LOOP_H_

#include <napi.h>
#include <uv.h>

#include <functional>

namespace scriptorium::addon {

class LoopWatch {
 public:
  // `events` is a bit mask of UV_READABLE, UV_WRITABLE and kTimeout. It is 0 for a call that Soon() has requested.
  using Listener = std::function<void(Napi::Env, int events)>;
  static constexpr int kTimeout = 1 << 8;

  // Calls `ready` while `descriptor` is readable. Returns null if the event loop accepts no more handles.
  static LoopWatch* Start(Napi::Env env, int descriptor, Listener ready);
  // Sets which events of the descriptor to wait for: a mask of UV_READABLE and UV_WRITABLE, or 0 for none.
  void Await(int events);
  // Calls `ready` once after this time. The timer does not keep the process alive.
  void SetTimeout(uint64_t millis);
  void ClearTimeout() { uv_timer_stop(&timer_); }
  // Sets whether this watch keeps the Node.js process alive. By default, the watch does not.
  void Reference(bool alive);
  // Calls `ready` once in the next turn of the event loop, without waiting for the descriptor.
  void Soon();
  void Stop();

 private:
  LoopWatch(Napi::Env env, Listener ready) : env_(env), context_(env, "scriptorium"), ready_(std::move(ready)) {}
  static void OnEvents(uv_poll_t* poll, int status, int events);
  void Call(int events);
  static void OnEnvironmentEnd(napi_async_cleanup_hook_handle hook, void* watch);

  Napi::Env env_;
  Napi::AsyncContext context_;
  Listener ready_;
  uv_poll_t poll_{};
  uv_idle_t soon_{};
  uv_timer_t timer_{};
  int awaited_ = 0;
  int open_handles_ = 3;
  napi_async_cleanup_hook_handle hook_ = nullptr;
  bool stopped_ = false;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_LOOP_H_
