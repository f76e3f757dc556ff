// Memory for blocks, cut from slabs with huge pages. With small pages, mapping a large block took as long as its write.
#ifndef SCRIPTORIUM_BLOCK_MEMORY_H_
#define SCRIPTORIUM_BLOCK_MEMORY_H_

#include <cstdint>
#include <memory>

#include "base/aligned_buffer.h"

namespace scriptorium {

class BlockMemory {
 public:
  BlockMemory() = default;
  BlockMemory(std::shared_ptr<AlignedBuffer> slab, size_t offset, size_t bytes)
      : slab_(std::move(slab)), offset_(offset), size_(bytes) {}

  uint8_t* data() { return slab_->data() + offset_; }
  const uint8_t* data() const { return slab_->data() + offset_; }
  size_t size() const { return size_; }

 private:
  std::shared_ptr<AlignedBuffer> slab_;
  size_t offset_ = 0;
  size_t size_ = 0;
};

// Allocates a buffer that holds only one block. `bytes` must be a multiple of kMaxAlignment (64 KiB).
inline BlockMemory AloneBlock(size_t bytes) {
  const size_t alignment = bytes >= kHugePageBytes / 2 ? kHugePageBytes : kMaxAlignment;
  return {std::make_shared<AlignedBuffer>(bytes, alignment), 0, bytes};
}

// The first two blocks get separate memory, because a journal with little work needs only two blocks and no slab.
class BlockSlabs {
 public:
  BlockMemory Cut(size_t bytes) {
    if (alone_ < kAlone) {
      ++alone_;
      return AloneBlock(bytes);
    }
    if (slab_ == nullptr || used_ + bytes > slab_->size()) {
      slab_ = std::make_shared<AlignedBuffer>(bytes, kHugePageBytes);
      used_ = 0;
    }
    BlockMemory piece(slab_, used_, bytes);
    used_ += bytes;
    return piece;
  }

 private:
  static constexpr int kAlone = 2;

  int alone_ = 0;
  std::shared_ptr<AlignedBuffer> slab_;
  size_t used_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BLOCK_MEMORY_H_
