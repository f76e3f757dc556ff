// Implements Link and NativeLinks (addon_links.h), through which JavaScript reads and writes a server's native links.
// All of this code runs on the JavaScript thread.
#include "addon/addon_links.h"

#include <fcntl.h>

#include <utility>
#include <vector>

#include "addon/addon_tls.h"
#include "addon/addon_values.h"
#include "base/assert.h"
#include "base/boot_clock.h"

namespace scriptorium::addon {
namespace {

constexpr napi_type_tag kLinksTag = {0x6b1f0c5d2a7e4391, 0x9d3c58e1b40f7a26};
// Events reach JavaScript in a shared buffer. Each event is a header followed by a payload. The header holds:
//   u32  link id
//   u32  payload length
//   u16  kind of event
//   u16  WebSocket close code
//   u32  microseconds for which the addon has held the event back (see kMaxHeldMillis)
constexpr size_t kEventHeaderBytes = 16;
constexpr size_t kMinEventsBytes = 4096;
// On a leader, a scribe's reply to an append cannot commit anything until a quorum has replied. The addon therefore
// holds the reply back from JavaScript until then (link/held_reply.h), but for at most this long. The limit lets the
// leader learn of that scribe's progress even without a quorum.
constexpr uint64_t kMaxHeldMillis = 2;

}  // namespace

bool Link::Start(Napi::Env env) {
  watch_ = LoopWatch::Start(env, connection_->descriptor(), [this](Napi::Env env, int events) {
    const std::shared_ptr<Link> kept = shared_from_this();  // Keeps the link alive if the listener closes it.
    OnEvents(env, events);
  });
  if (watch_ == nullptr) return false;
  watch_->Reference(true);
  watch_->Soon();  // Deliver the bytes that arrived together with the HTTP upgrade.
  return true;
}

std::shared_ptr<Connection> Link::Lend() {
  const bool is_quiet = connection_->input() == Connection::State::kOpen && connection_->outbox_bytes() == 0;
  if (!is_reading() || owes_item_ || reply_.is_held() || !is_quiet) return nullptr;
  // Do not lend the link while a message is only partly received. The event loop reports each part of a large message
  // with a kPartial event, from which JavaScript knows that the leader is alive. The fast path sends no such events.
  if (connection_->reader().in_message()) return nullptr;
  is_lent_ = true;
  Update();
  return connection_;
}

void Link::TakeBack(bool was_handed_back) {
  SCRIPTORIUM_ASSERT(is_lent_, "only a lent link is taken back");
  is_lent_ = false;
  owes_item_ = was_handed_back;
  if (watch_ == nullptr) return;
  Update();
  watch_->Soon();  // Deliver the frames that are already buffered. No socket event will announce them.
}

bool Link::GiveTo(ReadServer& server, uint64_t shard, ReadRights rights) {
  if (!is_reading() || reply_.is_held()) return false;
  served_ = server.Serve(shard, connection_, rights);
  if (served_ == nullptr) return false;
  is_lent_ = true;
  Update();
  return true;
}

bool Link::CollectPassed() {
  if (watch_ != nullptr && served_->TakeNews()) watch_->Soon();
  return watch_ != nullptr;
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
  if (served_ != nullptr) DeliverPassed(env);
  if (watch_ == nullptr) return;
  if (env.IsExceptionPending()) watch_->Soon();
  Update();
}

// Delivers the received messages and control frames to JavaScript, with one call of the listener for each. Stops if the
// listener lends the link to the fast path, because the fast path's thread then reads the remaining frames.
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
      own_memory = QueueItem(env, item);
      reader.Pop();
      owes_item_ = false;
    }
    links_.Deliver(env, own_memory);
  }
}

// Delivers the frames that the read server has passed on, and after the last of them the end of the link.
void Link::DeliverPassed(Napi::Env env) {
  const bool has_input_ended = served_->has_input_ended();
  for (const ReaderLink::Passed& passed : served_->TakePassed()) {
    if (watch_ == nullptr || env.IsExceptionPending()) return;
    links_.Deliver(env, QueueItem(env, {passed.kind, passed.code, passed.bytes}));
  }
  if (has_input_ended && watch_ != nullptr && !env.IsExceptionPending()) DeliverState(env);
}

