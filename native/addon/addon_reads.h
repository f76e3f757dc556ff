// Exposes a scribe's read server (reads/read_server.h) to JavaScript. src/node/scribe/blobs/native-reads.ts tells it
// where the blocks lie and which keys sign read tokens, and gives it the links of readers.
#ifndef SCRIPTORIUM_ADDON_READS_H_
#define SCRIPTORIUM_ADDON_READS_H_

#include <napi.h>

#include <memory>
#include <vector>

#include "addon/addon_links.h"
#include "reads/read_server.h"

namespace scriptorium::addon {

class NativeBlobReads final : public Napi::ObjectWrap<NativeBlobReads> {
 public:
  static Napi::Function Class(Napi::Env env);

  explicit NativeBlobReads(const Napi::CallbackInfo& info);
  ~NativeBlobReads() override;

 private:
  Napi::Value Serve(const Napi::CallbackInfo& info);
  void ResetBlob(const Napi::CallbackInfo& info);
  void AddRun(const Napi::CallbackInfo& info);
  void AddKey(const Napi::CallbackInfo& info);
  void ForgetShard(const Napi::CallbackInfo& info);
  void LimitDisk(const Napi::CallbackInfo& info);
  Napi::Value GetStats(const Napi::CallbackInfo& info);
  Napi::Value Close(const Napi::CallbackInfo& info);

  bool StartWatching(Napi::Env env);
  void CollectNews();
  void StopWatching();
  static void OnEnvironmentEnd(void* self);

  std::shared_ptr<ReadServer> server_;
  LoopWatch* watch_ = nullptr;              // Watches the server's signal for news, from the first link until close().
  std::vector<std::weak_ptr<Link>> links_;  // The links that the server has.
  bool is_closed_ = false;
};

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_READS_H_
