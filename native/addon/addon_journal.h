// Exposes a Journal (journal/journal.h) to JavaScript, and brings the journal's events to the JavaScript thread.
//
// With io_uring, the JavaScript thread submits the writes (in Drive()), and the event loop watches the ring for
// completions. In the other write modes, a thread of the journal writes, and wakes JavaScript through a thread-safe
// function of Node-API. At most one call of that function is queued, and one call can report many events.
//
// While the fast path (link/fast_path.h) has a grant, the fast path's thread watches the ring in place of the event
// loop. A completed write then wakes JavaScript only if JavaScript is waiting for a record: one that it appended
// itself, or one that was still unfinished when the grant of its log ended. So a log without a grant hears of all its
// records, whichever other logs have grants.
#ifndef SCRIPTORIUM_ADDON_JOURNAL_H_
#define SCRIPTORIUM_ADDON_JOURNAL_H_

#include <napi.h>

#include <atomic>
#include <map>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "addon/addon_links.h"
#include "addon/addon_loop.h"
#include "addon/addon_promise.h"
#include "addon/addon_values.h"
#include "journal/journal.h"
#include "journal/read_queue.h"
#include "link/fast_path_thread.h"

namespace scriptorium::addon {

class NativeJournal;
void OnWake(Napi::Env env, Napi::Function, NativeJournal* journal, void*);
using Wake = Napi::TypedThreadSafeFunction<NativeJournal, void, &OnWake>;

// Call open() first and close() last. An open journal is never garbage-collected.
class NativeJournal final : public Napi::ObjectWrap<NativeJournal>, private JournalListener {
 public:
  static Napi::Function Class(Napi::Env env) {
    return DefineClass(env, "NativeJournal",
                       {InstanceMethod<&NativeJournal::Open>("open"),
                        InstanceMethod<&NativeJournal::Close>("close"),
                        InstanceMethod<&NativeJournal::Append>("append"),
                        InstanceMethod<&NativeJournal::Flush>("flush"),
                        InstanceMethod<&NativeJournal::FinishAndAppend>("finishAndAppend"),
                        InstanceMethod<&NativeJournal::GrantFastPath>("grantFastPath"),
                        InstanceMethod<&NativeJournal::RenewFastPath>("renewFastPath"),
                        InstanceMethod<&NativeJournal::RevokeFastPath>("revokeFastPath"),
                        InstanceMethod<&NativeJournal::OfferToFastPath>("offerToFastPath"),
                        InstanceMethod<&NativeJournal::Admits>("admits"),
                        InstanceMethod<&NativeJournal::SaveHardState>("saveHardState"),
                        InstanceMethod<&NativeJournal::TruncateSuffix>("truncateSuffix"),
                        InstanceMethod<&NativeJournal::TruncatePrefix>("truncatePrefix"),
                        InstanceMethod<&NativeJournal::SaveCommitHint>("saveCommitHint"),
                        InstanceMethod<&NativeJournal::Apply>("apply"),
                        InstanceMethod<&NativeJournal::Read>("read"),
                        InstanceMethod<&NativeJournal::Extent>("extent"),
                        InstanceMethod<&NativeJournal::BeginPass>("beginPass"),
                        InstanceMethod<&NativeJournal::ReadPass>("readPass"),
                        InstanceMethod<&NativeJournal::SublogState>("sublog"),
                        InstanceMethod<&NativeJournal::Sublogs>("sublogs"),
                        InstanceMethod<&NativeJournal::CanTruncateFrom>("canTruncateFrom"),
                        InstanceMethod<&NativeJournal::FindBulk>("findBulk"),
                        InstanceMethod<&NativeJournal::PrepareWhileIdle>("prepareWhileIdle"),
                        InstanceMethod<&NativeJournal::GiveUpFreeSegments>("giveUpFreeSegments"),
                        InstanceMethod<&NativeJournal::Reclaim>("reclaim"),
                        InstanceMethod<&NativeJournal::Repair>("repair"),
                        InstanceMethod<&NativeJournal::MarkLost>("markLost"),
                        InstanceMethod<&NativeJournal::HoldSegments>("holdSegments"),
                        InstanceMethod<&NativeJournal::Damage>("damage"),
                        InstanceMethod<&NativeJournal::Stats>("stats")});
  }

  explicit NativeJournal(const Napi::CallbackInfo& info) : ObjectWrap(info) {
    if (Status status = ReadOptions(info[0].As<Napi::Object>()); !status.ok()) {
      Throw(info.Env(), status);
      return;
    }
    on_durable_ = Napi::Persistent(info[1].As<Napi::Function>());
    on_failure_ = Napi::Persistent(info[2].As<Napi::Function>());
    on_damage_ = Napi::Persistent(info[3].As<Napi::Function>());
    on_space_ = Napi::Persistent(info[4].As<Napi::Function>());
    on_blocked_on_space_ = Napi::Persistent(info[5].As<Napi::Function>());
  }