// Adds the event for `item` to the shared buffer. Returns a copy of the item's bytes if they do not fit there.
Napi::Value Link::QueueItem(Napi::Env env, const FrameReader::Item& item) {
  const bool fits = kEventHeaderBytes + item.bytes.size() <= links_.events_.size();
  links_.Queue(id_, static_cast<NativeLinks::Event>(item.kind), item.code,
               item.bytes.first(fits ? item.bytes.size() : 0));
  if (fits) return {};
  return Napi::Buffer<uint8_t>::Copy(env, item.bytes.data(), item.bytes.size());
}

// Reports changes of the link's state to JavaScript: part of a message has arrived, the peer has finished sending, or
// the link has closed.
void Link::DeliverState(Napi::Env env) {
  using Event = NativeLinks::Event;
  const uint64_t received_bytes = connection_->received_bytes();
  const bool has_received = std::exchange(seen_bytes_, received_bytes) != received_bytes;
  const Connection::State input = connection_->input();
  if (input == Connection::State::kOpen) {
    if (has_received && connection_->reader().in_message()) links_.Queue(id_, Event::kPartial);
  } else {
    if (reply_.is_held()) ReleaseReply();
    if (input == Connection::State::kEnded && !std::exchange(has_reported_end_, true)) links_.Queue(id_, Event::kEnded);
    if (connection_->is_closed() && !std::exchange(has_reported_close_, true)) {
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

// Tells the event loop which socket events to wait for in the link's current state.
void Link::Update() {
  if (served_ != nullptr) {
    watch_->Await(0);
    // The read server's thread sends the outbox, and notices that the link has closed.
    if (connection_->outbox_bytes() > 0 || (connection_->is_closed() && !has_reported_close_)) served_->WakeServer();
    return;
  }
  const bool is_open = connection_->input() == Connection::State::kOpen;
  watch_->Await((!is_lent_ && is_open ? UV_READABLE : 0) | (connection_->outbox_bytes() > 0 ? UV_WRITABLE : 0));
  if (!is_lent_ && connection_->is_closed() && !has_reported_close_) watch_->Soon();
}

void Link::Close() {
  std::exchange(watch_, nullptr)->Stop();
  connection_->Abort();
  if (served_ != nullptr) served_->Leave();
}

Napi::Function NativeLinks::Class(Napi::Env env) {
  return DefineClass(
      env, "NativeLinks",
      {InstanceMethod<&NativeLinks::Open>("open"), InstanceMethod<&NativeLinks::Send>("send"),
       InstanceMethod<&NativeLinks::End>("end"), InstanceMethod<&NativeLinks::Close>("close"),
       InstanceMethod<&NativeLinks::Received>("received"), InstanceMethod<&NativeLinks::OutboxBytes>("outboxBytes"),
       InstanceMethod<&NativeLinks::AwaitQuorum>("awaitQuorum"),
       InstanceMethod<&NativeLinks::SendTogether>("sendTogether")});
}

std::shared_ptr<Link> NativeLinks::Find(const Napi::Value& links, const Napi::Value& id) {
  if (!links.IsObject() || !links.As<Napi::Object>().CheckTypeTag(&kLinksTag)) return nullptr;
  Link* link = Unwrap(links.As<Napi::Object>())->LinkOf(id);
  return link == nullptr ? nullptr : link->shared_from_this();
}

// JavaScript: new NativeLinks(events, listener), where `events` is the shared buffer. While no link is open, this
// object holds only weak references to the two arguments, so the caller must keep them alive. Strong references would
// form a cycle that is never garbage-collected, because the listener refers back to this object.
NativeLinks::NativeLinks(const Napi::CallbackInfo& info) : ObjectWrap(info) {
  const Result<std::span<const uint8_t>> events = ToBytes(info[0], "events");
  if (!events.ok() || events.value().size() < kMinEventsBytes || !info[1].IsFunction()) {
    Throw(info.Env(), BadArgument("the arguments must be a buffer of at least 4096 bytes and a listener"));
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

// JavaScript: open(descriptor, isDialled, maxFrameBytes, maxOutboxBytes, answer, rest, session). Opens a link on a
// duplicate of `descriptor`. Returns the link's id, or 0 if the process has no file descriptor left.
//   answer    the HTTP response to the upgrade request, which is sent before any frame
//   rest      the bytes that have already arrived after the HTTP upgrade
//   session   a TLS session, or null. The caller can no longer use the session, even if the result is 0.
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
  const Connection::Options options{IsTrue(info[1]), max_frame.value(), max_outbox.value()};
  const auto connection = std::make_shared<Connection>(own, options, std::move(tls));
  if (!has_hook_) has_hook_ = napi_add_env_cleanup_hook(env, OnEnvironmentEnd, this) == napi_ok;
  const auto link = std::make_shared<Link>(*this, ++last_id_, connection);
  if (!link->Start(env)) return ToNumber(env, 0);
  connection->reader().input().Append(rest.value());
  connection->SendRaw(answer.value());
  link->Update();
  links_[last_id_] = link;
  // Each open link keeps this object, the listener and the shared buffer alive.
  Ref();
  listener_.Ref();
  events_reference_.Ref();
  return ToNumber(env, last_id_);
}

// JavaScript: send(opcode, payload, ...links). Sends one frame on each link. Returns false if any of the links is
// closed, or was aborted because its outbox is full.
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

// JavaScript: sendTogether(link, ...payloads). Sends a binary frame for each payload, with one system call if possible.
// Returns false in the same cases as send().
Napi::Value NativeLinks::SendTogether(const Napi::CallbackInfo& info) {
  std::vector<std::span<const uint8_t>> payloads;
  for (size_t at = 1; at < info.Length(); ++at) {
    const Result<std::span<const uint8_t>> payload = ToBytes(info[at], "payload");
    if (!payload.ok()) return Throw(info.Env(), payload.status());
    payloads.push_back(payload.value());
  }
  Link* link = LinkOf(info[0]);
  const bool is_queued = link != nullptr && link->connection_->SendTogether(payloads);
  if (link != nullptr) link->Update();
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

// JavaScript: awaitQuorum(quorum, commit). Holds the scribes' replies back until `quorum` links have reported a durable
// index above the commit index `commit`. If `quorum` is 0, no replies are held back.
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

// Adds an event to the shared buffer. The caller must make sure that the event fits.
void NativeLinks::Queue(uint32_t id, Event event, uint16_t code, std::span<const uint8_t> bytes, double held_millis) {
  SCRIPTORIUM_ASSERT(queued_bytes_ + kEventHeaderBytes + bytes.size() <= events_.size(),
                     "an event fits into the buffer that is shared with JavaScript");
  uint8_t* at = events_.data() + queued_bytes_;
  Store<uint32_t>(at, id);
  Store<uint32_t>(at + 4, static_cast<uint32_t>(bytes.size()));
  Store<uint16_t>(at + 8, static_cast<uint16_t>(event));
  Store<uint16_t>(at + 10, code);
  Store<uint32_t>(at + 12, static_cast<uint32_t>(std::min(held_millis * 1e3, 1e9)));
  std::copy(bytes.begin(), bytes.end(), at + kEventHeaderBytes);
  queued_bytes_ += kEventHeaderBytes + bytes.size();
}

// Calls the listener with the queued events. A message that is too large for the shared buffer is delivered as the only
// event of its call, with its bytes in `own_memory`.
void NativeLinks::Deliver(Napi::Env env, Napi::Value own_memory) {
  const size_t bytes = std::exchange(queued_bytes_, 0);
  if (bytes == 0 || env.IsExceptionPending()) return;
  listener_.Call({ToNumber(env, bytes), own_memory.IsEmpty() ? env.Undefined() : own_memory});
}

// If a quorum of links has reported entries beyond the commit index, delivers their held replies in one call.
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
