#include "addon/addon_links.h"

#include <fcntl.h>

#include <utility>

#include "addon/addon_tls.h"
#include "addon/addon_values.h"
#include "base/boot_clock.h"

namespace scriptorium::addon {
namespace {

constexpr napi_type_tag kLinksTag = {0x6b1f0c5d2a7e4391, 0x9d3c58e1b40f7a26};
// An event: u32 link, u32 length, u16 kind, u16 close code, u32 microseconds for which it was held, then its bytes.
constexpr size_t kEventHeaderBytes = 16;
constexpr size_t kMinEventsBytes = 4096;
// A reply that no quorum needs is passed on after this time, so that the leader also hears of a slow scribe.
constexpr uint64_t kMaxHeldMillis = 2;

}  // namespace

bool Link::Start(Napi::Env env) {
  watch_ = LoopWatch::Start(env, connection_->descriptor(), [this](Napi::Env env, int events) {
    const std::shared_ptr<Link> kept = shared_from_this();  // A listener may close the link.
    OnEvents(env, events);
  });
  if (watch_ == nullptr) return false;
  watch_->Reference(true);
  watch_->Soon();  // for what came with the upgrade
  return true;
}

std::shared_ptr<Connection> Link::Lend() {
  const bool is_quiet = connection_->input() == Connection::State::kOpen && connection_->outbox_bytes() == 0;
  if (!is_reading() || owes_item_ || reply_.is_held() || !is_quiet) return nullptr;
  // The parts of a slow message count as heartbeats, which only the event loop sees to.
  if (connection_->reader().in_message()) return nullptr;
  is_lent_ = true;
  Update();
  return connection_;
}

void Link::TakeBack(bool was_handed_back) {
  is_lent_ = false;
  owes_item_ = was_handed_back;
  if (watch_ == nullptr) return;
  Update();
  watch_->Soon();  // The socket does not signal what the reader holds already.
}

void Link::OnEvents(Napi::Env env, int events) {
  if ((events & UV_WRITABLE) != 0) connection_->Flush();
  if ((events & LoopWatch::kTimeout) != 0 && reply_.is_held()) {
    ReleaseReply();
    links_.Deliver(env);
  }
  if (is_reading()) {
    const bool may_receive =
        (events & UV_READABLE) != 0 && connection_->reader().Peek().kind == FrameReader::Kind::kNone;
    if (may_receive) connection_->Receive();
    DeliverItems(env);
    if (!env.IsExceptionPending()) links_.DeliverQuorum(env);
    if (is_reading() && !env.IsExceptionPending()) DeliverState(env);
  }
  if (watch_ == nullptr) return;
  if (env.IsExceptionPending()) watch_->Soon();
  Update();
}

// One item at a time, because its listener may lend the link: then the next one is for the other thread.
void Link::DeliverItems(Napi::Env env) {
  using Kind = FrameReader::Kind;
  while (is_reading() && !env.IsExceptionPending()) {
    FrameReader& reader = connection_->reader();
    const FrameReader::Item item = reader.Peek();
    if (item.kind == Kind::kNone) return;
    const bool was_held = reply_.is_held();
    if (item.kind == Kind::kMessage && links_.quorum_ > 0 && reply_.Hold(item.bytes, BootMillis())) {
      if (!was_held) watch_->SetTimeout(kMaxHeldMillis);
      reader.Pop();
      continue;
    }
    Napi::Value own_memory;
    if (was_held) {
      ReleaseReply();
    } else {
      if (item.kind == Kind::kMessage) reply_.Pass(item.bytes);
      const bool fits = kEventHeaderBytes + item.bytes.size() <= links_.events_.size();
      if (!fits) own_memory = Napi::Buffer<uint8_t>::Copy(env, item.bytes.data(), item.bytes.size());
      links_.Queue(id_, static_cast<NativeLinks::Event>(item.kind), item.code,
                   item.bytes.first(fits ? item.bytes.size() : 0));
      reader.Pop();
      owes_item_ = false;
    }
    links_.Deliver(env, own_memory);
  }
}

void Link::DeliverState(Napi::Env env) {
  using Event = NativeLinks::Event;
  const uint64_t received_bytes = connection_->received_bytes();
  const bool has_received = std::exchange(seen_bytes_, received_bytes) != received_bytes;
  const Connection::State input = connection_->input();
  if (input == Connection::State::kOpen) {
    if (has_received && connection_->reader().in_message()) links_.Queue(id_, Event::kPartial);
  } else {
    if (reply_.is_held()) ReleaseReply();
    if (input == Connection::State::kEnded && !std::exchange(has_told_end_, true)) links_.Queue(id_, Event::kEnded);
    if (connection_->is_closed() && !std::exchange(has_told_close_, true)) {
      const std::string failure = connection_->tls_failure();
      const std::span reason(reinterpret_cast<const uint8_t*>(failure.data()), failure.size());
      if (!reason.empty()) links_.Queue(id_, Event::kViolation, kCloseProtocolError, reason);
      links_.Queue(id_, Event::kClosed);
    }
  }
  links_.Deliver(env);
}

void Link::ReleaseReply() {
  watch_->ClearTimeout();
  links_.Queue(id_, NativeLinks::Event::kMessage, 0, reply_.Release(), BootMillis() - reply_.arrived_at_millis());
}

// Waits for what can happen next.
void Link::Update() {
  const bool is_open = connection_->input() == Connection::State::kOpen;
  watch_->Await((!is_lent_ && is_open ? UV_READABLE : 0) | (connection_->outbox_bytes() > 0 ? UV_WRITABLE : 0));
  if (!is_lent_ && connection_->is_closed() && !has_told_close_) watch_->Soon();
}

void Link::Close() {
  std::exchange(watch_, nullptr)->Stop();
  connection_->Abort();
}

Napi::Function NativeLinks::Class(Napi::Env env) {
  return DefineClass(
      env, "NativeLinks",
      {InstanceMethod<&NativeLinks::Open>("open"), InstanceMethod<&NativeLinks::Send>("send"),
       InstanceMethod<&NativeLinks::End>("end"), InstanceMethod<&NativeLinks::Close>("close"),
       InstanceMethod<&NativeLinks::Received>("received"), InstanceMethod<&NativeLinks::OutboxBytes>("outboxBytes"),
       InstanceMethod<&NativeLinks::AwaitQuorum>("awaitQuorum")});
}

std::shared_ptr<Link> NativeLinks::Find(const Napi::Value& links, const Napi::Value& id) {
  if (!links.IsObject() || !links.As<Napi::Object>().CheckTypeTag(&kLinksTag)) return nullptr;
  Link* link = Unwrap(links.As<Napi::Object>())->LinkOf(id);
  return link == nullptr ? nullptr : link->shared_from_this();
}

// (events, listener). The caller keeps both alive: the listener leads back here, so this object could never be
// collected.
NativeLinks::NativeLinks(const Napi::CallbackInfo& info) : ObjectWrap(info) {
  const Result<std::span<const uint8_t>> events = ToBytes(info[0], "events");
  if (!events.ok() || events.value().size() < kMinEventsBytes || !info[1].IsFunction()) {
    Throw(info.Env(), BadArgument("links need a buffer of at least 4096 bytes and a listener"));
    return;
  }
  auto array = info[0].As<Napi::Uint8Array>();
  events_reference_ = Napi::Weak(array);
  events_ = {array.Data(), array.ByteLength()};
  listener_ = Napi::Weak(info[1].As<Napi::Function>());
  info.This().As<Napi::Object>().TypeTag(&kLinksTag);
}

NativeLinks::~NativeLinks() {
  if (has_hook_) napi_remove_env_cleanup_hook(Env(), OnEnvironmentEnd, this);
}

void NativeLinks::OnEnvironmentEnd(void* self) {
  auto* links = static_cast<NativeLinks*>(self);
  links->has_hook_ = false;
  for (const auto& [id, link] : std::exchange(links->links_, {})) link->Close();
}

// (descriptor, isDialled, maxFrameBytes, maxOutboxBytes, answer, rest, session | null). Returns the number of the link;
// 0 if the process has no descriptor left. The session is used up either way.
Napi::Value NativeLinks::Open(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  const Result<uint64_t> descriptor = ToInteger(info[0], "descriptor");
  const Result<uint64_t> max_frame = ToInteger(info[2], "maxFrameBytes");
  const Result<uint64_t> max_outbox = ToInteger(info[3], "maxOutboxBytes");
  const Result<std::span<const uint8_t>> answer = ToBytes(info[4], "answer");
  const Result<std::span<const uint8_t>> rest = ToBytes(info[5], "rest");
  for (const Status& status :
       {descriptor.status(), max_frame.status(), max_outbox.status(), answer.status(), rest.status()}) {
    if (!status.ok()) return Throw(env, status);
  }
  std::unique_ptr<TlsSession> tls = NativeTlsSession::Take(info[6]);
  if (tls == nullptr && !info[6].IsNull()) return Throw(env, BadArgument("session must be established, or null"));
  const int own = descriptor.value() > INT32_MAX ? -1 : fcntl(static_cast<int>(descriptor.value()), F_DUPFD_CLOEXEC, 3);
  if (own < 0) return ToNumber(env, 0);
  const Connection::Options options{info[1].ToBoolean(), max_frame.value(), max_outbox.value()};
  const auto connection = std::make_shared<Connection>(own, options, std::move(tls));
  if (!has_hook_) has_hook_ = napi_add_env_cleanup_hook(env, OnEnvironmentEnd, this) == napi_ok;
  const auto link = std::make_shared<Link>(*this, ++last_id_, connection);
  if (!link->Start(env)) return ToNumber(env, 0);
  connection->reader().input().Append(rest.value());
  connection->SendRaw(answer.value());
  link->Update();
  links_[last_id_] = link;
  // An open link keeps all three alive.
  Ref();
  listener_.Ref();
  events_reference_.Ref();
  return ToNumber(env, last_id_);
}

// (opcode, payload, ...links). Returns false if one of them is closed, or was aborted because too much waits in it.
Napi::Value NativeLinks::Send(const Napi::CallbackInfo& info) {
  const Result<uint64_t> opcode = ToInteger(info[0], "opcode");
  const Result<std::span<const uint8_t>> payload = ToBytes(info[1], "payload");
  if (!opcode.ok() || !payload.ok()) return Throw(info.Env(), opcode.ok() ? payload.status() : opcode.status());
  bool is_queued = true;
  for (size_t at = 2; at < info.Length(); ++at) {
    Link* link = LinkOf(info[at]);
    if (link == nullptr || !link->connection_->Send(static_cast<Opcode>(opcode.value()), payload.value())) {
      is_queued = false;
    }
    if (link != nullptr) link->Update();
  }
  return Napi::Boolean::New(info.Env(), is_queued);
}

void NativeLinks::End(const Napi::CallbackInfo& info) {
  Link* link = LinkOf(info[0]);
  if (link == nullptr) return;
  link->connection_->End();
  link->Update();
}

void NativeLinks::Close(const Napi::CallbackInfo& info) {
  Link* link = LinkOf(info[0]);
  if (link == nullptr) return;
  link->Close();
  links_.erase(uint32_t{link->id_});
  Unref();
  listener_.Unref();
  events_reference_.Unref();
}

Napi::Value NativeLinks::Received(const Napi::CallbackInfo& info) {
  const Link* link = LinkOf(info[0]);
  return ToNumber(info.Env(), link == nullptr ? 0 : link->connection_->received_bytes());
}

Napi::Value NativeLinks::OutboxBytes(const Napi::CallbackInfo& info) {
  const Link* link = LinkOf(info[0]);
  return ToNumber(info.Env(), link == nullptr ? 0 : link->connection_->outbox_bytes());
}

void NativeLinks::AwaitQuorum(const Napi::CallbackInfo& info) {
  const Result<uint64_t> quorum = ToInteger(info[0], "quorum");
  const Result<uint64_t> commit = ToInteger(info[1], "commit");
  if (!quorum.ok() || !commit.ok()) return (void)Throw(info.Env(), quorum.ok() ? commit.status() : quorum.status());
  quorum_ = quorum.value();
  commit_ = commit.value();
}

Link* NativeLinks::LinkOf(const Napi::Value& id) const {
  const auto found = id.IsNumber() ? links_.find(id.As<Napi::Number>().Uint32Value()) : links_.end();
  return found == links_.end() ? nullptr : found->second.get();
}

// The caller must see that the event fits.
void NativeLinks::Queue(uint32_t id, Event event, uint16_t code, std::span<const uint8_t> bytes, double held_millis) {
  uint8_t* at = events_.data() + queued_bytes_;
  Store<uint32_t>(at, id);
  Store<uint32_t>(at + 4, static_cast<uint32_t>(bytes.size()));
  Store<uint16_t>(at + 8, static_cast<uint16_t>(event));
  Store<uint16_t>(at + 10, code);
  Store<uint32_t>(at + 12, static_cast<uint32_t>(std::min(held_millis * 1e3, 1e9)));
  std::copy(bytes.begin(), bytes.end(), at + kEventHeaderBytes);
  queued_bytes_ += kEventHeaderBytes + bytes.size();
}

// `own_memory`: the bytes of the one event that is queued, if they were too many for the shared buffer.
void NativeLinks::Deliver(Napi::Env env, Napi::Value own_memory) {
  const size_t bytes = std::exchange(queued_bytes_, 0);
  if (bytes == 0 || env.IsExceptionPending()) return;
  listener_.Call({ToNumber(env, bytes), own_memory.IsEmpty() ? env.Undefined() : own_memory});
}

// If the commit index can move, passes on the replies that move it, all in one call.
void NativeLinks::DeliverQuorum(Napi::Env env) {
  if (quorum_ == 0) return;
  const auto is_ahead = [&](const auto& entry) { return entry.second->reply_.durable_index() > commit_; };
  if (static_cast<uint64_t>(std::count_if(links_.begin(), links_.end(), is_ahead)) < quorum_) return;
  for (const auto& entry : links_) {
    const bool fits = queued_bytes_ + kEventHeaderBytes + layout::reply::kBytes <= events_.size();
    if (fits && entry.second->reply_.is_held() && is_ahead(entry)) entry.second->ReleaseReply();
  }
  Deliver(env);
}

}  // namespace scriptorium::addon
