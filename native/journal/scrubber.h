// Reads all stored batches in the background, to find damage while other copies are still good (S53). The scrubber
// repairs nothing itself.
//
// A pass reads the batches in their order on the disk (disk_order.h), so the number of sublogs does not change its
// cost. The first pass runs at the permitted rate, because nothing is known about a disk that was just opened. Each
// later pass is spread over hours, so that an idle journal leaves its disk alone.
#ifndef SCRIPTORIUM_SCRUBBER_H_
#define SCRIPTORIUM_SCRUBBER_H_

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <vector>

#include "base/stats.h"
#include "base/thread.h"
#include "journal/disk_order.h"

namespace scriptorium {

class Journal;

class Scrubber {
 public:
  Scrubber(Journal& journal, Counters& counters) : journal_(journal), counters_(counters) {}
  ~Scrubber() { Stop(); }

  // Starts the thread. `bytes_per_second` limits what the disk moves, including the gaps between batches.
  Status Start(uint64_t bytes_per_second);
  void Stop();
  // Reads the next few batches, and returns how many bytes the disk has moved. Returns 0 at the end of a pass.
  size_t Step();

 private:
  using Seconds = std::chrono::duration<double>;

  void Run();
  bool Wait(Seconds time);

  // About this many bytes of the disk are read at a time. Reads are short so as not to delay appends.
  static constexpr size_t kStepBytes = 256 << 10;
  // The scrubber pauses after each read. If the journal wrote during that pause, the scrubber yields by pausing again.
  // This is the maximum number of such extra pauses between two reads.
  static constexpr int kMaxYields = 3;
  static constexpr std::chrono::hours kPassTime{6};
  static constexpr std::chrono::minutes kBetweenPasses{1};

  Journal& journal_;
  Counters& counters_;
  std::optional<DiskOrder> pass_;  // Empty between two passes.
  uint64_t pass_bytes_ = 0;        // Size of the batches that were stored when the pass began.
  std::vector<uint8_t> bytes_;     // The batches of the last step.

  uint64_t bytes_per_second_ = 0;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool stopped_ = false;
  Thread thread_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SCRUBBER_H_
