// File descriptors, and a small reserve of them, which keeps a journal working while the rest of the program has too
// many files open. If a file cannot be opened (EMFILE or ENFILE), reserved descriptors are closed one by one until the
// open succeeds. The open can still fail, because other threads may take the freed descriptors first. The journal then
// treats the error as a temporary shortage, and retries later (write/space.h).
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

// The reserve of the whole process. All methods are thread-safe.
class DescriptorReserve {
 public:
  static DescriptorReserve& Instance();

  // The reserve exists only while it has users, one for each locked directory. AddUser() fills the reserve, and the
  // last RemoveUser() closes its descriptors.
  void AddUser();
  void RemoveUser();
  // Closes one reserved file descriptor, so that another file can be opened. Returns false if the reserve is empty.
  bool Spend();
  // Closes the file of the descriptor `number`. If the reserve is not full, the number is reused for the reserve. Both
  // happen in one dup3() call, so no other thread can take the number in between.
  void Close(int number);
  // Fills the reserve again, as far as possible. Call this after a file was closed by other means than Close().
  void Refill();

 private:
  void Fill();

  // A journal needs at most four new descriptors at a time: two for the next segment, one for a directory, and one for
  // a file to read.
  static constexpr size_t kKept = 4;

  std::mutex mutex_;
  int users_ = 0;
  int source_ = -1;  // An eventfd. The reserved descriptors in `kept_` are duplicates of it.
  std::vector<int> kept_;
};

// Owns a file descriptor, and closes it through the reserve. The number -1 means that there is no descriptor.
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
  // Returns the descriptor without closing it. The caller becomes its owner.
  int Release() { return std::exchange(number_, -1); }

 private:
  int number_;
};

// Calls openat(2). If the process has no free file descriptor, uses one from the reserve. On failure, sets errno and
// returns a Descriptor whose number is -1.
Descriptor OpenDescriptor(int directory, const std::string& path, int flags, mode_t mode = 0);

// Returns the alignment in bytes that direct I/O needs for a file. Returns 0 if the file does not support direct I/O,
// and std::nullopt if the kernel does not report the alignment.
std::optional<uint32_t> DirectAlignment(int descriptor);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_DESCRIPTOR_H_
