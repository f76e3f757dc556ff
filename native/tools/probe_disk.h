// Measures the speed of each write mode, queue depth and block size, on a scratch file that is filled like a segment.
#ifndef SCRIPTORIUM_PROBE_DISK_H_
#define SCRIPTORIUM_PROBE_DISK_H_

#include <string>
#include <vector>

#include "io/file.h"

namespace scriptorium {

struct ProbedWrites {
  WriteMode mode;
  uint32_t in_flight;
  uint32_t bytes;
  // Duration of a write (median and 99th percentile), and writes per second. All are zero if `status` is an error.
  double p50_micros = 0;
  double p99_micros = 0;
  double writes_per_second = 0;
  Status status;
};

struct DiskProbe {
  Volume volume;
  std::vector<ProbedWrites> rows;
};

// Each measurement ends after so many writes, or soon after so many milliseconds, unless these are 0.
// Those of the bandwidth get several times as long.
struct ProbeLength {
  uint32_t writes;
  uint64_t millis;
};

// Writes to a 64 MiB file, which stays in `directory`. The directory must be empty.
Result<DiskProbe> ProbeDisk(FileSystem& files, const std::string& directory, ProbeLength length);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_PROBE_DISK_H_
