// The entry point of the native addon. Initialize() lists everything that the addon exports, and
// src/base/addon/addon.ts declares the types. The code in this folder mostly checks arguments, converts values and
// moves results between threads. The storage engine is in the other folders of native/, and does not use Node.
//
// This file has the exported functions. The classes and their helpers are in:
//   addon_journal.h  NativeJournal, an open journal with its fast path
//   addon_view.h     NativeView, a read-only view of a journal
//   addon_links.h    NativeLinks, the connections between servers
//   addon_reads.h    NativeBlobReads, which serves reads of data blobs on such connections
//   addon_tls.h      NativeTlsSession, the TLS handshake of such a connection
//   addon_values.h   conversions between JavaScript and C++
//   addon_task.h     runs slow work on Node's thread pool, and settles a promise (addon_promise.h)
//   addon_loop.h     watches a file descriptor on Node's event loop
#include <dlfcn.h>
#include <fcntl.h>
#include <malloc.h>
#include <napi.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <memory>

#include "addon/addon_journal.h"
#include "addon/addon_links.h"
#include "addon/addon_reads.h"
#include "addon/addon_task.h"
#include "addon/addon_tls.h"
#include "addon/addon_values.h"
#include "addon/addon_view.h"
#include "addon/memory_holder.h"
#include "addon/read_at.h"
#include "addon/tcp_counts.h"
#include "base/boot_clock.h"
#include "base/crc32c.h"
#include "base/little_endian.h"
#include "reads/blob_request.h"
#include "tools/probe_disk.h"

