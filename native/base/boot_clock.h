// The clock of timeouts and leases.
#ifndef SCRIPTORIUM_BOOT_CLOCK_H_
#define SCRIPTORIUM_BOOT_CLOCK_H_

#include <ctime>

namespace scriptorium {

// Milliseconds since the machine was booted. Suspended time counts, because leases rely on that (R22).
inline double BootMillis() {
  timespec now;
  clock_gettime(CLOCK_BOOTTIME, &now);
  return static_cast<double>(now.tv_sec) * 1e3 + static_cast<double>(now.tv_nsec) / 1e6;
}

}  // namespace scriptorium

#endif  // SCRIPTORIUM_BOOT_CLOCK_H_
