// Implements NativeJournal (addon_journal.h). Unless a comment says otherwise, this code runs on the JavaScript thread.
//
// The journal's events, such as a completed write, can arise on any thread. The JournalListener methods in
// addon_journal.h store each event and call WakeUp(). WakeUp() queues a call of Deliver() on the JavaScript thread, and
// Deliver() passes the stored events to the JavaScript listeners.
#include "addon/addon_journal.h"

#include <utility>

#include "addon/addon_index.h"
#include "addon/addon_task.h"
#include "base/assert.h"

namespace scriptorium::addon {
namespace {

constexpr uint64_t kDefaultScrubBytesPerSecond = 4 << 20;

// Reads the options maxBlockBytes and blocksInFlight from `given`. An absent option leaves its output unchanged.
Status ReadBlockLimits(const Napi::Object& given, size_t* max_block_bytes, uint32_t* blocks_in_flight) {
  uint64_t bytes = *max_block_bytes;
  uint64_t blocks = *blocks_in_flight;
  if (Status status = ReadInteger(given, "maxBlockBytes", 64 << 10, 4 << 20, &bytes); !status.ok()) return status;
  if (Status status = ReadInteger(given, "blocksInFlight", 1, kMaxBlocksInFlight, &blocks); !status.ok()) return status;
  *max_block_bytes = bytes;
  *blocks_in_flight = static_cast<uint32_t>(blocks);
  return Status();
}

// Reads the optional argument that names the sublog with which a batch is stamped (see Journal::Append()).
Result<std::optional<uint64_t>> ToStamp(const Napi::Value& value) {
  if (value.IsUndefined()) return std::optional<uint64_t>();
  const Result<uint64_t> sublog = ToInteger(value, "sublog");
  if (!sublog.ok()) return sublog.status();
  return std::optional(sublog.value());
}

}  // namespace

Status NativeJournal::ReadOptions(const Napi::Object& given) {
  Result<std::string> directory = ToDirectory(given.Get("directory"));
  if (!directory.ok()) return directory.status();
  options_.directory = directory.value();
  if (const Napi::Value id = given.Get("clusterId"); !id.IsUndefined()) {
    Result<Id128> value = ToId(id, "clusterId");
    if (!value.ok()) return value.status();
    options_.expected.cluster_id = value.value();
  }
  if (const Napi::Value id = given.Get("storageUuid"); !id.IsUndefined()) {
    Result<Id128> value = ToId(id, "storageUuid");
    if (!value.ok()) return value.status();
    options_.expected.storage_uuid = value.value();
  }
  if (const Napi::Value id = given.Get("scribeId"); !id.IsUndefined()) {
    Result<std::string> value = ToScribeId(id);
    if (!value.ok()) return value.status();
    options_.expected.scribe_id = value.value();
  }
  uint64_t pending_bytes = options_.max_pending_bytes;
  if (Status status =
          ReadInteger(given, "segmentBytes", kMinOfferedSegmentBytes, kMaxSegmentBytes, &options_.segment_bytes);
      !status.ok()) {
    return status;
  }
  if (options_.segment_bytes % kMaxAlignment != 0) {
    return BadArgument("segmentBytes must be a multiple of 65536");
  }
  if (Status status = ReadBlockLimits(given, &options_.max_block_bytes, &options_.blocks_in_flight); !status.ok()) {
    return status;
  }
  if (Status status = ReadInteger(given, "maxPendingBytes", 8 << 20, 1 << 30, &pending_bytes); !status.ok()) {
    return status;
  }
  options_.scrub_bytes_per_second = kDefaultScrubBytesPerSecond;
  if (Status status = ReadInteger(given, "scrubBytesPerSecond", 0, 1 << 30, &options_.scrub_bytes_per_second);
      !status.ok()) {
    return status;
  }
  uint64_t free_segments = options_.max_free_segments;
  if (Status status = ReadInteger(given, "freeSegments", 0, 64, &free_segments); !status.ok()) return status;
  options_.max_free_segments = static_cast<uint32_t>(free_segments);
  options_.max_pending_bytes = pending_bytes;
  options_.is_extended = IsTrue(given.Get("isExtended"));
  options_.keeps_reserve = IsTrue(given.Get("keepsReserve"));
  options_.reserves_when_shared = IsTrue(given.Get("reservesWhenShared"));
  uint64_t wait_millis = 0;
  if (Status status = ReadInteger(given, "maxSpaceWaitMillis", 1, 60'000, &wait_millis); !status.ok()) return status;
  if (wait_millis > 0) options_.max_space_wait = std::chrono::milliseconds(wait_millis);
  options_.allow_buffered = IsTrue(given.Get("allowBuffered"));
  options_.driven_by = DrivenBy::kCaller;
  return ReadWriteOptions(given);
}

Status NativeJournal::ReadWriteOptions(const Napi::Object& given) {
  if (const Napi::Value mode = given.Get("writeMode"); !mode.IsUndefined()) {
    const std::string name = TextOf(mode);
    for (const WriteMode known : {WriteMode::kRing, WriteMode::kDataSync, WriteMode::kSync}) {
      if (name == WriteModeName(known)) options_.write_mode = known;
    }
    if (!options_.write_mode && name != "auto") {
      return BadArgument("writeMode must be auto, io_uring, dsync or fdatasync");
    }
  }
  uint64_t window_bytes = options_.window_bytes;
  uint64_t linger_micros = 0;
  uint64_t linger_bytes = options_.max_block_bytes;
  if (Status status = ReadInteger(given, "windowBytes", 0, 1 << 30, &window_bytes); !status.ok()) return status;
  if (Status status = ReadInteger(given, "lingerMicros", 0, 1'000'000, &linger_micros); !status.ok()) return status;
  if (Status status = ReadInteger(given, "lingerBytes", 1, 4 << 20, &linger_bytes); !status.ok()) return status;
  options_.window_bytes = window_bytes;
  if (linger_micros > 0) {
    options_.batching = std::make_shared<LingerBatching>(BatchingPolicy::Micros(linger_micros), linger_bytes);
  }
  return CheckFullyRead(given);
}

// Reports journal events to JavaScript. While Node.js shuts down, `env` is null and no event is reported.
void OnWake(Napi::Env env, Napi::Function, NativeJournal* journal, void*) {
  if (env != nullptr) journal->Deliver(env);
}

// Calls the JavaScript listeners for all events since the last call, and settles the promises of finished reads.
void NativeJournal::Deliver(Napi::Env env) {
  const Napi::HandleScope scope(env);
  // Clear the "wake-up queued" flag before reading the events, so that any later event queues a new wake-up.
  is_wake_queued_.store(false);
  // Open() runs in the background, so the journal's threads can report events before it has succeeded. Leave such
  // events queued. If Open() succeeds, it sets `recovered_` and calls WakeUp() again.
  if (!recovered_ || on_durable_.IsEmpty()) return;
  if (driveable_.exchange(false) && watch_ != nullptr) Drive();
  if (handed_back_.exchange(false)) DeliverHandedBack(env);
  const uint64_t durable = durable_write_sequence_;
  DeliverReads(env);
  if (durable > delivered_write_sequence_ && !env.IsExceptionPending()) {
    delivered_write_sequence_ = durable;
    on_durable_.Call({ToNumber(env, durable), ToNumber(env, journal_->last_durable_micros()),
                      Napi::Boolean::New(env, counted_write_sequence_ >= durable)});
  }
  Status failure;
  {
    const std::lock_guard lock(mutex_);
    failure = failure_;
  }
  if (!failure.ok() && !failure_delivered_ && !env.IsExceptionPending()) {
    failure_delivered_ = true;
    on_failure_.Call({ToError(env, failure).Value()});
  }
  DeliverDamage(env);
  if (usable_ && !env.IsExceptionPending() && space_changed_.exchange(false)) DeliverSpace(env);
  if (usable_ && !env.IsExceptionPending() && blocked_on_space_.exchange(false)) {
    const Status blocked_on_space = journal_->blocked_on_space();
    if (!blocked_on_space.ok()) on_blocked_on_space_.Call({ToError(env, blocked_on_space).Value()});
  }
  UpdateReference(env);
}

void NativeJournal::DeliverHandedBack(Napi::Env env) {
  for (const uint64_t sublog : fast_path_.HandedBack()) {
    // A listener ends its loan, and may end other loans too.
    const auto loan = loans_.find(sublog);
    if (loan != loans_.end() && !env.IsExceptionPending()) loan->second.on_handed_back.Value().Call({});
  }
}

void NativeJournal::DeliverSpace(Napi::Env env) {
  const Status space = journal_->space();
  const bool lacks_space = !space.ok();
  if (lacks_space == lacked_space_) return;
  lacked_space_ = lacks_space;
  on_space_.Call({space.ok() ? env.Null() : ToError(env, space).Value()});
}

void NativeJournal::DeliverDamage(Napi::Env env) {
  std::vector<DamagedRange> found;
  {
    const std::lock_guard lock(mutex_);
    found.swap(damage_);
  }
  for (const DamagedRange& range : found) {
    if (!env.IsExceptionPending()) on_damage_.Call({ToObject(env, range)});
  }
}

void NativeJournal::Drive() {
  driving_ = true;
  journal_->Drive(false);
  driving_ = false;
}

Napi::Value NativeJournal::Flush(const Napi::CallbackInfo& info) {
  // This method submits the waiting records to io_uring. There is nothing to do if `watch_` is null: either the journal
  // uses another write mode and writes on its own thread, or the journal is closed.
  if (watch_ == nullptr) return info.Env().Undefined();
  // Drive() submits the waiting records, and may find that an earlier write has completed. flush() must not call a
  // JavaScript listener, so Soon() schedules Deliver() for the next turn of the event loop.
  Drive();
  if (durable_write_sequence_ > delivered_write_sequence_) watch_->Soon();
  return info.Env().Undefined();
}

void NativeJournal::DeliverReads(Napi::Env env) {
  std::vector<AnsweredRead> answered;
  {
    const std::lock_guard lock(mutex_);
    answered.swap(answered_);
  }
  for (const AnsweredRead& answer : answered) {
    const std::unique_ptr<PendingRead> read(answer.read);
    SCRIPTORIUM_ASSERT(pending_reads_ > 0, "each read is answered once");
    --pending_reads_;
    if (answer.status.ok()) {
      read->deferred.Resolve(read->bytes.Value());
    } else {
      read->deferred.Reject(ToError(env, answer.status).Value());
    }
  }
}

void NativeJournal::UpdateReference(Napi::Env env) {
  const bool waits = pending_reads_ > 0 || (last_write_sequence_ > delivered_write_sequence_ && !failure_delivered_);
  if (waits == referenced_ || !usable_) return;
  referenced_ = waits;
  if (watch_ != nullptr) watch_->Reference(waits);
  if (waits) {
    wake_.Ref(env);
  } else {
    wake_.Unref(env);
  }
}

Napi::Value NativeJournal::Open(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  if (std::exchange(opened_, true)) return Rejected(env, BadArgument("a journal can be opened only once"));
  // Prevent garbage collection of this journal object while queued calls to JavaScript may still use the object.
  Ref();
  wake_ = Wake::New(env, "scriptorium journal", 0, 1, this,
                    [](Napi::Env, void*, NativeJournal* journal) { journal->Unref(); });
  wake_.Unref(env);
  napi_add_env_cleanup_hook(env, OnEnvironmentEnd, this);
  return Task::Start(
      env,
      [this] {
        auto opened = Journal::Open(PosixFileSystem(), options_, *this);
        if (!opened.ok()) return opened.status();
        reads_ = std::make_unique<ReadQueue>(*opened.value());
        const Status started = reads_->Start();
        if (started.ok()) journal_ = std::move(opened.value());
        return started;
      },
      [this](Napi::Env env) -> Napi::Value {
        if (journal_ == nullptr) {
          ReleaseHandles(env);
          return env.Undefined();
        }
        if (const int event = journal_->event_descriptor(); event >= 0) {
          watch_ = LoopWatch::Start(env, event, [this](Napi::Env env, int) {
            Drive();
            Deliver(env);
          });
        }
        recovered_ = true;
        usable_ = true;
        WakeUp();  // Deliver the events that occurred while the journal was being opened.
        Napi::Object answer = Napi::Object::New(env);
        answer["identity"] = ToObject(env, journal_->identity());
        answer["report"] = ToObject(env, journal_->report());
        answer["recoveredDamage"] = ToArray(env, journal_->recovered_damage());
        return answer;
      });
}

Napi::Value NativeJournal::Close(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  if (!CheckOpen(env)) return env.Undefined();
  usable_ = false;
  StopWatching();
  RevokeAll();
  return Task::Start(
      env,
      [this] {
        reads_->Stop();
        const Status status = journal_->Close();
        fast_path_.Stop();
        return status;
      },
      [this](Napi::Env env) -> Napi::Value {
        Deliver(env);
        ReleaseHandles(env);
        FreeJournal();
        return env.Undefined();
      });
}

// Frees the closed journal now. The garbage collector does not know how much it holds, and could wait for a long time.
void NativeJournal::FreeJournal() {
  final_ = {journal_->stats(), journal_->Sublogs(), {}, journal_->Damage()};
  journal_->VisitIndex([&](const LogIndex& index, Position) {
    for (const auto& [sublog, log] : index.sublogs()) final_.summaries[sublog] = log.Summary();
  });
  reads_.reset();
  journal_.reset();
}

// Finishes an appending call: throws its error, or returns its write sequence number to JavaScript.
Napi::Value NativeJournal::WriteSequence(Napi::Env env, const Result<uint64_t>& write_sequence) {
  if (!write_sequence.ok()) return Throw(env, write_sequence.status());
  AwaitDurable(env, write_sequence.value());
  return ToNumber(env, write_sequence.value());
}

// Makes sure that `on_durable_` is called when the record `write_sequence` is durable.
void NativeJournal::AwaitDurable(Napi::Env env, uint64_t write_sequence) {
  if (write_sequence > last_write_sequence_) last_write_sequence_ = write_sequence;
  // Make up for a wake-up that OnDurable() may have skipped. If the record became durable before the assignment above,
  // OnDurable() could not know that JavaScript is waiting for the record.
  if (durable_write_sequence_ >= write_sequence) WakeUp();
  UpdateReference(env);
}

Napi::Value NativeJournal::Append(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<std::span<const uint8_t>> batch = ToBytes(info[0], "batch");
  if (!batch.ok()) return Throw(info.Env(), batch.status());
  const Result<std::optional<uint64_t>> stamp = ToStamp(info[1]);
  if (!stamp.ok()) return Throw(info.Env(), stamp.status());
  return WriteSequence(info.Env(), journal_->Append(batch.value(), stamp.value()));
}

// Adds checksums to the batches in the first `length` bytes, then appends the batches.
Napi::Value NativeJournal::FinishAndAppend(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  if (!info[0].IsTypedArray() || info[0].As<Napi::TypedArray>().TypedArrayType() != napi_uint8_array) {
    return Throw(info.Env(), BadArgument("batches must be a Uint8Array"));
  }
  auto array = info[0].As<Napi::Uint8Array>();
  Result<uint64_t> length = ToInteger(info[1], "length");
  if (!length.ok()) return Throw(info.Env(), length.status());
  if (length.value() > array.ByteLength()) return Throw(info.Env(), BadArgument("length must not exceed the buffer"));
  return WriteSequence(info.Env(), journal_->FinishAndAppend(std::span(array.Data(), length.value())));
}

// JavaScript: grantFastPath(sublog, links, link, grant, validMillis, headroomBytes, onHandedBack). Lends the link of
// the sublog's leader to the fast path's thread. Returns false if the link cannot be lent now.
Napi::Value NativeJournal::GrantFastPath(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  const Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  const Result<FastPath::Grant> grant = ToGrant(info[3]);
  const Result<uint64_t> valid_millis = ToInteger(info[4], "validMillis");
  const Result<uint64_t> headroom_bytes = ToInteger(info[5], "headroomBytes");
  for (const Status& status : {sublog.status(), grant.status(), valid_millis.status(), headroom_bytes.status()}) {
    if (!status.ok()) return Throw(env, status);
  }
  if (loans_.contains(sublog.value()) || !info[6].IsFunction()) {
    return Throw(env, BadArgument("the log's previous grant must be revoked, and onHandedBack must be a function"));
  }
  const std::shared_ptr<Link> link = usable_ ? NativeLinks::Find(info[1], info[2]) : nullptr;
  const std::shared_ptr<Connection> connection = link == nullptr ? nullptr : link->Lend();
  if (connection == nullptr) return Napi::Boolean::New(env, false);
  const Status status = fast_path_.Grant(*journal_, sublog.value(), connection, grant.value(), valid_millis.value(),
                                         headroom_bytes.value());
  if (!status.ok()) {
    link->TakeBack(false);
    return status.is_short() ? Throw(env, status) : Napi::Boolean::New(env, false);
  }
  loans_.emplace(sublog.value(), Loan{link, Napi::Persistent(info[6].As<Napi::Function>())});
  if (loans_.size() == 1 && watch_ != nullptr) watch_->Await(0);
  return Napi::Boolean::New(env, true);
}

// JavaScript: renewFastPath(sublog, validMillis, headroomBytes). Extends the sublog's grant. Like revokeFastPath(),
// returns the fast path's progress since the last report, or null if the sublog has no grant.
Napi::Value NativeJournal::RenewFastPath(const Napi::CallbackInfo& info) {
  const Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  const Result<uint64_t> valid_millis = ToInteger(info[1], "validMillis");
  const Result<uint64_t> headroom_bytes = ToInteger(info[2], "headroomBytes");
  for (const Status& status : {sublog.status(), valid_millis.status(), headroom_bytes.status()}) {
    if (!status.ok()) return Throw(info.Env(), status);
  }
  if (!loans_.contains(sublog.value())) return info.Env().Null();
  return Report(info.Env(), fast_path_.Renew(sublog.value(), valid_millis.value(), headroom_bytes.value()));
}

Napi::Value NativeJournal::RevokeFastPath(const Napi::CallbackInfo& info) {
  const Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  if (!sublog.ok()) return Throw(info.Env(), sublog.status());
  if (!loans_.contains(sublog.value())) return info.Env().Null();
  const FastPathThread::Revoked revoked = Revoke(sublog.value());
  // JavaScript must now acknowledge the unfinished records itself, even if the fast path goes on for other logs.
  if (revoked.last_unfinished != 0) AwaitDurable(info.Env(), revoked.last_unfinished);
  return Report(info.Env(), revoked.progress);
}

// JavaScript: offerToFastPath(sublog, frame). See FastPathThread::Offer().
Napi::Value NativeJournal::OfferToFastPath(const Napi::CallbackInfo& info) {
  const Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  const Result<std::span<const uint8_t>> frame = ToBytes(info[1], "frame");
  if (!sublog.ok() || !frame.ok()) return Throw(info.Env(), sublog.ok() ? frame.status() : sublog.status());
  return Napi::Boolean::New(info.Env(), fast_path_.Offer(sublog.value(), frame.value()));
}

// Ends a grant. The event loop then reads the link again. After the last grant, it also watches for completed writes.
FastPathThread::Revoked NativeJournal::Revoke(uint64_t sublog) {
  FastPathThread::Revoked revoked = fast_path_.Revoke(sublog);
  loans_.extract(sublog).mapped().link->TakeBack(revoked.was_handed_back);
  if (loans_.empty() && watch_ != nullptr) watch_->Await(UV_READABLE);
  return revoked;
}

// Converts the fast path's progress into the result of renewFastPath() or revokeFastPath().
Napi::Value NativeJournal::Report(Napi::Env env, const FastPath::Progress& progress) {
  // Avoid a needless call of `on_durable_`: the result already says which of the fast path's records are durable.
  // But if JavaScript still waits for a record, perhaps of another log, only `on_durable_` can end the wait.
  if (last_write_sequence_ <= delivered_write_sequence_)
    delivered_write_sequence_ = std::max<uint64_t>(delivered_write_sequence_, progress.durable_write_sequence);
  return ToObject(env, progress);
}

// JavaScript: admits(batches, bytes). Returns whether the journal has room now for `batches` batches with `bytes` bytes
// in total. False means a temporary shortage, such as a full disk. Any other refusal is thrown.
Napi::Value NativeJournal::Admits(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<uint64_t> batches = ToInteger(info[0], "batches");
  if (!batches.ok()) return Throw(info.Env(), batches.status());
  Result<uint64_t> bytes = ToInteger(info[1], "bytes");
  if (!bytes.ok()) return Throw(info.Env(), bytes.status());
  const Status status = journal_->Admit(batches.value(), bytes.value());
  const bool later = status.is_short() || status.code() == Code::kOverloaded;
  if (!status.ok() && !later) return Throw(info.Env(), status);
  return Napi::Boolean::New(info.Env(), status.ok());
}

Napi::Value NativeJournal::SaveHardState(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  if (!sublog.ok()) return Throw(info.Env(), sublog.status());
  Result<HardState> state = ToHardState(info[1], info[2]);
  if (!state.ok()) return Throw(info.Env(), state.status());
  return WriteSequence(info.Env(), journal_->SaveHardState(sublog.value(), state.value()));
}

Napi::Value NativeJournal::CanTruncateFrom(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  if (!sublog.ok()) return Throw(info.Env(), sublog.status());
  Result<uint64_t> from = ToInteger(info[1], "fromIndex");
  if (!from.ok()) return Throw(info.Env(), from.status());
  return Napi::Boolean::New(info.Env(), journal_->CanTruncateFrom(sublog.value(), from.value()));
}

Napi::Value NativeJournal::TruncateSuffix(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  if (!sublog.ok()) return Throw(info.Env(), sublog.status());
  Result<uint64_t> from = ToInteger(info[1], "fromIndex");
  if (!from.ok()) return Throw(info.Env(), from.status());
  return WriteSequence(info.Env(), journal_->TruncateSuffix(sublog.value(), from.value()));
}

Napi::Value NativeJournal::TruncatePrefix(const Napi::CallbackInfo& info) {
  return SaveIndexTerm(info, &Journal::TruncatePrefix);
}

Napi::Value NativeJournal::SaveCommitHint(const Napi::CallbackInfo& info) {
  return SaveIndexTerm(info, &Journal::SaveCommitHint);
}

Napi::Value NativeJournal::SaveIndexTerm(const Napi::CallbackInfo& info, IndexTermCall call) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  if (!sublog.ok()) return Throw(info.Env(), sublog.status());
  Result<uint64_t> index = ToInteger(info[1], "index");
  if (!index.ok()) return Throw(info.Env(), index.status());
  Result<uint64_t> term = ToInteger(info[2], "term");
  if (!term.ok()) return Throw(info.Env(), term.status());
  return WriteSequence(info.Env(), ((*journal_).*call)(sublog.value(), {index.value(), term.value()}));
}

Napi::Value NativeJournal::Apply(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  std::vector<Change> changes;
  for (size_t at = 0; at < info.Length(); ++at) {
    const Result<Change> change = ToChange(info[at]);
    if (!change.ok()) return Throw(info.Env(), change.status());
    changes.push_back(change.value());
  }
  return WriteSequence(info.Env(), journal_->Apply(changes));
}

// JavaScript: read(sublog, fromIndex, maxBytes, memory, asStubs, isUnstamped).
Napi::Value NativeJournal::Read(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  const Result<ReadRequest> request = ToReadRequest(info);
  if (!request.ok()) return Throw(info.Env(), request.status());
  const auto [sublog, index, max_bytes] = request.value();
  Result<ReadPlan> plan = journal_->PlanRead(sublog, index, max_bytes, IsTrue(info[4]));
  if (plan.ok()) plan.value().is_unstamped = IsTrue(info[5]);
  return ReadPlanned(info.Env(), std::move(plan), info[3]);
}

Napi::Value NativeJournal::Extent(const Napi::CallbackInfo& info) {
  return CheckOpen(info.Env()) ? FindExtent(*journal_, info) : info.Env().Undefined();
}

Napi::Value NativeJournal::BeginPass(const Napi::CallbackInfo& info) {
  return CheckOpen(info.Env()) ? addon::BeginPass(*journal_, info.Env()) : info.Env().Undefined();
}

Napi::Value NativeJournal::ReadPass(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  return ReadPlanned(info.Env(), PlanPass(*journal_, info), info.Env().Undefined());
}

// Returns a promise of the batches in `plan`. Recent batches are copied from memory immediately. Older batches are read
// from disk on the threads of `reads_`.
Napi::Value NativeJournal::ReadPlanned(Napi::Env env, Result<ReadPlan> plan, const Napi::Value& memory) {
  if (!plan.ok()) return Rejected(env, plan.status());
  Napi::Uint8Array bytes = MemoryFor(env, memory, plan.value().bytes);
  // The allocation fails while the JavaScript thread is being terminated. The result is then no longer needed.
  if (bytes.IsEmpty()) return env.Undefined();
  if (journal_->ReadRecent(plan.value(), bytes.Data())) {
    Deferred deferred(env);
    deferred.Resolve(bytes);
    return deferred.Promise();
  }
  auto* read = new PendingRead{Deferred(env), Napi::Persistent(bytes)};
  ++pending_reads_;
  UpdateReference(env);
  const Napi::Value promise = read->deferred.Promise();
  reads_->Submit(plan.value(), bytes.Data(), [this, read](Status status) {
    {
      const std::lock_guard lock(mutex_);
      answered_.push_back({read, std::move(status)});
    }
    WakeUp();
  });
  return promise;
}

// JavaScript: findBulk(sublog, fromIndex, toIndex, maxCount). Returns eight numbers for each batch, in one array,
// because a busy scribe asks for thousands of batches in a second.
Napi::Value NativeJournal::FindBulk(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  if (!CheckOpen(env)) return env.Undefined();
  uint64_t given[4];
  for (size_t at = 0; at < std::size(given); ++at) {
    Result<uint64_t> number = ToInteger(info[at], "each argument");
    if (!number.ok()) return Throw(env, number.status());
    given[at] = number.value();
  }
  const std::vector<FoundBulk> found = journal_->FindBulk(given[0], given[1], given[2], given[3]);
  constexpr size_t kFields = 8;
  Napi::Float64Array numbers = Napi::Float64Array::New(env, found.size() * kFields);
  // The allocation fails while the JavaScript thread is being terminated.
  if (numbers.IsEmpty()) return env.Undefined();
  double* to = numbers.Data();
  for (const auto& [entry, last_index, body] : found) {
    const uint64_t fields[kFields] = {entry.first_index, last_index,     entry.segment, entry.offset,
                                      body.head_bytes,   body.data_blob, body.offset,   body.length};
    to = std::copy(std::begin(fields), std::end(fields), to);
  }
  return numbers;
}

void NativeJournal::PrepareWhileIdle(const Napi::CallbackInfo& info) {
  if (CheckOpen(info.Env())) journal_->PrepareWhileIdle(info[0].As<Napi::Number>().Uint32Value());
}

void NativeJournal::GiveUpFreeSegments(const Napi::CallbackInfo& info) {
  if (CheckOpen(info.Env())) journal_->GiveUpFreeSegments();
}

void NativeJournal::Reclaim(const Napi::CallbackInfo& info) {
  if (CheckOpen(info.Env())) journal_->Reclaim();
}

Napi::Value NativeJournal::SublogState(const Napi::CallbackInfo& info) {
  if (!CheckRecovered(info.Env())) return info.Env().Undefined();
  Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  if (!sublog.ok()) return Throw(info.Env(), sublog.status());
  if (journal_ == nullptr) return ToObject(info.Env(), final_.summaries[sublog.value()]);
  const auto summarize = [&](const LogIndex& index, Position) { return index.Find(sublog.value()).Summary(); };
  return ToObject(info.Env(), journal_->VisitIndex(summarize));
}

Napi::Value NativeJournal::Sublogs(const Napi::CallbackInfo& info) {
  if (!CheckRecovered(info.Env())) return info.Env().Undefined();
  const std::vector<uint64_t> sublogs = journal_ == nullptr ? final_.sublogs : journal_->Sublogs();
  Napi::Array answer = Napi::Array::New(info.Env(), sublogs.size());
  for (uint32_t at = 0; at < sublogs.size(); ++at) answer[at] = ToNumber(info.Env(), sublogs[at]);
  return answer;
}

Napi::Value NativeJournal::Repair(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<std::span<const uint8_t>> batch = ToBytes(info[0], "batch");
  if (!batch.ok()) return Throw(info.Env(), batch.status());
  const Result<std::optional<uint64_t>> stamp = ToStamp(info[1]);
  if (!stamp.ok()) return Throw(info.Env(), stamp.status());
  return WriteSequence(info.Env(), journal_->Repair(batch.value(), stamp.value()));
}

Napi::Value NativeJournal::MarkLost(const Napi::CallbackInfo& info) {
  if (!CheckOpen(info.Env())) return info.Env().Undefined();
  Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  if (!sublog.ok()) return Throw(info.Env(), sublog.status());
  Result<uint64_t> first_index = ToInteger(info[1], "firstIndex");
  if (!first_index.ok()) return Throw(info.Env(), first_index.status());
  return WriteSequence(info.Env(), journal_->MarkLost(sublog.value(), first_index.value()));
}

// JavaScript: holdSegments(isHeld). Does nothing once the journal is closed.
void NativeJournal::HoldSegments(const Napi::CallbackInfo& info) {
  if (usable_) journal_->HoldSegments(IsTrue(info[0]));
}

Napi::Value NativeJournal::Damage(const Napi::CallbackInfo& info) {
  if (!CheckRecovered(info.Env())) return info.Env().Undefined();
  return ToArray(info.Env(), journal_ == nullptr ? final_.damage : journal_->Damage());
}

Napi::Value NativeJournal::Stats(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  if (!CheckRecovered(env)) return env.Undefined();
  const JournalStats stats = journal_ == nullptr ? final_.stats : journal_->stats();
  Napi::Object object = Napi::Object::New(env);
  object["blocks"] = ToNumber(env, stats.blocks);
  object["blockBytes"] = ToNumber(env, stats.block_bytes);
  object["records"] = ToNumber(env, stats.records);
  object["syncs"] = ToNumber(env, stats.syncs);
  object["lastDurableMicros"] = ToNumber(env, stats.last_durable_micros);
  object["segments"] = ToNumber(env, stats.segments);
  object["segmentBytes"] = ToNumber(env, stats.segment_bytes);
  object["alignment"] = ToNumber(env, stats.alignment);
  object["directIo"] = Napi::Boolean::New(env, stats.direct_io);
  object["fileSystem"] = Napi::String::New(env, stats.file_system);
  object["durabilityWarning"] = StringOrNull(env, stats.durability_warning);
  object["writeMode"] = Napi::String::New(env, WriteModeName(stats.write_mode));
  object["blocksInFlight"] = ToNumber(env, stats.blocks_in_flight);
  object["freeSegments"] = ToNumber(env, stats.free_segments);
  object["noSpace"] = Napi::Boolean::New(env, stats.no_space);
  object["shortage"] = stats.no_space ? Napi::String::New(env, CodeName(stats.shortage)) : env.Null();
  object["damaged"] = ToNumber(env, stats.damaged);
  object["repaired"] = ToNumber(env, stats.repaired);
  object["scrubbedBytes"] = ToNumber(env, stats.scrubbed_bytes);
  object["scrubPasses"] = ToNumber(env, stats.scrub_passes);
  return object;
}

}  // namespace scriptorium::addon
