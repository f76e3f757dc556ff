// Memory for the blocks that the journal writes. Blocks are cut from slabs, which are large buffers with huge pages.
// Huge pages matter because the kernel pins every page of a direct write. With small pages, the pinning took as long
// as the write itself.
#ifndef SCRIPTORIUM_BLOCK_MEMORY_H_
#define SCRIPTORIUM_BLOCK_MEMORY_H_

#include <cstdint>
#include <memory>

#include "base/aligned_buffer.h"
#include "base/assert.h"

namespace scriptorium {

// The memory of one block. Holds a reference to its slab, so the slab is not freed while the block is in use.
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

// Cuts the memory for blocks from slabs, one block after another. If a block does not fit into the current slab, a new
// slab is allocated. The new slab's size is the block's size rounded up to whole huge pages (2 MiB).
//
// The first two blocks get buffers of their own instead of a slab. A journal with little work reuses those two buffers
// for all its blocks, and would waste most of a slab.
class BlockSlabs {
 public:
  BlockMemory Cut(size_t bytes) {
    SCRIPTORIUM_ASSERT(bytes > 0 && bytes % kMaxAlignment == 0, "blocks in a slab stay aligned for direct I/O");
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
