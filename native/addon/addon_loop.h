// Watches a file descriptor in the event loop of Node.js, so that the journal learns of completed writes without an
// extra thread. Use only on the JavaScript thread. Stop() or the end of the environment deletes the object.
#ifndef SCRIPTORIUM_ADDON_LOOP_H_
#define SCRIPTORIUM_ADDON_LOOP_H_

#include <napi.h>
#include <uv.h>

#include <functional>

namespace scriptorium::addon {

class LoopWatch {
 public:
  // Calls `ready` while `descriptor` is readable. Returns null if the event loop accepts no more handles.
  static LoopWatch* Start(Napi::Env env, int descriptor, std::function<void(Napi::Env)> ready);
  // Sets whether this watch keeps the Node.js process alive. By default, the watch does not.
  void Reference(bool alive);
  // Calls `ready` once, after the event loop has handled what has arrived and before it sleeps.
  void Soon();
  // True if the event loop knows of nothing that it must do before it sleeps.
  bool IsIdle() const { return uv_backend_timeout(poll_.loop) != 0; }
  void Stop();

 private:
  LoopWatch(Napi::Env env, std::function<void(Napi::Env)> ready)
      : env_(env), context_(env, "scriptorium journal"), ready_(std::move(ready)) {}
  static void OnReadable(uv_poll_t* poll, int status, int events);
  void Call();
  static void OnEnvironmentEnd(napi_async_cleanup_hook_handle hook, void* watch);

  Napi::Env env_;
  Napi::AsyncContext context_;
  std::function<void(Napi::Env)> ready_;
  uv_poll_t poll_{};
  uv_idle_t soon_{};
  int open_handles_ = 2;
  napi_async_cleanup_hook_handle hook_ = nullptr;
  bool stopped_ = false;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_LOOP_H_
