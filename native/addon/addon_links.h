// Exposes to JavaScript the links of one server: its WebSocket connections to other servers. Node.js opens a connection
// and does the HTTP upgrade. NativeLinks then duplicates the descriptor, and reads and writes it on the event loop,
// bypassing Node's streams. JavaScript refers to each link by a numeric id (src/net/links/transport/native-framing.ts).
#ifndef SCRIPTORIUM_ADDON_LINKS_H_
#define SCRIPTORIUM_ADDON_LINKS_H_

#include <napi.h>

#include <map>
#include <memory>

#include "addon/addon_loop.h"
#include "link/connection.h"
#include "link/held_reply.h"
#include "reads/read_server.h"

namespace scriptorium::addon {

class NativeLinks;

// One connection, and its registration with the event loop. Use it only on the JavaScript thread.
class Link : public std::enable_shared_from_this<Link> {
 public:
  Link(NativeLinks& links, uint32_t id, std::shared_ptr<Connection> connection)
      : links_(links), id_(id), connection_(std::move(connection)) {}

  // Stops reading on the event loop, and returns the connection so that the fast path's thread can read it. Returns
  // null if the event loop still has work to do on this link, such as unsent bytes or an incomplete message.
  std::shared_ptr<Connection> Lend();
  // Resumes reading after Lend(). `was_handed_back` is true if the fast path itself gave the link back, for example
  // because it met a frame that it cannot handle.
  void TakeBack(bool was_handed_back);
  // Gives the connection to the read server's thread, for the rest of the link's life. The event loop then delivers
  // only the frames which that thread passes on. Returns false if the link cannot be given away.
  bool GiveTo(ReadServer& server, uint64_t shard, ReadRights rights);
  // Schedules the delivery of whatever the read server's thread has passed on. Returns false if the link is closed.
  bool CollectPassed();

 private:
  friend class NativeLinks;
  bool Start(Napi::Env env);
  void OnEvents(Napi::Env env, int events);
  void DeliverItems(Napi::Env env);
  void DeliverPassed(Napi::Env env);
  Napi::Value QueueItem(Napi::Env env, const FrameReader::Item& item);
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
  std::shared_ptr<ReaderLink> served_;  // Set after GiveTo(). The link then counts as lent.
  uint64_t seen_bytes_ = 0;             // Number of bytes that had been received at the last DeliverState().
  bool is_lent_ = false;
  // True from when the fast path hands the link back until the event loop has delivered a frame. The link is not lent
  // during that time. Otherwise a frame that the fast path refuses could pass between the two threads forever.
  bool owes_item_ = false;
  bool has_reported_end_ = false;
  bool has_reported_close_ = false;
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
  // The first five values equal those of FrameReader::Kind. kPartial: part of a message has arrived. kEnded: the peer
  // has finished sending. kClosed: both directions are closed.
  enum class Event : uint8_t { kMessage = 1, kPing, kPong, kClose, kViolation, kPartial, kEnded, kClosed };

  Napi::Value Open(const Napi::CallbackInfo& info);
  Napi::Value Send(const Napi::CallbackInfo& info);
  Napi::Value SendTogether(const Napi::CallbackInfo& info);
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
  // To save calls into JavaScript, a leader's addon holds back the scribes' replies to appends (link/held_reply.h). The
  // replies are delivered together once they can advance the commit index `commit_`. That takes `quorum_` links with a
  // durable index above `commit_`. JavaScript sets both fields with AwaitQuorum(). A `quorum_` of 0 holds nothing back.
  uint64_t quorum_ = 0;
  uint64_t commit_ = 0;
  bool has_hook_ = false;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_LINKS_H_
