// The monotonic clock on which timeouts and leases are measured.
#ifndef SCRIPTORIUM_BOOT_CLOCK_H_
#define SCRIPTORIUM_BOOT_CLOCK_H_

#include <ctime>

namespace scriptorium {

// Returns the milliseconds since the computer was booted. This includes any time during which the computer was
// suspended, because a lease must expire even while its holder is suspended (R22).
inline double BootMillis() {
  timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now);
  return static_cast<double>(now.tv_sec) * 1e3 + static_cast<double>(now.tv_nsec) / 1e6;
}

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BOOT_CLOCK_H_
