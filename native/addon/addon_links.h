// The native links of one server, as a JavaScript object. Node.js opens a connection and upgrades it; this takes a copy
// of its descriptor, and reads and writes it on the event loop without Node's streams. JavaScript knows a link by a
// number (src/net/links/transport/native-framing.ts).
#ifndef SCRIPTORIUM_ADDON_LINKS_H_
#define SCRIPTORIUM_ADDON_LINKS_H_

#include <napi.h>

#include <map>
#include <memory>

#include "addon/addon_loop.h"
#include "link/connection.h"
#include "link/held_reply.h"

namespace scriptorium::addon {

class NativeLinks;

// Use only on the JavaScript thread.
class Link : public std::enable_shared_from_this<Link> {
 public:
  Link(NativeLinks& links, uint32_t id, std::shared_ptr<Connection> connection)
      : links_(links), id_(id), connection_(std::move(connection)) {}

  // Stops reading, so that another thread can. Returns null if the event loop has to deal with something first.
  std::shared_ptr<Connection> Lend();
  // `was_handed_back`: the other thread has met something that it leaves to the event loop.
  void TakeBack(bool was_handed_back);

 private:
  friend class NativeLinks;
  bool Start(Napi::Env env);
  void OnEvents(Napi::Env env, int events);
  void DeliverItems(Napi::Env env);
  void DeliverState(Napi::Env env);
  void ReleaseReply();
  void Update();
  void Close();
  bool is_reading() const { return watch_ != nullptr && !is_lent_; }

  NativeLinks& links_;
  const uint32_t id_;
  std::shared_ptr<Connection> connection_;
  LoopWatch* watch_ = nullptr;  // Null once the link is closed.
  HeldReply reply_;
  uint64_t seen_bytes_ = 0;  // What had arrived when the state was last delivered.
  bool is_lent_ = false;
  bool owes_item_ = false;  // Otherwise the same frame could go back and forth between the threads.
  bool has_told_end_ = false;
  bool has_told_close_ = false;
};

class NativeLinks final : public Napi::ObjectWrap<NativeLinks> {
 public:
  static Napi::Function Class(Napi::Env env);
  // Returns the open link `id` of the object `links`; null if there is none.
  static std::shared_ptr<Link> Find(const Napi::Value& links, const Napi::Value& id);

  explicit NativeLinks(const Napi::CallbackInfo& info);
  ~NativeLinks() override;

 private:
  friend class Link;
  // The kinds of FrameReader, and three more.
  enum class Event : uint8_t { kMessage = 1, kPing, kPong, kClose, kViolation, kPartial, kEnded, kClosed };

  Napi::Value Open(const Napi::CallbackInfo& info);
  Napi::Value Send(const Napi::CallbackInfo& info);
  void End(const Napi::CallbackInfo& info);
  void Close(const Napi::CallbackInfo& info);
  Napi::Value Received(const Napi::CallbackInfo& info);
  Napi::Value OutboxBytes(const Napi::CallbackInfo& info);
  void AwaitQuorum(const Napi::CallbackInfo& info);

  Link* LinkOf(const Napi::Value& id) const;
  void Queue(uint32_t id, Event event, uint16_t code = 0, std::span<const uint8_t> bytes = {}, double held_millis = 0);
  void Deliver(Napi::Env env, Napi::Value own_memory = {});
  void DeliverQuorum(Napi::Env env);
  static void OnEnvironmentEnd(void* self);

  std::map<uint32_t, std::shared_ptr<Link>> links_;
  uint32_t last_id_ = 0;
  Napi::FunctionReference listener_;
  Napi::Reference<Napi::Uint8Array> events_reference_;
  std::span<uint8_t> events_;  // Shared with JavaScript.
  size_t queued_bytes_ = 0;
  uint64_t quorum_ = 0;  // So many links must report more than `commit_` before it can move. 0: hold nothing back.
  uint64_t commit_ = 0;
  bool has_hook_ = false;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_LINKS_H_