  ~NativeJournal() override { ShutDown(); }

  // Reports the pending events to the JavaScript listeners. Runs on the JavaScript thread.
  void Deliver(Napi::Env env);

 private:
  struct PendingRead {
    Deferred deferred;
    Napi::Reference<Napi::Uint8Array> bytes;
  };
  struct AnsweredRead {
    PendingRead* read;
    Status status;
  };
  // A link that is lent to the fast path.
  struct Loan {
    std::shared_ptr<Link> link;
    Napi::FunctionReference on_handed_back;
  };
  // What JavaScript can still ask for after close(), when the journal's memory and descriptors have been freed.
  struct FinalState {
    JournalStats stats;
    std::vector<uint64_t> sublogs;
    std::map<uint64_t, SublogSummary> summaries;
    std::vector<DamagedRange> damage;
  };
  void FreeJournal();
  Status ReadOptions(const Napi::Object& given);
  Status ReadWriteOptions(const Napi::Object& given);

  // The journal calls these listener methods from any thread, including the JavaScript thread.
  void OnDurable(uint64_t write_sequence) override {
    const bool is_taken = fast_path_.OnDurable(write_sequence);
    if (is_taken) counted_write_sequence_ = write_sequence;
    durable_write_sequence_ = write_sequence;
    // Do not wake JavaScript if the fast path has handled the event, and JavaScript already knows that all of its own
    // records are durable.
    if (is_taken && last_write_sequence_ <= delivered_write_sequence_) return;
    // No wake-up is needed inside Drive() on the JavaScript thread, because the caller of Drive() delivers the event.
    if (std::this_thread::get_id() != thread_ || !driving_) WakeUp();
  }
  void OnFailure(const Status& status) override {
    fast_path_.OnFailure();
    {
      const std::lock_guard lock(mutex_);
      failure_ = status;
    }
    WakeUp();
  }
  void OnDamage(const DamagedRange& range) override {
    {
      const std::lock_guard lock(mutex_);
      damage_.push_back(range);
    }
    WakeUp();
  }
  void OnSpace() override {
    space_changed_ = true;
    blocked_on_space_ = true;  // This flag only asks Deliver() to check whether records are waiting for disk space.
    WakeUp();
  }
  void OnBlockedOnSpace() override {
    blocked_on_space_ = true;
    WakeUp();
  }
  void OnDriveable() override {
    driveable_ = true;
    WakeUp();
  }
  void WakeUp() {
    if (!is_wake_queued_.exchange(true)) wake_.NonBlockingCall();
  }
  // Submits the waiting writes and handles the completed ones, on the JavaScript thread.
  void Drive();
  FastPathThread::Revoked Revoke(uint64_t sublog);
  void RevokeAll() {
    while (!loans_.empty()) Revoke(loans_.begin()->first);
  }
  Napi::Value Report(Napi::Env env, const FastPath::Progress& progress);

  void DeliverHandedBack(Napi::Env env);
  void DeliverReads(Napi::Env env);
  void DeliverDamage(Napi::Env env);
  void DeliverSpace(Napi::Env env);
  // Keeps the Node.js process alive while a read or an append waits for its result.
  void UpdateReference(Napi::Env env);

  Napi::Value Open(const Napi::CallbackInfo& info);
  Napi::Value Close(const Napi::CallbackInfo& info);
  Napi::Value Append(const Napi::CallbackInfo& info);
  Napi::Value FinishAndAppend(const Napi::CallbackInfo& info);
  Napi::Value GrantFastPath(const Napi::CallbackInfo& info);
  Napi::Value RenewFastPath(const Napi::CallbackInfo& info);
  Napi::Value RevokeFastPath(const Napi::CallbackInfo& info);
  Napi::Value OfferToFastPath(const Napi::CallbackInfo& info);
  Napi::Value Admits(const Napi::CallbackInfo& info);
  Napi::Value Flush(const Napi::CallbackInfo& info);
  Napi::Value SaveHardState(const Napi::CallbackInfo& info);
  Napi::Value TruncateSuffix(const Napi::CallbackInfo& info);
  // JavaScript: canTruncateFrom(sublog, fromIndex). Returns whether truncateSuffix accepts that index.
  Napi::Value CanTruncateFrom(const Napi::CallbackInfo& info);
  Napi::Value TruncatePrefix(const Napi::CallbackInfo& info);
  Napi::Value SaveCommitHint(const Napi::CallbackInfo& info);
  using IndexTermCall = Result<uint64_t> (Journal::*)(uint64_t, IndexTerm);
  Napi::Value SaveIndexTerm(const Napi::CallbackInfo& info, IndexTermCall call);
  Napi::Value Apply(const Napi::CallbackInfo& info);
  Napi::Value Read(const Napi::CallbackInfo& info);
  Napi::Value Extent(const Napi::CallbackInfo& info);
  Napi::Value BeginPass(const Napi::CallbackInfo& info);
  Napi::Value ReadPass(const Napi::CallbackInfo& info);
  Napi::Value ReadPlanned(Napi::Env env, Result<ReadPlan> plan, const Napi::Value& memory);
  Napi::Value SublogState(const Napi::CallbackInfo& info);
  Napi::Value FindBulk(const Napi::CallbackInfo& info);
  void Reclaim(const Napi::CallbackInfo& info);
  void PrepareWhileIdle(const Napi::CallbackInfo& info);
  void GiveUpFreeSegments(const Napi::CallbackInfo& info);
  Napi::Value Sublogs(const Napi::CallbackInfo& info);
  Napi::Value Repair(const Napi::CallbackInfo& info);
  Napi::Value MarkLost(const Napi::CallbackInfo& info);
  void HoldSegments(const Napi::CallbackInfo& info);
  Napi::Value Damage(const Napi::CallbackInfo& info);
  Napi::Value Stats(const Napi::CallbackInfo& info);

