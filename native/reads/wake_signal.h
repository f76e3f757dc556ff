// A descriptor that any thread can make readable, in order to wake a thread that polls it.
#ifndef SCRIPTORIUM_WAKE_SIGNAL_H_
#define SCRIPTORIUM_WAKE_SIGNAL_H_

#include <sys/eventfd.h>

#include "io/descriptor.h"

namespace scriptorium {

class WakeSignal {
 public:
  // Negative if the process had no file descriptor left.
  int descriptor() const { return descriptor_.number(); }
  void Raise() const { eventfd_write(descriptor(), 1); }
  void Clear() const {
    eventfd_t count;
    eventfd_read(descriptor(), &count);
  }

 private:
  const Descriptor descriptor_{eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)};
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_WAKE_SIGNAL_H_
