// Helpers for the fuzz targets in this folder. Each file *_fuzz.cc defines one target, a function that libFuzzer calls
// with arbitrary bytes. The code under test must not crash, hang or access memory out of bounds. A target also checks,
// with REQUIRE, the properties of the result that real callers rely on.
//
// run.sh builds and runs the targets. The folder corpus/ holds their seed inputs, which make_seeds.cc generates.
#ifndef SCRIPTORIUM_FUZZ_FUZZ_H_
#define SCRIPTORIUM_FUZZ_FUZZ_H_

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <span>
#include <vector>

#include "base/crc32c.h"
#include "base/little_endian.h"

#define REQUIRE(condition)                                                          \
  do {                                                                              \
    if (!(condition)) {                                                             \
      std::fprintf(stderr, "%s:%d: required %s\n", __FILE__, __LINE__, #condition); \
      std::abort();                                                                 \
    }                                                                               \
  } while (false)

namespace scriptorium::fuzz {

// Consumes a fuzzer's input from the front. Once the input is used up, numbers read as zero.
class Input {
 public:
  Input(const uint8_t* data, size_t size) : data_(data), size_(size) {}
  bool empty() const { return size_ == 0; }
  template <typename T>
  T Take() {
    uint8_t bytes[sizeof(T)] = {};
    const size_t count = std::min(sizeof(T), size_);
    if (count > 0) std::memcpy(bytes, data_, count);
    data_ += count;
    size_ -= count;
    return Load<T>(bytes);
  }
  // Returns up to `bytes` bytes in a separate heap allocation, so that AddressSanitizer detects a read past their end.
  std::vector<uint8_t> Take(size_t bytes) {
    const size_t count = std::min(bytes, size_);
    std::vector<uint8_t> taken(data_, data_ + count);
    data_ += count;
    size_ -= count;
    return taken;
  }
  std::vector<uint8_t> Rest() { return Take(size_); }

 private:
  const uint8_t* data_;
  size_t size_;
};

// Stores the checksum of the first `at` bytes at offset `at`. Random mutation would almost never produce a correct
// checksum, so without this the fuzzer would not get past a decoder's first check.
inline void StoreChecksum(std::vector<uint8_t>* bytes, size_t at) {
  if (bytes->size() >= at + 4) Store<uint32_t>(bytes->data() + at, Crc32c(bytes->data(), at));
}

}  // namespace scriptorium::fuzz

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size);

#endif  // SCRIPTORIUM_FUZZ_FUZZ_H_
