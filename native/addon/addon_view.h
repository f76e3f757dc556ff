// Exposes JournalView (journal/journal_view.h), a read-only view of a journal, to JavaScript. After close(), the view's
// memory is freed as soon as the last running call has ended.
//
// JavaScript must not call a method that looks at the index while refresh() is running, or it would block until then.
#ifndef SCRIPTORIUM_ADDON_VIEW_H_
#define SCRIPTORIUM_ADDON_VIEW_H_

#include <atomic>

#include "addon/addon_index.h"
#include "addon/addon_task.h"
#include "journal/journal_view.h"

namespace scriptorium::addon {

class NativeView final : public Napi::ObjectWrap<NativeView> {
 public:
  static Napi::Function Class(Napi::Env env) {
    return DefineClass(
        env, "NativeView",
        {InstanceMethod<&NativeView::Open>("open"), InstanceMethod<&NativeView::Close>("close"),
         InstanceMethod<&NativeView::Refresh>("refresh"), InstanceMethod<&NativeView::Extent>("extent"),
         InstanceMethod<&NativeView::Read>("read"), InstanceMethod<&NativeView::BeginPass>("beginPass"),
         InstanceMethod<&NativeView::ReadPass>("readPass"), InstanceMethod<&NativeView::CopyTo>("copyTo"),
         InstanceMethod<&NativeView::CopiedShare>("copiedShare")});
  }
  using ObjectWrap::ObjectWrap;

 private:
  using View = std::shared_ptr<JournalView>;
  // What this object shares with its tasks, which may outlive it.
  struct Shared {
    View view;  // Null unless the view is open. Only the JavaScript thread uses this field.
    std::atomic<bool> is_closed{false};
    std::atomic<double> copied_share{0};
  };

  static Status Closed() { return Status(Code::kClosed, "the log was closed"); }

  static Napi::Object StateOf(Napi::Env env, const LogIndex& index, uint64_t sublog) {
    Napi::Object state = addon::ToObject(env, index.Find(sublog).Summary());
    state["sublog"] = addon::ToNumber(env, sublog);
    return state;
  }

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
        [opened, shared = shared_](Napi::Env env) -> Napi::Value {
          if (*opened == nullptr) return env.Null();
          if (!shared->is_closed) shared->view = *opened;
          Napi::Array states = Napi::Array::New(env);
          (*opened)->VisitIndex([&](const LogIndex& index, Position) {
            uint32_t count = 0;
            for (const auto& [sublog, log] : index.sublogs()) states[count++] = StateOf(env, index, sublog);
          });
          Napi::Object found = Napi::Object::New(env);
          found["identity"] = addon::ToObject(env, (*opened)->identity());
          found["sublogs"] = states;
          return found;
        });
  }

  void Close(const Napi::CallbackInfo&) {
    shared_->view.reset();
    shared_->is_closed = true;
  }

  // JavaScript: refresh(). Resolves with the state of each sublog that has changed. A state has `cutFrom` if entries
  // from that index on may have been replaced.
  Napi::Value Refresh(const Napi::CallbackInfo& info) {
    const View view = shared_->view;
    if (view == nullptr) return Rejected(info.Env(), Closed());
    auto changes = std::make_shared<LogIndex::Changes>();
    return Task::Start(
        info.Env(),
        [view, changes] {
          Result<LogIndex::Changes> found = view->Refresh();
          if (found.ok()) *changes = std::move(found.value());
          return found.status();
        },
        [view, changes](Napi::Env env) -> Napi::Value {
          Napi::Array states = Napi::Array::New(env);
          view->VisitIndex([&](const LogIndex& index, Position) {
            uint32_t count = 0;
            for (const auto& [sublog, cut_from] : *changes) {
              Napi::Object state = StateOf(env, index, sublog);
              if (cut_from != LogIndex::kNoCut) state["cutFrom"] = addon::ToNumber(env, cut_from);
              states[count++] = state;
            }
          });
          return states;
        });
  }

  Napi::Value Extent(const Napi::CallbackInfo& info) {
    return shared_->view == nullptr ? Throw(info.Env(), Closed()) : FindExtent(*shared_->view, info);
  }

  // JavaScript: read(sublog, fromIndex, maxBytes, memory, isUnstamped). See NativeJournal::Read().
  Napi::Value Read(const Napi::CallbackInfo& info) {
    if (shared_->view == nullptr) return Rejected(info.Env(), Closed());
    const Result<ReadRequest> request = ToReadRequest(info);
    if (!request.ok()) return Rejected(info.Env(), request.status());
    const ReadRequest& from = request.value();
    Result<ReadPlan> plan = shared_->view->VisitIndex([&](const LogIndex& index, Position end) {
      return PlanFrom(index, end, from.sublog, from.index, from.max_bytes, false);
    });
    if (plan.ok()) plan.value().is_unstamped = IsTrue(info[4]);
    return ReadPlanned(info.Env(), std::move(plan), info[3]);
  }

  Napi::Value BeginPass(const Napi::CallbackInfo& info) {
    return shared_->view == nullptr ? Throw(info.Env(), Closed()) : addon::BeginPass(*shared_->view, info.Env());
  }

  Napi::Value ReadPass(const Napi::CallbackInfo& info) {
    if (shared_->view == nullptr) return Rejected(info.Env(), Closed());
    return ReadPlanned(info.Env(), PlanPass(*shared_->view, info), info.Env().Undefined());
  }

  Napi::Value ReadPlanned(Napi::Env env, Result<ReadPlan> plan, const Napi::Value& memory) {
    if (!plan.ok()) return Rejected(env, plan.status());
    Napi::Uint8Array bytes = MemoryFor(env, memory, plan.value().bytes);
    // The allocation fails while the JavaScript thread is being terminated. The result is then no longer needed.
    if (bytes.IsEmpty()) return env.Undefined();
    const auto kept = std::make_shared<Napi::Reference<Napi::Uint8Array>>(Napi::Persistent(bytes));
    return Task::Start(
        env, [view = shared_->view, to = bytes.Data(), plan = std::move(plan.value())] { return view->Read(plan, to); },
        [kept](Napi::Env) -> Napi::Value { return kept->Value(); });
  }

  // JavaScript: copyTo(directory). Resolves with the durability warning of that directory. close() abandons the copy.
  Napi::Value CopyTo(const Napi::CallbackInfo& info) {
    const Result<std::string> directory = ToDirectory(info[0]);
    if (!directory.ok()) return Rejected(info.Env(), directory.status());
    if (shared_->view == nullptr) return Rejected(info.Env(), Closed());
    const auto warning = std::make_shared<std::string>();
    return Task::Start(
        info.Env(),
        [view = shared_->view, shared = shared_, directory, warning] {
          const Status status = view->CopyTo(directory.value(), [&](uint64_t copied_bytes, uint64_t total_bytes) {
            shared->copied_share = static_cast<double>(copied_bytes) / static_cast<double>(total_bytes);
            return !shared->is_closed;
          });
          const Result<Volume> volume = PosixFileSystem().Describe(directory.value());
          if (volume.ok()) *warning = volume.value().durability_warning;
          return status;
        },
        [warning](Napi::Env env) { return Napi::String::New(env, *warning); });
  }

  // JavaScript: copiedShare(). Returns how much of its work copyTo() has done, from 0 to 1.
  Napi::Value CopiedShare(const Napi::CallbackInfo& info) {
    return Napi::Number::New(info.Env(), shared_->copied_share);
  }

  const std::shared_ptr<Shared> shared_ = std::make_shared<Shared>();
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_VIEW_H_
