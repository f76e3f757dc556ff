// A zeroed memory buffer with the alignment that O_DIRECT needs. If the alignment is 2 MiB or more, the buffer requests
// huge pages.
#ifndef SCRIPTORIUM_ALIGNED_BUFFER_H_
#define SCRIPTORIUM_ALIGNED_BUFFER_H_

#include <sys/mman.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <memory>

#include "base/little_endian.h"

namespace scriptorium {

// The largest alignment that a disk may require for O_DIRECT. The journal refuses a disk that requires more.
inline constexpr uint32_t kMaxAlignment = 64 << 10;
inline constexpr size_t kHugePageBytes = 2 << 20;

class AlignedBuffer {
 public:
  AlignedBuffer() = default;
  AlignedBuffer(size_t bytes, size_t alignment) : size_(RoundUp(bytes, alignment)), data_(Allocate(size_, alignment)) {
    // Ask for huge pages before the memory is first used. Without huge pages, the buffer works but is slower.
    if (alignment >= kHugePageBytes) (void)::madvise(data_.get(), size_, MADV_HUGEPAGE);
    std::memset(data_.get(), 0, size_);
  }

  uint8_t* data() { return data_.get(); }
  const uint8_t* data() const { return data_.get(); }
  size_t size() const { return size_; }

 private:
  // A large buffer needs a memory mapping of its own, so it is the first to fail if the process has used up its
  // mappings or its address space. Such a shortage may pass, so wait for up to a minute (S28).
  static uint8_t* Allocate(size_t bytes, size_t alignment) {
    constexpr useconds_t kPauseMicros = 10'000;
    constexpr int kMaxAttempts = 6000;
    for (int attempt = 0; attempt < kMaxAttempts; ++attempt) {
      if (void* memory = std::aligned_alloc(alignment, bytes)) return static_cast<uint8_t*>(memory);
      usleep(kPauseMicros);
    }
    // Abort, as a failed `new` does. This is not an assertion, because running out of memory is not a bug.
    std::fputs("Scriptorium is out of memory and must stop. No acknowledged write is lost.\n", stderr);
    std::abort();
  }

  struct Free {
    void operator()(uint8_t* bytes) const { std::free(bytes); }
  };
  size_t size_ = 0;
  std::unique_ptr<uint8_t, Free> data_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_ALIGNED_BUFFER_H_
