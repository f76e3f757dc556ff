// The real logic of the fast path as a JavaScript object. The caller supplies the time, the journal and the link.
#ifndef SCRIPTORIUM_TEST_SIM_FAST_PATH_RULE_H_
#define SCRIPTORIUM_TEST_SIM_FAST_PATH_RULE_H_

#include <napi.h>

#include "addon/addon_values.h"
#include "link/fast_path.h"

namespace scriptorium::sim {

class FastPathRule final : public Napi::ObjectWrap<FastPathRule>, private FastPath::Effects {
  using Info = const Napi::CallbackInfo&;

 public:
  static Napi::Function Define(Napi::Env env) {
    return DefineClass(
        env, "FastPathRule",
        {InstanceMethod<&FastPathRule::Renew>("renew"), InstanceMethod<&FastPathRule::Take>("take"),
         InstanceMethod<&FastPathRule::Durable>("durable"), InstanceMethod<&FastPathRule::Report>("report")});
  }

  explicit FastPathRule(Info info) : ObjectWrap(info) {
    const Result<FastPath::Grant> grant = addon::ToGrant(info[0]);
    if (!grant.ok()) addon::Throw(info.Env(), grant.status());
    if (grant.ok()) rule_.emplace(grant.value(), static_cast<FastPath::Effects&>(*this));
  }

 private:
  static double NumberOf(const Napi::Value& value) { return value.IsEmpty() ? 0 : value.ToNumber().DoubleValue(); }

  void Renew(Info info) { rule_->Renew(NumberOf(info[0]), NumberOf(info[1])); }
  Napi::Value Report(Info info) { return addon::ToObject(info.Env(), rule_->Report(NumberOf(info[0]))); }

  // The effects come with each call. A reference to them would keep a whole simulated world alive.
  Napi::Value Take(Info info) {
    effects_ = info[0].As<Napi::Object>();
    return Napi::Boolean::New(info.Env(), rule_->Take(addon::ToBytes(info[1], "frame").value(), NumberOf(info[2])));
  }
  void Durable(Info info) {
    effects_ = info[0].As<Napi::Object>();
    rule_->Durable(NumberOf(info[1]), NumberOf(info[2]));
  }

  uint64_t Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) override {
    return NumberOf(Call("append", {Copy(batches), addon::ToNumber(Env(), headroom_bytes)}));
  }
  uint64_t SaveCommitHint(uint64_t index, uint64_t term) override {
    return NumberOf(Call("saveCommitHint", {addon::ToNumber(Env(), index), addon::ToNumber(Env(), term)}));
  }
  void Reply(std::span<const uint8_t> frame) override { Call("reply", {Copy(frame)}); }

  Napi::Value Copy(std::span<const uint8_t> bytes) {
    return Napi::Buffer<uint8_t>::Copy(Env(), bytes.data(), bytes.size());
  }
  Napi::Value Call(const char* name, std::initializer_list<napi_value> arguments) {
    return Env().IsExceptionPending() ? Napi::Value() : effects_.Get(name).As<Napi::Function>().Call(arguments);
  }

  std::optional<FastPath> rule_;
  Napi::Object effects_;
};

}  // namespace scriptorium::sim

#endif  // SCRIPTORIUM_TEST_SIM_FAST_PATH_RULE_H_
