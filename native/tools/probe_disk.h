// Measures the latency and throughput of durable writes, so that an operator can assess a disk before using it. Each
// combination of write mode, queue depth and write size is measured on a scratch file. The file is filled beforehand,
// so that the measurements overwrite old data, as the journal's small writes usually do.
#ifndef SCRIPTORIUM_PROBE_DISK_H_
#define SCRIPTORIUM_PROBE_DISK_H_

#include <string>
#include <vector>

#include "io/file.h"

namespace scriptorium {

// The result of one measurement.
struct ProbedWrites {
  WriteMode mode;
  uint32_t in_flight;  // Queue depth: the number of concurrent writes.
  uint32_t bytes;      // Size of each write.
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

// Limits the length of each measurement. A measurement ends after `writes` writes, or soon after `millis` milliseconds,
// whichever comes first. If `millis` is 0, there is no time limit. The measurements that combine the largest writes
// with deep queues show the disk's bandwidth, and their time limit is 5 * `millis`.
struct ProbeLength {
  uint32_t writes;
  uint64_t millis;
};

// Runs all measurements in `directory`, which must be empty. The caller must remove the 64 MiB scratch file afterwards.
Result<DiskProbe> ProbeDisk(FileSystem& files, const std::string& directory, ProbeLength length);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_PROBE_DISK_H_
