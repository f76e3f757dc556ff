// The questions that JavaScript asks of a journal's index before it reads. NativeJournal and NativeView answer them
// alike. `Source` is Journal or JournalView.
#ifndef SCRIPTORIUM_ADDON_INDEX_H_
#define SCRIPTORIUM_ADDON_INDEX_H_

#include <napi.h>

#include "addon/addon_values.h"
#include "journal/disk_order.h"

namespace scriptorium::addon {

// JavaScript: extent(sublog, fromIndex, maxBytes, toIndex). Returns which batches a read would return, as
// { firstIndex, lastIndex, bytes }. The batches go from `fromIndex` towards `toIndex`, which may be the lower index.
template <typename Source>
Napi::Value FindExtent(const Source& source, const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  const Result<ReadRequest> request = ToReadRequest(info);
  const Result<uint64_t> to = ToInteger(info[3], "toIndex");
  if (!request.ok() || !to.ok()) return Throw(env, to.ok() ? request.status() : to.status());
  const ReadRequest& from = request.value();
  const Result<ReadPlan> plan = source.VisitIndex([&](const LogIndex& index, Position end) {
    return from.index <= to.value() ? PlanFrom(index, end, from.sublog, from.index, from.max_bytes, false, to.value())
                                    : PlanThrough(index, end, from.sublog, from.index, from.max_bytes, to.value());
  });
  if (!plan.ok()) return Throw(env, plan.status());
  const ReadPlan::Piece& last = plan.value().pieces.back();
  Napi::Object extent = Napi::Object::New(env);
  extent["firstIndex"] = ToNumber(env, plan.value().pieces.front().first_index);
  extent["lastIndex"] = ToNumber(env, last.first_index + last.count - 1);
  extent["bytes"] = ToNumber(env, plan.value().bytes);
  return extent;
}

// JavaScript: beginPass(). Returns a handle for one pass over the logs of a DurableLog, without their snapshots.
template <typename Source>
Napi::Value BeginPass(const Source& source, Napi::Env env) {
  auto* pass =
      source.VisitIndex([](const LogIndex& index, Position) { return new DiskOrder(index, kFirstSnapshotSublog); });
  return Napi::External<DiskOrder>::New(env, pass, [](Napi::Env, DiskOrder* ended) { delete ended; });
}

// Plans the read for JavaScript's readPass(pass, maxBytes). The plan is empty at the end of the pass.
template <typename Source>
Result<ReadPlan> PlanPass(const Source& source, const Napi::CallbackInfo& info) {
  const Result<uint64_t> max_bytes = ToInteger(info[1], "maxBytes");
  if (!max_bytes.ok()) return max_bytes.status();
  if (!info[0].IsExternal()) return BadArgument("pass must be a result of beginPass");
  DiskOrder* pass = info[0].As<Napi::External<DiskOrder>>().Data();
  return source.VisitIndex(
      [&](const LogIndex& index, Position end) { return pass->Next(index, end, max_bytes.value()); });
}

// Returns `bytes` bytes for the result of a read: the start of the caller's buffer `offered` if that is large enough,
// and otherwise new memory.
inline Napi::Uint8Array MemoryFor(Napi::Env env, const Napi::Value& offered, size_t bytes) {
  if (!offered.IsTypedArray() || offered.As<Napi::TypedArray>().ByteLength() < bytes) {
    return Napi::Uint8Array::New(env, bytes);
  }
  const auto memory = offered.As<Napi::TypedArray>();
  return Napi::Uint8Array::New(env, bytes, memory.ArrayBuffer(), memory.ByteOffset());
}

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_INDEX_H_
