// Helpers that work on any File: complete reads and writes, and the translation of errno values (file.h).
#include "io/file.h"

#include <cerrno>
#include <cstring>

#include "base/assert.h"

namespace scriptorium {
namespace {

// These overloads return the error text for either variant of strerror_r. In glibc, strerror_r returns the text. In
// musl it returns a number, and the text is in the buffer.
[[maybe_unused]] const char* TextOf(const char* text, const char*) { return text; }
[[maybe_unused]] const char* TextOf(int, const char* buffer) { return buffer; }

}  // namespace

Status ShortWrite(const File& file, uint64_t offset, size_t written, size_t wanted) {
  return Status::At(Code::kIoError, file.path(), offset,
                    "short write of " + std::to_string(written) + " of " + std::to_string(wanted) + " bytes");
}

Status WriteFully(File& file, const uint8_t* from, size_t bytes, uint64_t offset, size_t alignment) {
  SCRIPTORIUM_ASSERT(alignment > 0, "the alignment of a write is at least one byte");
  size_t done = 0;
  while (done < bytes) {
    Result<size_t> written = file.WriteAt(from + done, bytes - done, offset + done);
    if (!written.ok()) return written.status();
    if (written.value() == 0 || written.value() % alignment != 0) {
      return ShortWrite(file, offset + done, written.value(), bytes - done);
    }
    done += written.value();
  }
  return Status();
}

bool IsOneHole(File& file, uint64_t begin, uint64_t end) {
  const Hole hole = file.NextHole(begin);
  return hole.begin == begin && hole.end == end;
}

Status ReadFully(File& file, uint8_t* to, size_t bytes, uint64_t offset) {
  size_t done = 0;
  while (done < bytes) {
    Result<size_t> read = file.ReadAt(to + done, bytes - done, offset + done);
    if (!read.ok()) return read.status();
    if (read.value() == 0) {
      return Status::At(Code::kIoError, file.path(), offset + done, "the file ends before the requested bytes");
    }
    done += read.value();
  }
  return Status();
}

Status FromErrno(int error, const std::string& operation, const std::string& path) {
  Code code = Code::kIoError;
  if (error == ENOSPC || error == EDQUOT) code = Code::kNoSpace;
  if (error == EMFILE || error == ENFILE || error == ENOMEM) code = Code::kExhausted;
  if (error == EROFS || error == EACCES || error == EPERM) code = Code::kReadOnly;
  char buffer[128] = "";
  return Status(code, operation + " " + path + ": " + TextOf(strerror_r(error, buffer, sizeof buffer), buffer));
}

}  // namespace scriptorium
