// Implements descriptor.h: a reserve of file descriptors that lets a journal open files when the process has run out.
#include "io/descriptor.h"

#include <fcntl.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <cerrno>

#include "base/assert.h"

namespace scriptorium {

DescriptorReserve& DescriptorReserve::Instance() {
  // The reserve is never destroyed, because files may still be closed during exit, and closing a file uses the reserve.
  static auto* reserve = new DescriptorReserve();
  return *reserve;
}

void DescriptorReserve::AddUser() {
  const std::lock_guard lock(mutex_);
  ++users_;
  Fill();
}

void DescriptorReserve::RemoveUser() {
  const std::lock_guard lock(mutex_);
  SCRIPTORIUM_ASSERT(users_ > 0, "each user of the descriptor reserve is removed only once");
  if (--users_ > 0) return;
  for (const int number : kept_) close(number);
  kept_.clear();
  if (source_ >= 0) close(std::exchange(source_, -1));
}

void DescriptorReserve::Fill() {
  // The reserve consists of duplicates of an eventfd, each of which occupies one descriptor number. Duplicates of a
  // real file would keep that file's disk from being unmounted.
  if (source_ < 0) source_ = eventfd(0, EFD_CLOEXEC);
  while (source_ >= 0 && kept_.size() < kKept) {
    const int copy = fcntl(source_, F_DUPFD_CLOEXEC, 0);
    if (copy < 0) return;
    kept_.push_back(copy);
  }
}

bool DescriptorReserve::Spend() {
  const std::lock_guard lock(mutex_);
  if (kept_.empty()) return false;
  close(kept_.back());
  kept_.pop_back();
  return true;
}

void DescriptorReserve::Close(int number) {
  {
    const std::lock_guard lock(mutex_);
    // dup3 closes the file and reserves its descriptor number in one step, so no other thread can take the number.
    if (users_ > 0 && source_ >= 0 && kept_.size() < kKept && dup3(source_, number, O_CLOEXEC) == number) {
      kept_.push_back(number);
      return;
    }
  }
  close(number);
}

void DescriptorReserve::Refill() {
  const std::lock_guard lock(mutex_);
  if (users_ > 0) Fill();
}

Descriptor OpenDescriptor(int directory, const std::string& path, int flags, mode_t mode) {
  for (;;) {
    const int number = openat(directory, path.c_str(), flags | O_CLOEXEC, mode);
    if (number >= 0 || (errno != EMFILE && errno != ENFILE && errno != EINTR)) return Descriptor(number);
    const int error = errno;
    if (error != EINTR && !DescriptorReserve::Instance().Spend()) {
      errno = error;
      return Descriptor();
    }
  }
}

}  // namespace scriptorium
