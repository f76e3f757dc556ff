// Reads all stored batches in the background, to find damage while other scribes still have good copies (S53). The
// scrubber repairs nothing itself. It reads less while the journal writes blocks.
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
  // Reads the next few batches. Returns the number of bytes read, or 0 when all batches have been read.
  size_t Step();

 private:
  bool FindNext();
  void NextSublog();
  void Run();
  bool Wait(std::chrono::nanoseconds time);

  // Maximum number of bytes per read, including the gaps between batches. Short reads do not hold up appends.
  static constexpr size_t kStepBytes = 256 << 10;
  // Maximum number of extra pauses after a read. The scrubber makes extra pauses while the journal writes blocks.
  static constexpr int kMaxYields = 3;
  static constexpr std::chrono::seconds kBetweenPasses{1};

  Journal& journal_;
  Counters& counters_;
  std::vector<uint64_t> sublogs_;  // All sublogs in the journal. Their logs are checked one by one.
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
