// Exposes JournalView (journal/journal_view.h), a read-only view of a journal, to JavaScript. After close(), the view's
// memory is freed as soon as the last running read has ended.
#ifndef SCRIPTORIUM_ADDON_VIEW_H_
#define SCRIPTORIUM_ADDON_VIEW_H_

#include "addon/addon_task.h"
#include "journal/journal_view.h"

namespace scriptorium::addon {

class NativeView final : public Napi::ObjectWrap<NativeView> {
 public:
  static Napi::Function Class(Napi::Env env) {
    return DefineClass(env, "NativeView",
                       {InstanceMethod<&NativeView::Open>("open"), InstanceMethod<&NativeView::Close>("close"),
                        InstanceMethod<&NativeView::Read>("read")});
  }
  using ObjectWrap::ObjectWrap;

 private:
  using View = std::shared_ptr<JournalView>;

  // JavaScript: open(directory, scribeId). Resolves with the identity, and the state of each sublog. If `scribeId` is
  // null, the directory may have any owner.
  Napi::Value Open(const Napi::CallbackInfo& info) {
    const Result<std::string> directory = ToDirectory(info[0]);
    const bool has_owner = !info[1].IsNull();
    const Result<std::string> owner = has_owner ? ToScribeId(info[1]) : std::string();
    if (!directory.ok() || !owner.ok()) return Rejected(info.Env(), owner.ok() ? directory.status() : owner.status());
    auto opened = std::make_shared<View>();
    return Task::Start(
        info.Env(),
        [opened, directory, owner, has_owner] {
          ExpectedIdentity expected;
          if (has_owner) expected.scribe_id = owner.value();
          const Result<View> view = JournalView::Open(PosixFileSystem(), directory.value(), expected);
          if (view.ok()) *opened = view.value();
          return view.status();
        },
        [opened, view = view_](Napi::Env env) -> Napi::Value {
          *view = *opened;
          Napi::Array states = Napi::Array::New(env);
          if (*view == nullptr) return env.Null();
          uint32_t count = 0;
          for (const auto& [sublog, log] : (*view)->index().sublogs()) {
            Napi::Object state = addon::ToObject(env, log);
            state["sublog"] = addon::ToNumber(env, sublog);
            states[count++] = state;
          }
          Napi::Object found = Napi::Object::New(env);
          found["identity"] = addon::ToObject(env, (*view)->identity());
          found["sublogs"] = states;
          return found;
        });
  }

  void Close(const Napi::CallbackInfo&) { view_->reset(); }

  // JavaScript: read(sublog, index, maxBytes, isLastIndex, isUnstamped). Resolves with whole batches. The batch that
  // contains `index` is the last of them if `isLastIndex` is true, and the first otherwise.
  Napi::Value Read(const Napi::CallbackInfo& info) {
    const View view = *view_;
    if (view == nullptr) return Rejected(info.Env(), Status(Code::kClosed, "the log was closed"));
    const Result<ReadRequest> request = ToReadRequest(info);
    if (!request.ok()) return Rejected(info.Env(), request.status());
    const auto [sublog, index, max_bytes] = request.value();
    Result<ReadPlan> plan = IsTrue(info[3]) ? PlanThrough(view->index(), view->end(), sublog, index, max_bytes)
                                            : PlanFrom(view->index(), view->end(), sublog, index, max_bytes, false);
    if (!plan.ok()) return Rejected(info.Env(), plan.status());
    plan.value().is_unstamped = IsTrue(info[4]);
    auto bytes = std::make_shared<std::vector<uint8_t>>(plan.value().bytes);
    return Task::Start(
        info.Env(), [view, bytes, plan = std::move(plan.value())] { return view->Read(plan, bytes->data()); },
        [bytes](Napi::Env env) -> Napi::Value {
          Napi::Uint8Array copy = Napi::Uint8Array::New(env, bytes->size());
          if (!copy.IsEmpty()) std::copy(bytes->begin(), bytes->end(), copy.Data());
          return copy;
        });
  }

  // Points to the open view, or to null. The task that opens the view shares this pointer, because the task may outlive
  // this object.
  const std::shared_ptr<View> view_ = std::make_shared<View>();
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_VIEW_H_