namespace scriptorium::addon {
namespace {

Napi::Value Crc32cOf(const Napi::CallbackInfo& info) {
  Result<std::span<const uint8_t>> bytes = ToBytes(info[0], "bytes");
  if (!bytes.ok()) return Throw(info.Env(), bytes.status());
  const size_t size = bytes.value().size();
  Result<uint64_t> start = info[1].IsUndefined() ? Result<uint64_t>(0) : ToInteger(info[1], "start");
  Result<uint64_t> end = info[2].IsUndefined() ? Result<uint64_t>(size) : ToInteger(info[2], "end");
  if (!start.ok() || !end.ok() || start.value() > end.value() || end.value() > size) {
    return Throw(info.Env(), BadArgument("start and end must be integers with 0 <= start <= end <= bytes.length"));
  }
  const size_t from = start.value();
  return Napi::Number::New(info.Env(), Crc32c(bytes.value().data() + from, end.value() - from));
}

// JavaScript: sumBlocks(data, sums). Divides `data` into blocks of 4 KiB, of which the last may be shorter, and writes
// the 32-bit checksum of each block to `sums`.
Napi::Value SumBlocks(const Napi::CallbackInfo& info) {
  Result<std::span<const uint8_t>> data = ToBytes(info[0], "data");
  Result<std::span<const uint8_t>> sums = ToBytes(info[1], "sums");
  if (!data.ok() || !sums.ok()) return Throw(info.Env(), data.ok() ? sums.status() : data.status());
  std::span<const uint8_t> rest = data.value();
  for (size_t at = 0; at + sizeof(uint32_t) <= sums.value().size(); at += sizeof(uint32_t)) {
    const size_t bytes = std::min<size_t>(rest.size(), kBlobBlockBytes);
    Store<uint32_t>(const_cast<uint8_t*>(sums.value().data()) + at, Crc32c(rest.data(), bytes));
    rest = rest.subspan(bytes);
  }
  return info.Env().Undefined();
}

// JavaScript: allocate(descriptor, bytes). Reserves disk space for a file with fallocate(2), which Node.js lacks.
Napi::Value Allocate(const Napi::CallbackInfo& info) {
  Result<uint64_t> descriptor = ToInteger(info[0], "descriptor");
  Result<uint64_t> bytes = ToInteger(info[1], "bytes");
  if (!descriptor.ok() || !bytes.ok()) return Rejected(info.Env(), bytes.ok() ? descriptor.status() : bytes.status());
  return Task::Start(
      info.Env(),
      [descriptor = static_cast<int>(descriptor.value()), bytes = static_cast<off_t>(bytes.value())] {
        const int error = posix_fallocate(descriptor, 0, bytes);
        return error == 0 ? Status() : FromErrno(error, "fallocate", "the reserve file");
      },
      [](Napi::Env env) -> Napi::Value { return env.Undefined(); });
}

Result<Id128> ToIdOrRandom(const Napi::Value& value, const char* name) {
  if (!value.IsUndefined()) return ToId(value, name);
  Id128 id;
  for (size_t at = 0; at < id.size(); at += sizeof(uint64_t)) {
    const uint64_t random = PosixFileSystem().RandomNumber();
    std::memcpy(id.data() + at, &random, sizeof random);
  }
  return id;
}

Status ReadFormatOptions(const Napi::Object& given, FormatOptions* options) {
  Result<std::string> directory = ToDirectory(given.Get("directory"));
  if (!directory.ok()) return directory.status();
  options->directory = directory.value();
  Result<Id128> cluster_id = ToIdOrRandom(given.Get("clusterId"), "clusterId");
  if (!cluster_id.ok()) return cluster_id.status();
  options->identity.cluster_id = cluster_id.value();
  Result<Id128> storage_uuid = ToIdOrRandom(given.Get("storageUuid"), "storageUuid");
  if (!storage_uuid.ok()) return storage_uuid.status();
  options->identity.storage_uuid = storage_uuid.value();
  Result<std::string> scribe_id = ToScribeId(given.Get("scribeId"));
  if (!scribe_id.ok()) return scribe_id.status();
  options->identity.scribe_id = scribe_id.value();
  if (Status status =
          ReadInteger(given, "segmentBytes", kMinOfferedSegmentBytes, kMaxSegmentBytes, &options->segment_bytes);
      !status.ok()) {
    return status;
  }
  if (options->segment_bytes % kMaxAlignment != 0) {
    return BadArgument("segmentBytes must be a multiple of 65536");
  }
  if (IsTrue(given.Get("startsSmall"))) options->first_segment_bytes = kSmallSegmentBytes;
  options->defers_zeros = IsTrue(given.Get("defersZeros"));
  options->allow_buffered = IsTrue(given.Get("allowBuffered"));
  const auto genesis = given.Get("genesis").As<Napi::Array>();
  if (!genesis.IsArray()) return BadArgument("genesis must be an array");
  for (uint32_t at = 0; at < genesis.Length(); ++at) {
    const Napi::Value batch = genesis.Get(at);
    Result<std::span<const uint8_t>> bytes = ToBytes(batch, "a genesis batch");
    if (!bytes.ok()) return bytes.status();
    options->genesis.emplace_back(bytes.value().begin(), bytes.value().end());
  }
  if (const Napi::Value state = given.Get("hardState"); !state.IsUndefined()) {
    const auto object = state.As<Napi::Object>();
    Result<uint64_t> sublog = ToInteger(object.Get("sublog"), "sublog");
    if (!sublog.ok()) return sublog.status();
    Result<HardState> hard_state = ToHardState(object.Get("term"), object.Env().Null());
    if (!hard_state.ok()) return hard_state.status();
    options->hard_state_sublog = sublog.value();
    options->hard_state = hard_state.value();
  }
  return CheckFullyRead(given);
}

Napi::Value Format(const Napi::CallbackInfo& info) {
  auto options = std::make_shared<FormatOptions>();
  if (Status status = ReadFormatOptions(info[0].As<Napi::Object>(), options.get()); !status.ok()) {
    return Rejected(info.Env(), status);
  }
  return Task::Start(
      info.Env(), [options] { return Journal::Format(PosixFileSystem(), *options); },
      [](Napi::Env env) -> Napi::Value { return env.Undefined(); });
}

// Runs `work` on Node's thread pool. Returns a promise of its result, converted to a JavaScript object.
template <typename Made>
Napi::Value Answer(Napi::Env env, std::function<Result<Made>()> work) {
  auto made = std::make_shared<Made>();
  return Task::Start(
      env,
      [made, work = std::move(work)] {
        Result<Made> result = work();
        if (result.ok()) *made = std::move(result.value());
        return result.status();
      },
      [made](Napi::Env answering) -> Napi::Value { return ToObject(answering, *made); });
}

Napi::Value Inspect(const Napi::CallbackInfo& info) {
  Result<std::string> directory = ToDirectory(info[0]);
  if (!directory.ok()) return Rejected(info.Env(), directory.status());
  Result<uint64_t> max_blocks = ToInteger(info[1], "maxBlocks");
  if (!max_blocks.ok()) return Rejected(info.Env(), max_blocks.status());
  return Answer<Inspection>(info.Env(), [directory = directory.value(), max_blocks = max_blocks.value()] {
    return InspectDirectory(PosixFileSystem(), directory, max_blocks);
  });
}

Napi::Value Plan(const Napi::CallbackInfo& info) {
  Result<std::string> directory = ToDirectory(info[0]);
  if (!directory.ok()) return Rejected(info.Env(), directory.status());
  return Answer<RepairPlan>(info.Env(),
                            [directory = directory.value()] { return PlanRepair(PosixFileSystem(), directory); });
}

Napi::Value Repair(const Napi::CallbackInfo& info) {
  Result<std::string> directory = ToDirectory(info[0]);
  if (!directory.ok()) return Rejected(info.Env(), directory.status());
  std::optional<Position> cut;
  if (!info[1].IsNull()) {
    const auto given = info[1].As<Napi::Object>();
    const std::optional<uint64_t> segment = ParseSegmentName(TextOf(given.Get("segment")));
    Result<uint64_t> offset = ToInteger(given.Get("offset"), "offset");
    if (!segment || *segment > UINT32_MAX || !offset.ok() || offset.value() > UINT32_MAX) {
      return Rejected(info.Env(), BadArgument("cut must be the name of a segment and an offset in it"));
    }
    cut = {static_cast<uint32_t>(*segment), static_cast<uint32_t>(offset.value())};
  }
  return Answer<Repaired>(
      info.Env(), [directory = directory.value(), cut] { return RepairDirectory(PosixFileSystem(), directory, cut); });
}

Napi::Value Probe(const Napi::CallbackInfo& info) {
  Result<std::string> directory = ToDirectory(info[0]);
  if (!directory.ok()) return Rejected(info.Env(), directory.status());
  Result<uint64_t> writes = ToInteger(info[1], "writes");
  if (!writes.ok()) return Rejected(info.Env(), writes.status());
  if (writes.value() < 10 || writes.value() > 100'000) {
    return Rejected(info.Env(), BadArgument("writes must be from 10 to 100000"));
  }
  Result<uint64_t> millis = ToInteger(info[2], "millis");
  if (!millis.ok()) return Rejected(info.Env(), millis.status());
  const ProbeLength length{static_cast<uint32_t>(writes.value()), millis.value()};
  return Answer<DiskProbe>(
      info.Env(), [directory = directory.value(), length] { return ProbeDisk(PosixFileSystem(), directory, length); });
}

Napi::Value ReadBootClock(const Napi::CallbackInfo& info) { return Napi::Number::New(info.Env(), BootMillis()); }

Napi::Value TcpCountsOf(const Napi::CallbackInfo& info) {
  const Napi::Env env = info.Env();
  Result<uint64_t> descriptor = ToInteger(info[0], "descriptor");
  if (!descriptor.ok() || descriptor.value() > INT32_MAX) return env.Null();
  const std::optional<TcpCounts> counts = CountsOf(static_cast<int>(descriptor.value()));
  if (!counts) return env.Null();
  Napi::Object object = Napi::Object::New(env);
  object["roundTripMicros"] = ToNumber(env, counts->round_trip_micros);
  object["sentPackets"] = ToNumber(env, counts->sent_packets);
  object["receivedPackets"] = ToNumber(env, counts->received_packets);
  object["resentPackets"] = ToNumber(env, counts->resent_packets);
  object["latePackets"] = ToNumber(env, counts->late_packets);
  return object;
}

// Returns a second descriptor for the same socket, or a negated errno. Node.js cannot move a socket to another thread,
// but that thread can open a socket on a descriptor of its own.
Napi::Value DuplicateDescriptor(const Napi::CallbackInfo& info) {
  const Result<uint64_t> descriptor = ToInteger(info[0], "descriptor");
  if (!descriptor.ok()) return Throw(info.Env(), descriptor.status());
  if (descriptor.value() > INT32_MAX) return Napi::Number::New(info.Env(), -EBADF);
  const int copy = fcntl(static_cast<int>(descriptor.value()), F_DUPFD_CLOEXEC, 3);
  return Napi::Number::New(info.Env(), copy < 0 ? -errno : copy);
}

// Returns the offset of a buffer's first byte within a 4096-byte page. JavaScript cannot see addresses, and needs this
// offset to align memory for direct I/O.
Napi::Value OffsetInPage(const Napi::CallbackInfo& info) {
  const Result<std::span<const uint8_t>> bytes = ToBytes(info[0], "bytes");
  if (!bytes.ok()) return Throw(info.Env(), bytes.status());
  return ToNumber(info.Env(), reinterpret_cast<uintptr_t>(bytes.value().data()) % 4096);
}

Napi::Value Hold(const Napi::CallbackInfo& info) { return Napi::Number::New(info.Env(), HoldMemory()); }

// Returns freed heap memory to the kernel. Without this call, glibc keeps freed memory that lies at a lower address
// than memory that is still in use. The C library musl needs no such call.
Status TrimHeap() {
#ifdef __GLIBC__
  malloc_trim(0);
#endif
  return {};
}

void ReleaseFreedMemorySync(const Napi::CallbackInfo&) { static_cast<void>(TrimHeap()); }

Napi::Value ReleaseFreedMemory(const Napi::CallbackInfo& info) {
  return Task::Start(info.Env(), TrimHeap, [](Napi::Env env) { return env.Undefined(); });
}

// JavaScript: limitOldGeneration(bytes). Lowers the limit of the calling thread's old generation to `bytes`, unless the
// limit is lower already. V8 does that when a callback for a full heap is removed. Node-API has no such call, so V8's
// methods are looked up in the running program, which keeps one binary fit for all versions of Node.js. Returns false
// if the program does not export them.
Napi::Value LimitOldGeneration(const Napi::CallbackInfo& info) {
  using Callback = size_t (*)(void* data, size_t limit, size_t initial_limit);
  static const auto isolate = reinterpret_cast<void* (*)()>(dlsym(RTLD_DEFAULT, "_ZN2v87Isolate10GetCurrentEv"));
  static const auto add = reinterpret_cast<void (*)(void* isolate, Callback, void* data)>(
      dlsym(RTLD_DEFAULT, "_ZN2v87Isolate24AddNearHeapLimitCallbackEPFmPvmmES1_"));
  static const auto remove = reinterpret_cast<void (*)(void* isolate, Callback, size_t limit)>(
      dlsym(RTLD_DEFAULT, "_ZN2v87Isolate27RemoveNearHeapLimitCallbackEPFmPvmmEm"));
  const bool can = isolate != nullptr && add != nullptr && remove != nullptr && info[0].IsNumber();
  if (can) {
    const Callback keep_limit = [](void*, size_t limit, size_t) { return limit; };
    add(isolate(), keep_limit, nullptr);
    remove(isolate(), keep_limit, static_cast<size_t>(info[0].As<Napi::Number>().Int64Value()));
  }
  return Napi::Boolean::New(info.Env(), can);
}

Napi::Object Initialize(Napi::Env env, Napi::Object exports) {
  exports["NativeJournal"] = NativeJournal::Class(env);
  exports["NativeView"] = NativeView::Class(env);
  exports["NativeLinks"] = NativeLinks::Class(env);
  exports["NativeBlobReads"] = NativeBlobReads::Class(env);
  exports["NativeTlsSession"] = NativeTlsSession::Class(env);
  exports["makeTlsContext"] = Napi::Function::New<MakeTlsContext>(env, "makeTlsContext");
  exports["whyNoNativeTls"] = Napi::Function::New<WhyNoNativeTls>(env, "whyNoNativeTls");
  exports["crc32c"] = Napi::Function::New<Crc32cOf>(env, "crc32c");
  exports["sumBlocks"] = Napi::Function::New<SumBlocks>(env, "sumBlocks");
  exports["readAt"] = Napi::Function::New<ReadAt>(env, "readAt");
  exports["allocate"] = Napi::Function::New<Allocate>(env, "allocate");
  exports["format"] = Napi::Function::New<Format>(env, "format");
  exports["probeDisk"] = Napi::Function::New<Probe>(env, "probeDisk");
  exports["planRepair"] = Napi::Function::New<Plan>(env, "planRepair");
  exports["repair"] = Napi::Function::New<Repair>(env, "repair");
  exports["bootMillis"] = Napi::Function::New<ReadBootClock>(env, "bootMillis");
  exports["offsetInPage"] = Napi::Function::New<OffsetInPage>(env, "offsetInPage");
  exports["holdMemory"] = Napi::Function::New<Hold>(env, "holdMemory");
  exports["releaseFreedMemory"] = Napi::Function::New<ReleaseFreedMemory>(env, "releaseFreedMemory");
  exports["releaseFreedMemorySync"] = Napi::Function::New<ReleaseFreedMemorySync>(env, "releaseFreedMemorySync");
  exports["limitOldGeneration"] = Napi::Function::New<LimitOldGeneration>(env, "limitOldGeneration");
  exports["tcpCounts"] = Napi::Function::New<TcpCountsOf>(env, "tcpCounts");
  exports["duplicateDescriptor"] = Napi::Function::New<DuplicateDescriptor>(env, "duplicateDescriptor");
  exports["inspect"] = Napi::Function::New<Inspect>(env, "inspect");
  return exports;
}

}  // namespace
}  // namespace scriptorium::addon

using scriptorium::addon::Initialize;
NODE_API_MODULE(scriptorium, Initialize)
