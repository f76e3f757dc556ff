// Runs slow disk work, such as opening a journal, on Node's thread pool, and reports the result through a promise. The
// appends and reads of an open journal do not use this class.
#ifndef SCRIPTORIUM_ADDON_TASK_H_
#define SCRIPTORIUM_ADDON_TASK_H_

#include <napi.h>

#include <functional>
#include <utility>

#include "addon/addon_promise.h"
#include "addon/addon_values.h"

namespace scriptorium::addon {

// A task has two steps. First `work` runs on another thread, and returns a status. Then `value` runs on the JavaScript
// thread, and builds the result. The promise is resolved with that result, or rejected if `work` has failed.
// `value` runs even after a failure, so that it can clean up.
class Task final : public Napi::AsyncWorker {
 public:
  using Work = std::function<Status()>;
  using Value = std::function<Napi::Value(Napi::Env)>;

  static Napi::Value Start(Napi::Env env, Work work, Value value) {
    auto* task = new Task(env, std::move(work), std::move(value));
    const Napi::Value promise = task->deferred_.Promise();
    task->Queue();
    return promise;
  }

 protected:
  void Execute() override { status_ = work_(); }
  void OnOK() override {
    const Napi::HandleScope scope(Env());
    const Napi::Value value = value_(Env());
    if (status_.ok()) {
      deferred_.Resolve(value);
    } else {
      deferred_.Reject(ToError(Env(), status_).Value());
    }
  }

 private:
  Task(Napi::Env env, Work work, Value value)
      : AsyncWorker(env, "scriptorium"), deferred_(env), work_(std::move(work)), value_(std::move(value)) {}

  Deferred deferred_;
  Work work_;
  Value value_;
  Status status_;
};

// Returns a promise that is already rejected with `status`.
inline Napi::Value Rejected(Napi::Env env, const Status& status) {
  Deferred deferred(env);
  deferred.Reject(ToError(env, status).Value());
  return deferred.Promise();
}

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_TASK_H_
