// The counters of one open journal. Any thread may read them. Each counter is atomic, but the set is not, so counters
// that are read together may reflect slightly different moments.
#ifndef SCRIPTORIUM_STATS_H_
#define SCRIPTORIUM_STATS_H_

#include <atomic>
#include <cstdint>

namespace scriptorium {

struct Counters {
  std::atomic<uint64_t> blocks{0};
  std::atomic<uint64_t> block_bytes{0};
  std::atomic<uint64_t> records{0};
  std::atomic<uint64_t> syncs{0};
  std::atomic<uint64_t> damaged{0};              // Damaged batches found by opening, reading or scrubbing.
  std::atomic<uint64_t> repaired{0};             // Damaged batches that were replaced with another scribe's copy.
  std::atomic<uint64_t> scrubbed_bytes{0};       // Number of bytes that were read only to look for damage.
  std::atomic<uint64_t> scrub_passes{0};         // Completed scrubs of the whole journal.
  std::atomic<uint64_t> last_durable_micros{0};  // Time from submitting the last block until it was durable.
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_STATS_H_
