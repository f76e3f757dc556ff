// Status and Result, with which the storage engine reports errors in place of exceptions. Each error code has an entry
// in src/base/errors.ts, except STILL_WRITTEN, which src/storage/late-writes.ts handles. A message is one line, names
// the file and any offset, and never contains log data.
#ifndef SCRIPTORIUM_STATUS_H_
#define SCRIPTORIUM_STATUS_H_

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "base/assert.h"

namespace scriptorium {

enum class Code : uint8_t {
  kOk,
  kBadOption,
  kBadBatch,
  kTooLarge,
  kOverloaded,
  kClosed,
  kNotFormatted,
  kNotEmpty,
  kWrongIdentity,
  kLocked,
  kStillWritten,  // A killed process still has disk writes in progress in this directory. Try again later.
  kUnsupportedFormat,
  kCorrupt,
  kUncertainTail,
  kNoDirectIo,
  kNoSpace,
  kExhausted,
  kReadOnly,
  kIoError,
  kJournalFailed,
  kRangeGone,
  kBeyondTail,
};

constexpr const char* CodeName(Code code) {
  switch (code) {
    case Code::kOk:
      return "OK";
    case Code::kBadOption:
      return "BAD_OPTION";
    case Code::kBadBatch:
      return "BAD_BATCH";
    case Code::kTooLarge:
      return "TOO_LARGE";
    case Code::kOverloaded:
      return "OVERLOADED";
    case Code::kClosed:
      return "CLOSED";
    case Code::kNotFormatted:
      return "NOT_FORMATTED";
    case Code::kNotEmpty:
      return "NOT_EMPTY";
    case Code::kWrongIdentity:
      return "WRONG_IDENTITY";
    case Code::kLocked:
      return "LOCKED";
    case Code::kStillWritten:
      return "STILL_WRITTEN";
    case Code::kUnsupportedFormat:
      return "UNSUPPORTED_FORMAT";
    case Code::kCorrupt:
      return "CORRUPT";
    case Code::kUncertainTail:
      return "UNCERTAIN_TAIL";
    case Code::kNoDirectIo:
      return "NO_DIRECT_IO";
    case Code::kNoSpace:
      return "NO_SPACE";
    case Code::kExhausted:
      return "RESOURCE_EXHAUSTED";
    case Code::kReadOnly:
      return "READ_ONLY";
    case Code::kIoError:
      return "IO_ERROR";
    case Code::kJournalFailed:
      return "JOURNAL_FAILED";
    case Code::kRangeGone:
      return "RANGE_GONE";
    case Code::kBeyondTail:
      return "BEYOND_TAIL";
  }
  return "IO_ERROR";
}

class [[nodiscard]] Status {
 public:
  Status() = default;
  Status(Code code, std::string message) : code_(code), message_(std::move(message)) {}

  // Returns an error about a place in a file. The message begins with the file and the offset.
  static Status At(Code code, std::string file, uint64_t offset, const std::string& message) {
    Status status(code, file + " at offset " + std::to_string(offset) + ": " + message);
    status.file_ = std::move(file);
    status.offset_ = offset;
    return status;
  }

  bool ok() const { return code_ == Code::kOk; }
  Code code() const { return code_; }
  // True if a resource ran out that may become available again: disk space, descriptors, memory or threads.
  bool is_short() const { return code_ == Code::kNoSpace || code_ == Code::kExhausted; }
  const std::string& message() const { return message_; }
  // The file and offset of the problem; empty if the problem has no position.
  const std::string& file() const { return file_; }
  uint64_t offset() const { return offset_; }

  // Returns a copy with another code and the same message.
  Status As(Code code) const {
    Status status = *this;
    status.code_ = code;
    return status;
  }

 private:
  Code code_ = Code::kOk;
  uint64_t offset_ = 0;
  std::string message_;
  std::string file_;
};

// Either a value or an error. Call value() only if ok() is true.
template <typename T>
class [[nodiscard]] Result {
 public:
  Result(T value) : value_(std::move(value)) {}
  Result(Status status) : status_(std::move(status)) {}

  bool ok() const { return status_.ok(); }
  const Status& status() const { return status_; }
  T& value() {
    SCRIPTORIUM_ASSERT(value_.has_value(), "the value of a result is used only after a check for errors");
    return *value_;
  }
  const T& value() const {
    SCRIPTORIUM_ASSERT(value_.has_value(), "the value of a result is used only after a check for errors");
    return *value_;
  }

 private:
  Status status_;
  std::optional<T> value_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_STATUS_H_
