// Reads all stored batches in the background, to find damage while other scribes still have good copies (S53). The
// scrubber repairs nothing itself. It slows down while the journal is writing.
#ifndef SCRIPTORIUM_SCRUBBER_H_
#define SCRIPTORIUM_SCRUBBER_H_

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <vector>

#include "base/stats.h"
#include "base/thread.h"

namespace scriptorium {

class Journal;

class Scrubber {
 public:
  Scrubber(Journal& journal, Counters& counters) : journal_(journal), counters_(counters) {}
  ~Scrubber() { Stop(); }

  Status Start(uint64_t bytes_per_second);
  void Stop();
  // Reads the next few batches, and returns the number of bytes read. Returns 0 at the end of a pass over all batches.
  size_t Step();

 private:
  bool FindNext();
  void NextSublog();
  void Run();
  bool Wait(std::chrono::nanoseconds time);

  // Maximum number of bytes per read, including the gaps (padding) that lie between batches on the disk. Reads are
  // short so as not to delay appends.
  static constexpr size_t kStepBytes = 256 << 10;
  // The scrubber pauses after each read. If the journal wrote during that pause, the scrubber yields by pausing again.
  // This is the maximum number of such extra pauses between two reads.
  static constexpr int kMaxYields = 3;
  static constexpr std::chrono::seconds kBetweenPasses{1};

  Journal& journal_;
  Counters& counters_;
  std::vector<uint64_t> sublogs_;  // All sublogs in the journal. They are checked one after another.
  size_t sublog_ = 0;              // Position in sublogs_ of the sublog being read.
  uint64_t index_ = 0;             // Next log index to read in this sublog.
  std::vector<uint8_t> bytes_;
  size_t disk_bytes_ = 0;  // Bytes that the last step has read, including the gaps between its batches.

  uint64_t bytes_per_second_ = 0;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool stopped_ = false;
  Thread thread_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SCRUBBER_H_
