// File descriptors, and a small reserve of them, which keeps a journal working while the rest of the program has too
// many files open. If a file cannot be opened (EMFILE or ENFILE), one reserved descriptor is closed, and the open is
// tried again. The second attempt can also fail, because another thread can take the free descriptor (space.h).
#ifndef SCRIPTORIUM_DESCRIPTOR_H_
#define SCRIPTORIUM_DESCRIPTOR_H_

#include <sys/types.h>

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace scriptorium {

class DescriptorReserve {
 public:
  static DescriptorReserve& Instance();

  // Each user of the reserve calls Keep() first and LetGo() last. The last LetGo() closes the reserved descriptors.
  void Keep();
  void LetGo();
  // Closes one reserved file descriptor, so that another file can be opened. Returns false if the reserve is empty.
  bool Spend();
  // Closes a file. Adds its descriptor to the reserve for later files, unless the reserve is full.
  void Close(int number);
  void Refill();

 private:
  void Fill();

  // A journal needs at most four new descriptors at a time: two for the next segment, a directory, and a file to read.
  static constexpr size_t kKept = 4;

  std::mutex mutex_;
  int users_ = 0;
  int source_ = -1;  // An eventfd. Its duplicates keep a few file descriptors in reserve for files to open later.
  std::vector<int> kept_;
};

class Descriptor {
 public:
  explicit Descriptor(int number = -1) : number_(number) {}
  Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(number_, other.number_);
    return *this;
  }
  ~Descriptor() {
    if (number_ >= 0) DescriptorReserve::Instance().Close(number_);
  }
  int number() const { return number_; }
  int Release() { return std::exchange(number_, -1); }

 private:
  int number_;
};

// Calls openat(2). If no file descriptor is free, uses one from the reserve. On failure, returns -1 and sets errno.
Descriptor OpenDescriptor(int directory, const std::string& path, int flags, mode_t mode = 0);

// Returns the alignment in bytes that direct I/O needs: 0 if direct I/O is impossible, nothing if it is unknown.
std::optional<uint32_t> DirectAlignment(int descriptor);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_DESCRIPTOR_H_
