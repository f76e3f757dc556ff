// Implements NativeTlsSession and the creation of TLS contexts for JavaScript (addon_tls.h).
#include "addon/addon_tls.h"

#include "addon/addon_values.h"

namespace scriptorium::addon {
namespace {

constexpr napi_type_tag kTlsContextTag = {0x2c84f7a91e5b4d03, 0xb6e019d37f4a8c52};
constexpr napi_type_tag kTlsSessionTag = {0x51d9e3b7082c4f6a, 0x8a47c1f95e20b3d4};

using ExternalContext = Napi::External<TlsContext>;

// Empties `queue` into a new Buffer. Returns null if the queue is empty.
Napi::Value TakeAll(Napi::Env env, ByteQueue& queue) {
  const Napi::Value bytes =
      queue.empty() ? env.Null() : Napi::Buffer<uint8_t>::Copy(env, queue.bytes().data(), queue.size());
  queue.Drop(queue.size());
  return bytes;
}

}  // namespace

Napi::Value WhyNoNativeTls(const Napi::CallbackInfo& info) { return StringOrNull(info.Env(), WhyNoTls()); }

// JavaScript: makeTlsContext(key, certificates, authorities), all in PEM. Returns an opaque context for sessions.
Napi::Value MakeTlsContext(const Napi::CallbackInfo& info) {
  if (!WhyNoTls().empty()) return Throw(info.Env(), BadArgument(WhyNoTls()));
  Result<std::unique_ptr<TlsContext>> made = TlsContext::Make(TextOf(info[0]), TextOf(info[1]), TextOf(info[2]));
  if (!made.ok()) return Throw(info.Env(), made.status());
  const ExternalContext context =
      ExternalContext::New(info.Env(), made.value().release(), [](Napi::Env, TlsContext* own) { delete own; });
  if (!context.IsEmpty()) context.TypeTag(&kTlsContextTag);
  return context;
}

Napi::Function NativeTlsSession::Class(Napi::Env env) {
  return DefineClass(
      env, "NativeTlsSession",
      {InstanceMethod<&NativeTlsSession::Exchange>("exchange"), InstanceMethod<&NativeTlsSession::Peer>("peer"),
       InstanceMethod<&NativeTlsSession::Close>("close")});
}

std::unique_ptr<TlsSession> NativeTlsSession::Take(const Napi::Value& value) {
  if (!value.IsObject() || !value.As<Napi::Object>().CheckTypeTag(&kTlsSessionTag)) return nullptr;
  std::unique_ptr<TlsSession>& session = Unwrap(value.As<Napi::Object>())->session_;
  return session != nullptr && session->is_established() ? std::move(session) : nullptr;
}

// JavaScript: new NativeTlsSession(context, isDialled, serverName, protocolName).
NativeTlsSession::NativeTlsSession(const Napi::CallbackInfo& info) : ObjectWrap(info) {
  if (!info[0].IsExternal() || !info[0].As<ExternalContext>().CheckTypeTag(&kTlsContextTag)) {
    Throw(info.Env(), BadArgument("context must come from makeTlsContext"));
    return;
  }
  const TlsSession::Options options{IsTrue(info[1]), TextOf(info[2]), TextOf(info[3])};
  session_ = TlsSession::Make(*info[0].As<ExternalContext>().Data(), options);
  if (session_ == nullptr) {
    Throw(info.Env(), Status(Code::kExhausted, "no memory for a TLS session"));
    return;
  }
  info.This().As<Napi::Object>().TypeTag(&kTlsSessionTag);
}

// JavaScript: exchange(arrived, toSend). Decrypts the bytes that have arrived, and encrypts the bytes to send. Returns
// both results and the state of the session.
Napi::Value NativeTlsSession::Exchange(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  const Result<std::span<const uint8_t>> arrived = ToBytes(info[0], "arrived");
  const Result<std::span<const uint8_t>> to_send = ToBytes(info[1], "toSend");
  if (!arrived.ok() || !to_send.ok()) return Throw(env, arrived.ok() ? to_send.status() : arrived.status());
  if (session_ == nullptr) return Throw(env, Status(Code::kClosed, "the TLS session is closed or belongs to a link"));
  ByteQueue plain(0);
  session_->input().Append(arrived.value());
  const TlsSession::State state = session_->Decrypt(plain);
  if (!to_send.value().empty()) (void)session_->Encrypt({}, to_send.value());
  Napi::Object answer = Napi::Object::New(env);
  answer["plain"] = TakeAll(env, plain);
  answer["encrypted"] = TakeAll(env, session_->output());
  answer["isEstablished"] = Napi::Boolean::New(env, session_->is_established());
  answer["isEnded"] = Napi::Boolean::New(env, state == TlsSession::State::kEnded);
  answer["failure"] = StringOrNull(env, session_->failure());
  return answer;
}

Napi::Value NativeTlsSession::Peer(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  if (session_ == nullptr || !session_->is_established()) return Throw(env, BadArgument("no established TLS session"));
  Napi::Array certificates = Napi::Array::New(env);
  for (const std::vector<uint8_t>& shown : session_->PeerCertificates()) {
    certificates[certificates.Length()] = Napi::Buffer<uint8_t>::Copy(env, shown.data(), shown.size());
  }
  Napi::Object answer = Napi::Object::New(env);
  answer["certificates"] = certificates;
  answer["verifyResult"] = Napi::Number::New(env, static_cast<double>(session_->VerifyResult()));
  return answer;
}

}  // namespace scriptorium::addon
