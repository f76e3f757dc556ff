// Implements readAt() for JavaScript. It reads byte ranges from files that are open for direct I/O, and does so on a
// background thread. Direct I/O needs aligned offsets, lengths and memory. readAt() also accepts unaligned ones, and
// then copies the bytes through an aligned buffer.
#ifndef SCRIPTORIUM_ADDON_READ_AT_H_
#define SCRIPTORIUM_ADDON_READ_AT_H_

#include <napi.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <map>
#include <memory>
#include <vector>

#include "addon/addon_task.h"
#include "addon/addon_values.h"
#include "base/aligned_buffer.h"
#include "io/descriptor.h"

namespace scriptorium::addon {

struct FileRead {
  static constexpr size_t kAlignment = 4096;

  int descriptor;
  uint64_t position;
  std::span<uint8_t> into;
  // The number of bytes read, or the negated errno.
  int64_t result = 0;

  // Returns the smallest alignment, in bytes, that direct I/O allows for this file. Run() widens an unaligned read to
  // this alignment, so a smaller alignment means that fewer unwanted bytes are read.
  size_t Unit() const { return std::clamp<size_t>(DirectAlignment(descriptor).value_or(kAlignment), 512, kAlignment); }

  // Performs the read and sets `result`. Reads straight into `into` if offset, length and memory are aligned to `unit`.
  void Run(size_t unit) {
    constexpr size_t kBounceBytes = (1 << 20) + kAlignment;
    thread_local AlignedBuffer bounce(kBounceBytes, kAlignment);
    for (std::span<uint8_t> rest = into; !rest.empty(); rest = into.subspan(static_cast<size_t>(result))) {
      const uint64_t at = position + static_cast<uint64_t>(result);
      const size_t skipped = at % unit;
      const bool is_aligned = (at | rest.size() | reinterpret_cast<uintptr_t>(rest.data())) % unit == 0;
      const size_t wanted = std::min<size_t>(RoundUp(skipped + rest.size(), unit), kBounceBytes);
      const ssize_t got =
          ::pread(descriptor, is_aligned ? rest.data() : bounce.data(), wanted, static_cast<off_t>(at - skipped));
      if (got < 0 && errno == EINTR) continue;
      if (got < 0) result = -errno;
      if (got <= static_cast<ssize_t>(skipped)) return;
      const size_t bytes = std::min(static_cast<size_t>(got) - skipped, rest.size());
      if (!is_aligned) std::memcpy(rest.data(), bounce.data() + skipped, bytes);
      result += static_cast<int64_t>(bytes);
    }
  }
};

// JavaScript: readAt(descriptor, position, into, …), with three arguments for each read. Resolves with an array of one
// result per read: the number of bytes read, or the negated errno.
inline Napi::Value ReadAt(const Napi::CallbackInfo& info) {
  auto reads = std::make_shared<std::vector<FileRead>>();
  auto memory = std::make_shared<std::vector<Napi::ObjectReference>>();
  for (size_t at = 0; at < info.Length(); at += 3) {
    Result<uint64_t> descriptor = ToInteger(info[at], "descriptor");
    Result<uint64_t> position = ToInteger(info[at + 1], "position");
    Result<std::span<const uint8_t>> into = ToBytes(info[at + 2], "into");
    if (!descriptor.ok()) return Rejected(info.Env(), descriptor.status());
    if (!position.ok() || !into.ok()) return Rejected(info.Env(), into.ok() ? position.status() : into.status());
    memory->push_back(Napi::Persistent(info[at + 2].As<Napi::Object>()));
    reads->push_back({static_cast<int>(descriptor.value()),
                      position.value(),
                      {const_cast<uint8_t*>(into.value().data()), into.value().size()}});
  }
  return Task::Start(
      info.Env(),
      [reads] {
        std::map<int, size_t> units;
        for (FileRead& read : *reads) {
          size_t& unit = units[read.descriptor];
          if (unit == 0) unit = read.Unit();
          read.Run(unit);
        }
        return Status();
      },
      [reads, memory](Napi::Env env) -> Napi::Value {
        Napi::Array results = Napi::Array::New(env, reads->size());
        for (uint32_t at = 0; at < reads->size(); ++at) results[at] = static_cast<double>((*reads)[at].result);
        return results;
      });
}

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_READ_AT_H_