  Napi::Value WriteSequence(Napi::Env env, const Result<uint64_t>& write_sequence);
  void AwaitDurable(Napi::Env env, uint64_t write_sequence);
  bool CheckOpen(Napi::Env env) {
    if (!usable_) Throw(env, Status(Code::kClosed, "the journal is not open"));
    return usable_;
  }
  // Like CheckOpen(), but also accepts a journal that was closed since, so that JavaScript can still read its state.
  bool CheckRecovered(Napi::Env env) {
    if (!recovered_) Throw(env, Status(Code::kClosed, "the journal has not been opened"));
    return recovered_;
  }
  void ShutDown() {
    usable_ = false;
    StopWatching();
    RevokeAll();
    if (reads_ != nullptr) reads_->Stop();
    if (journal_ != nullptr) (void)journal_->Close();
    fast_path_.Stop();
  }
  void StopWatching() {
    if (watch_ != nullptr) std::exchange(watch_, nullptr)->Stop();
  }
  static void OnEnvironmentEnd(void* self) { static_cast<NativeJournal*>(self)->ShutDown(); }
  // Releases everything that keeps this object alive, after the journal was closed or has failed to open.
  void ReleaseHandles(Napi::Env env) {
    napi_remove_env_cleanup_hook(env, OnEnvironmentEnd, this);
    wake_.Release();
    // The listeners refer back to this object, so holding them would keep it from being garbage-collected.
    for (auto* listener : {&on_durable_, &on_failure_, &on_damage_, &on_space_, &on_blocked_on_space_})
      listener->Reset();
  }

  OpenOptions options_;
  Napi::FunctionReference on_durable_;
  Napi::FunctionReference on_failure_;
  Napi::FunctionReference on_damage_;
  Napi::FunctionReference on_space_;
  Napi::FunctionReference on_blocked_on_space_;
  std::atomic<bool> handed_back_{false};
  FastPathThread fast_path_{[this] {
    handed_back_ = true;
    WakeUp();
  }};
  std::map<uint64_t, Loan> loans_;    // By sublog. There is one for each grant.
  std::unique_ptr<Journal> journal_;  // Null before open() has succeeded, and after close() has ended.
  FinalState final_{};
  std::unique_ptr<ReadQueue> reads_;
  bool opened_ = false;                                // True once open() was called.
  bool recovered_ = false;                             // True once open() has succeeded. Stays true after close().
  bool usable_ = false;                                // True from a successful open() until close().
  bool referenced_ = false;                            // True while this journal keeps the process alive.
  std::atomic<uint64_t> last_write_sequence_{0};       // The last record that JavaScript has to hear of.
  std::atomic<uint64_t> delivered_write_sequence_{0};  // The last record that JavaScript knows to be durable.
  bool failure_delivered_ = false;
  size_t pending_reads_ = 0;

  const std::thread::id thread_ = std::this_thread::get_id();
  bool driving_ = false;        // True while the JavaScript thread writes blocks to disk in Drive().
  LoopWatch* watch_ = nullptr;  // Watches the ring for completed writes. Null if a thread of the journal writes.
  std::atomic<bool> driveable_{false};
  std::atomic<bool> space_changed_{false};
  std::atomic<bool> blocked_on_space_{false};
  bool lacked_space_ = false;  // True if the last report to JavaScript said that the disk is full.
  Wake wake_;
  std::atomic<bool> is_wake_queued_{false};  // True while a call of `wake_` is queued.
  std::atomic<uint64_t> durable_write_sequence_{0};
  std::atomic<uint64_t> counted_write_sequence_{0};  // The last sync whose duration the fast path reports.
  std::mutex mutex_;                                 // Guards the fields below, which the journal's threads write.
  Status failure_;
  std::vector<AnsweredRead> answered_;
  std::vector<DamagedRange> damage_;  // Damaged ranges not yet reported to JavaScript.
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_JOURNAL_H_
