// Varints: unsigned integers stored in as few bytes as they need. Each byte holds seven bits of the number, least
// significant first. The top bit of a byte is set if another byte follows. Once a VarintReader has met invalid input,
// its ok() stays false and all further reads return zero.
#ifndef SCRIPTORIUM_VARINT_H_
#define SCRIPTORIUM_VARINT_H_

#include <cstdint>
#include <span>
#include <vector>

namespace scriptorium {

inline constexpr size_t kMaxVarintBytes = 10;

inline void PutVarint(std::vector<uint8_t>* to, uint64_t value) {
  for (; value >= 0x80; value >>= 7) to->push_back(static_cast<uint8_t>(value | 0x80));
  to->push_back(static_cast<uint8_t>(value));
}

class VarintReader {
 public:
  explicit VarintReader(std::span<const uint8_t> bytes) : rest_(bytes) {}

  uint64_t Next() {
    uint64_t value = 0;
    for (size_t at = 0; ok_ && at < rest_.size() && at < kMaxVarintBytes; ++at) {
      const uint8_t byte = rest_[at];
      if (at == kMaxVarintBytes - 1 && byte > 1) break;  // The number has more than 64 bits.
      value |= static_cast<uint64_t>(byte & 0x7f) << (7 * at);
      if (byte >= 0x80) continue;
      if (byte == 0 && at > 0) break;  // Reject a trailing zero byte, so that each number has only one encoding.
      rest_ = rest_.subspan(at + 1);
      return value;
    }
    ok_ = false;
    return 0;
  }
  // Reads a number that must not exceed `max`, so that the caller can add it to others without overflow.
  uint64_t NextUpTo(uint64_t max) {
    const uint64_t value = Next();
    if (value <= max) return value;
    ok_ = false;
    return 0;
  }
  std::span<const uint8_t> Bytes(size_t count) {
    if (!ok_ || count > rest_.size()) {
      ok_ = false;
      return {};
    }
    const auto bytes = rest_.first(count);
    rest_ = rest_.subspan(count);
    return bytes;
  }
  bool ok() const { return ok_; }
  bool done() const { return ok_ && rest_.empty(); }
  size_t left() const { return rest_.size(); }

 private:
  std::span<const uint8_t> rest_;
  bool ok_ = true;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_VARINT_H_
