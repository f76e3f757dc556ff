// Converts values between JavaScript and the storage engine. Functions that take a JavaScript value check it, and
// return BAD_OPTION if it is invalid. Their parameter `name` is what the error message calls the value.
//
// Another thread can terminate the JavaScript thread in the middle of any call. From then on, Node-API returns an empty
// value for each property, coercion and new buffer. An empty value passes for `undefined`, and any other use of it
// aborts the process. So test the type of a value instead of coercing it, and call CheckFullyRead() before acting.
#ifndef SCRIPTORIUM_ADDON_VALUES_H_
#define SCRIPTORIUM_ADDON_VALUES_H_

#include <napi.h>

#include <span>
#include <string>

#include "journal/journal.h"
#include "link/fast_path.h"
#include "tools/inspect.h"
#include "tools/offline_repair.h"
#include "tools/probe_disk.h"

namespace scriptorium::addon {

// Minimum segment size that JavaScript can choose, in bytes. The C++ engine also works with much smaller segments.
inline constexpr uint64_t kMinOfferedSegmentBytes = 16 << 20;

Napi::Error ToError(Napi::Env env, const Status& status);
// Throws `status` as a JavaScript error when control returns to JavaScript. Returns `undefined`.
Napi::Value Throw(Napi::Env env, const Status& status);
Status BadArgument(const std::string& what);
// Returns false for every value but `true`.
bool IsTrue(const Napi::Value& value);
// Returns an empty string if `value` is not a string.
std::string TextOf(const Napi::Value& value);
// Fails if the thread was terminated while the properties of `object` were read, so that some only seemed to be absent.
Status CheckFullyRead(const Napi::Object& object);
// Accepts integers from 0 to 2^53-1.
Result<uint64_t> ToInteger(const Napi::Value& value, const char* name);
// Reads the optional property `name` of `object` into `*value`. Leaves `*value` unchanged if the property is undefined.
Status ReadInteger(const Napi::Object& object, const char* name, uint64_t minimum, uint64_t maximum, uint64_t* value);
Result<Id128> ToId(const Napi::Value& value, const char* name);
Result<std::string> ToScribeId(const Napi::Value& value);
Result<std::span<const uint8_t>> ToBytes(const Napi::Value& value, const char* name);
Result<std::string> ToDirectory(const Napi::Value& value);
Result<HardState> ToHardState(const Napi::Value& term, const Napi::Value& voted_for);
Result<FastPath::Grant> ToGrant(const Napi::Value& value);
Result<Change> ToChange(const Napi::Value& value);
// The first three arguments of the JavaScript methods read() and extent().
struct ReadRequest {
  uint64_t sublog;
  uint64_t index;
  uint64_t max_bytes;
};
Result<ReadRequest> ToReadRequest(const Napi::CallbackInfo& info);
Napi::Number ToNumber(Napi::Env env, uint64_t value);
Napi::Value StringOrNull(Napi::Env env, const std::string& text);
Napi::Object ToObject(Napi::Env env, const IndexTerm& value);
Napi::Object ToObject(Napi::Env env, const Identity& identity);
Napi::Object ToObject(Napi::Env env, const RecoveryReport& report);
Napi::Object ToObject(Napi::Env env, const SublogSummary& log);
Napi::Object ToObject(Napi::Env env, const DamagedRange& range);
Napi::Array ToArray(Napi::Env env, const std::vector<DamagedRange>& ranges);
Napi::Object ToObject(Napi::Env env, const Inspection& inspection);
Napi::Object ToObject(Napi::Env env, const RepairPlan& plan);
Napi::Object ToObject(Napi::Env env, const Repaired& repaired);
Napi::Object ToObject(Napi::Env env, const DiskProbe& probe);
Napi::Object ToObject(Napi::Env env, const FastPath::Progress& progress);

}  // namespace scriptorium::addon

#endif  // SCRIPTORIUM_ADDON_VALUES_H_
