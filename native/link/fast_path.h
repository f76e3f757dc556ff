// The rule for the two events that make up nearly all of a scribe's work: the present leader continues the log, and
// what it has sent becomes durable. The core (src/core/scribe/core.ts) grants it when nothing else is going on, and
// takes its progress over before the next step. The rule does what that core would do, or refuses the frame and changes
// nothing. It has no clock, thread or I/O of its own, so the simulator runs it too.
#ifndef SCRIPTORIUM_FAST_PATH_H_
#define SCRIPTORIUM_FAST_PATH_H_

#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <vector>

namespace scriptorium {

class FastPath {
 public:
  // A record of the journal, and where the log ends once it is durable.
  struct Write {
    uint64_t write_sequence;
    uint64_t tail;
  };
  // The entries from `durable` on, and the one at `commit`, are of `term`, and equal those of its leader.
  struct Grant {
    uint64_t term;
    std::array<uint8_t, 16> incarnation;
    uint64_t tail, durable, acknowledged, commit, round, fsync_micros;
    uint64_t lease_millis, max_lease_millis;
    std::vector<Write> unfinished;
  };
  // The fields of the last append that was taken, and how long ago that was.
  struct Heard {
    uint64_t commit;
    uint32_t leader_timeout_millis;
    double silent_millis;
  };
  // What has happened since the last report.
  struct Progress {
    std::vector<Write> writes;  // Of those that are durable, only the last one.
    uint64_t durable_write_sequence, acknowledged, commit, round, fsync_micros, appended_bytes;
    std::optional<Heard> heard;
    std::vector<uint32_t> syncs_micros;
  };
  class Effects {
   public:
    virtual ~Effects() = default;
    // Both return the write sequence number of the last record, or 0 if nothing was written. Append() verifies the contents'
    // checksums.
    virtual uint64_t Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) = 0;
    virtual uint64_t SaveCommitHint(uint64_t index, uint64_t term) = 0;
    virtual void Reply(std::span<const uint8_t> frame) = 0;
  };

  // Takes nothing before the first Renew().
  FastPath(const Grant& grant, Effects& effects);

  // From `until_millis` on, every frame is refused. `headroom_bytes`: what appends must leave free on the disk.
  void Renew(double until_millis, uint64_t headroom_bytes);
  // Takes an intact append of this leader that continues the log with commands, or is a heartbeat.
  bool Take(std::span<const uint8_t> frame, double now_millis);
  // All records up to `write_sequence` are durable. The last block has taken `fsync_micros`.
  void Durable(uint64_t write_sequence, uint64_t fsync_micros);
  Progress Report(double now_millis);

 private:
  bool IsContinuation(std::span<const uint8_t> frame) const;
  std::optional<uint64_t> TailAfter(std::span<const uint8_t> batches) const;
  void Reply();

  Effects& effects_;
  Grant state_;
  std::deque<Write> unfinished_;
  Write finished_;
  uint64_t durable_write_sequence_ = 0;
  double until_millis_ = 0;
  uint64_t headroom_bytes_ = 0;

  // Since the last report.
  uint64_t reported_write_sequence_;
  uint64_t appended_bytes_ = 0;
  std::optional<Heard> heard_;
  double heard_at_millis_ = 0;
  std::vector<uint32_t> syncs_micros_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FAST_PATH_H_
