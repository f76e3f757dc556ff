// The memory into which the read server reads, and from which it sends. Its total size is limited.
//
// Fresh memory costs a page fault for each page, and direct I/O must pin each page. So the memory comes in slabs of one
// huge page, which are reused. Reads take consecutive parts of a slab, and the slab is free again when the last of its
// parts has been released. Use this class, and release its parts, on one thread only.
#ifndef SCRIPTORIUM_READ_MEMORY_H_
#define SCRIPTORIUM_READ_MEMORY_H_

#include <sys/mman.h>

#include <algorithm>
#include <memory>
#include <vector>

#include "base/aligned_buffer.h"
#include "base/assert.h"

namespace scriptorium {

class ReadMemory {
 public:
  explicit ReadMemory(size_t max_bytes) : max_slabs_(max_bytes / kHugePageBytes) {}

  // True if Take(bytes) stays within the limit.
  bool HasRoom(size_t bytes) const { return Fits(bytes) || slabs_.size() < max_slabs_ || FindFree() != slabs_.end(); }

  // Returns `bytes` of memory, which must be a multiple of the page size. Call it only if HasRoom(bytes). Returns null
  // if the kernel has no memory.
  std::shared_ptr<uint8_t> Take(size_t bytes) {
    SCRIPTORIUM_ASSERT(bytes <= kHugePageBytes && HasRoom(bytes), "the memory of reads stays within its limit");
    if (!Fits(bytes)) {
      if (FindFree() == slabs_.end() && !AddSlab()) return nullptr;
      current_ = FindFree() - slabs_.begin();
      free_bytes_ = kHugePageBytes;
    }
    uint8_t* part = slabs_[current_].get() + (kHugePageBytes - free_bytes_);
    free_bytes_ -= bytes;
    return {slabs_[current_], part};
  }

  // Gives the free slabs back to the kernel.
  void Trim() {
    std::erase_if(slabs_, IsFree);
    free_bytes_ = 0;
  }

  size_t bytes() const { return slabs_.size() * kHugePageBytes; }

 private:
  using Slabs = std::vector<std::shared_ptr<uint8_t>>;

  static bool IsFree(const std::shared_ptr<uint8_t>& slab) { return slab.use_count() == 1; }
  Slabs::const_iterator FindFree() const { return std::find_if(slabs_.begin(), slabs_.end(), IsFree); }
  bool Fits(size_t bytes) const { return bytes <= free_bytes_; }

  // A huge page must be aligned to its size, so twice as much address space is mapped. Only the slab is ever touched.
  bool AddSlab() {
    void* mapped = mmap(nullptr, 2 * kHugePageBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED) return false;
    auto* slab = reinterpret_cast<uint8_t*>(RoundUp(reinterpret_cast<uintptr_t>(mapped), kHugePageBytes));
    (void)madvise(slab, kHugePageBytes, MADV_HUGEPAGE);
    slabs_.emplace_back(slab, [mapped](uint8_t*) { munmap(mapped, 2 * kHugePageBytes); });
    return true;
  }

  const size_t max_slabs_;
  Slabs slabs_;
  size_t current_ = 0;     // The slab from which parts are being taken.
  size_t free_bytes_ = 0;  // What is left of that slab.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_READ_MEMORY_H_
