// Implements NativeBlobReads (addon_reads.h). All of this code runs on the JavaScript thread.
#include "addon/addon_reads.h"

#include "addon/addon_task.h"
#include "addon/addon_values.h"
#include "base/boot_clock.h"

namespace scriptorium::addon {
namespace {

// Reads the first arguments into `numbers`. All must be integers, and those after the shard and the data blob
// must fit into 32 bits. Throws BAD_OPTION in JavaScript and returns false otherwise.
bool ReadBlobNumbers(const Napi::CallbackInfo& info, std::span<uint64_t> numbers) {
  for (size_t at = 0; at < numbers.size(); ++at) {
    const Result<uint64_t> number = ToInteger(info[at], "each argument");
    if (!number.ok() || (at > 1 && number.value() > UINT32_MAX)) {
      Throw(info.Env(), BadArgument("the arguments must be a shard, the id of a data blob, and integers of 32 bits"));
      return false;
    }
    numbers[at] = number.value();
  }
  return true;
}

}  // namespace

Napi::Function NativeBlobReads::Class(Napi::Env env) {
  return DefineClass(
      env, "NativeBlobReads",
      {InstanceMethod<&NativeBlobReads::Serve>("serve"), InstanceMethod<&NativeBlobReads::ResetBlob>("resetBlob"),
       InstanceMethod<&NativeBlobReads::AddRun>("addRun"), InstanceMethod<&NativeBlobReads::AddKey>("addKey"),
       InstanceMethod<&NativeBlobReads::LimitDisk>("limitDisk"), InstanceMethod<&NativeBlobReads::GetStats>("stats"),
       InstanceMethod<&NativeBlobReads::ForgetShard>("forgetShard"), InstanceMethod<&NativeBlobReads::Close>("close")});
}

// JavaScript: new NativeBlobReads(directory, clusterId).
NativeBlobReads::NativeBlobReads(const Napi::CallbackInfo& info) : ObjectWrap(info) {
  const Result<std::string> directory = ToDirectory(info[0]);
  const Result<Id128> cluster_id = ToId(info[1], "clusterId");
  if (!directory.ok() || !cluster_id.ok()) {
    Throw(info.Env(), directory.ok() ? cluster_id.status() : directory.status());
    return;
  }
  server_ = std::make_shared<ReadServer>(ReadServer::Options{directory.value(), cluster_id.value(), IsHmacOf});
}

NativeBlobReads::~NativeBlobReads() { StopWatching(); }

// JavaScript: serve(shard, links, id, mayUseTokens, mayReadWithoutToken). Gives the link `id` of `links` to the read
// server. Returns false if the link is closed, or the server cannot start. JavaScript then goes on serving the link.
Napi::Value NativeBlobReads::Serve(const Napi::CallbackInfo& info) {
  uint64_t shard[1];
  if (!ReadBlobNumbers(info, shard)) return info.Env().Undefined();
  const std::shared_ptr<Link> link = NativeLinks::Find(info[1], info[2]);
  const ReadRights rights{IsTrue(info[3]), IsTrue(info[4])};
  const bool is_served = link != nullptr && StartWatching(info.Env()) && link->GiveTo(*server_, shard[0], rights);
  if (is_served) {
    CollectNews();  // Forgets the links that have closed.
    links_.push_back(link);
  }
  return Napi::Boolean::New(info.Env(), is_served);
}

bool NativeBlobReads::StartWatching(Napi::Env env) {
  if (watch_ != nullptr) return true;
  if (is_closed_ || !server_->Start()) return false;
  watch_ = LoopWatch::Start(env, server_->news().descriptor(), [this](Napi::Env, int) {
    server_->news().Clear();
    CollectNews();
  });
  if (watch_ != nullptr) napi_add_env_cleanup_hook(env, OnEnvironmentEnd, this);
  return watch_ != nullptr;
}

void NativeBlobReads::CollectNews() {
  std::erase_if(links_, [](const std::weak_ptr<Link>& weak) {
    const std::shared_ptr<Link> link = weak.lock();
    return link == nullptr || !link->CollectPassed();
  });
}

void NativeBlobReads::StopWatching() {
  is_closed_ = true;
  if (watch_ == nullptr) return;
  std::exchange(watch_, nullptr)->Stop();
  napi_remove_env_cleanup_hook(Env(), OnEnvironmentEnd, this);
}

// Hooks run in the reverse order of their registration, so the watch still exists.
void NativeBlobReads::OnEnvironmentEnd(void* self) {
  auto* reads = static_cast<NativeBlobReads*>(self);
  reads->is_closed_ = true;
  std::exchange(reads->watch_, nullptr)->Stop();
  reads->server_->Stop();
}

// JavaScript: resetBlob(shard, dataBlob, ownBytes).
void NativeBlobReads::ResetBlob(const Napi::CallbackInfo& info) {
  uint64_t numbers[3];
  if (ReadBlobNumbers(info, numbers)) server_->ResetBlob(numbers[0], numbers[1], static_cast<uint32_t>(numbers[2]));
}

// JavaScript: addRun(shard, dataBlob, offset, length, segment, position).
void NativeBlobReads::AddRun(const Napi::CallbackInfo& info) {
  uint64_t numbers[6];
  if (!ReadBlobNumbers(info, numbers)) return;
  const auto at = [&](size_t position) { return static_cast<uint32_t>(numbers[position]); };
  server_->AddRun(numbers[0], numbers[1], {at(2), at(3), at(4), at(5)});
}

// JavaScript: addKey(shard, key, validMillis).
void NativeBlobReads::AddKey(const Napi::CallbackInfo& info) {
  uint64_t shard[1];
  if (!ReadBlobNumbers(info, shard)) return;
  const Result<std::span<const uint8_t>> key = ToBytes(info[1], "key");
  const Result<uint64_t> valid_millis = ToInteger(info[2], "validMillis");
  if (!key.ok() || !valid_millis.ok()) return (void)Throw(info.Env(), key.ok() ? valid_millis.status() : key.status());
  server_->AddKey(shard[0], key.value(), BootMillis() + static_cast<double>(valid_millis.value()));
}

// JavaScript: forgetShard(shard).
void NativeBlobReads::ForgetShard(const Napi::CallbackInfo& info) {
  uint64_t shard[1];
  if (ReadBlobNumbers(info, shard)) server_->ForgetShard(shard[0]);
}

// JavaScript: limitDisk(bytes).
void NativeBlobReads::LimitDisk(const Napi::CallbackInfo& info) {
  const Result<uint64_t> bytes = ToInteger(info[0], "bytes");
  if (!bytes.ok()) return (void)Throw(info.Env(), bytes.status());
  server_->LimitDisk(bytes.value());
}

// JavaScript: stats(shard).
Napi::Value NativeBlobReads::GetStats(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  uint64_t shard[1];
  if (!ReadBlobNumbers(info, shard)) return env.Undefined();
  const ReadServer::Stats stats = server_->stats(shard[0]);
  Napi::Object object = Napi::Object::New(env);
  object["replies"] = ToNumber(env, stats.replies);
  object["replyBytes"] = ToNumber(env, stats.reply_bytes);
  object["diskReads"] = ToNumber(env, stats.disk_reads);
  object["passedRequests"] = ToNumber(env, stats.passed_requests);
  object["abortedLinks"] = ToNumber(env, stats.aborted_links);
  object["memoryBytes"] = ToNumber(env, stats.memory_bytes);
  return object;
}

// JavaScript: close(). Close the links first. Resolves when the server's threads have ended and its files are closed.
// The wait is on Node's thread pool, because a read from a stalled disk can take any time.
Napi::Value NativeBlobReads::Close(const Napi::CallbackInfo& info) {
  StopWatching();
  return Task::Start(
      info.Env(),
      [server = server_] {
        server->Stop();
        return Status();
      },
      [](Napi::Env env) -> Napi::Value { return env.Undefined(); });
}

}  // namespace scriptorium::addon
