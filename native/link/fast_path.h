// A scribe's fast path. Nearly all of a scribe's work consists of two events: the current leader appends to the log,
// and the appended entries become durable. FastPath handles these two events in C++, so that JavaScript and its garbage
// collector add no latency to a commit.
//
// When nothing else is going on, the scribe's core (src/core/scribe/core.ts) gives FastPath a "grant": permission to
// handle these events, with a copy of the core's state. Before the core handles any other event, it revokes the grant
// and updates its state with the progress that FastPath has made.
//
// For each frame, FastPath either does exactly what the core would do, or refuses the frame and changes nothing.
// FastPath has no clock, thread or I/O of its own, so the simulator runs it too.
//
// This is the main file of native/link, which handles the connections between servers:
//   fast_path_thread.h  runs one FastPath for each log on a thread, with real connections and a journal
//   append_layout.h     the offsets of the fields in `append` and `appendReply`
//   held_reply.h        on a leader, holds back replies that cannot commit anything yet
//   connection.h        one connection, built from websocket.h, tls.h and byte_queue.h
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
  // A record that was appended to the journal. Once this record is durable, the log is durable up to index `tail`.
  struct Write {
    uint64_t write_sequence;
    uint64_t tail;
  };
  // The core's state at the start of a grant.
  //
  // FastPath does not know the term of each entry, and uses the grant's term for all entries. So the core may give a
  // grant only if these entries have that term and match the leader's log:
  // - the entry at the commit index;
  // - the last durable entry, and all later entries.
  struct Grant {
    uint64_t term;
    std::array<uint8_t, 16> incarnation;  // The random id of the leader's incarnation.
    uint64_t tail;                        // Last index of the log.
    uint64_t durable;                     // Last index that is durable.
    uint64_t acknowledged;                // Highest index that the scribe has reported to the leader as durable.
    uint64_t commit;
    uint64_t saved_commit;          // The highest commit index that was given to the journal.
    uint64_t round;                 // The leader's newest ReadIndex round, which each reply repeats.
    uint64_t fsync_micros;          // How long the last sync took. Replies report it to the leader.
    uint64_t lease_millis;          // Length of the lease that each reply promises to the leader.
    uint64_t max_lease_millis;      // The scribe shortens longer leases to this length.
    std::vector<Write> unfinished;  // Records that are not durable yet, oldest first.
    // What is left of the shard's disk quota. As in JavaScript, the append that uses up the quota is still stored.
    uint64_t quota_bytes = UINT64_MAX;
  };
  // Describes the last append that was accepted. The core needs this to know how long the leader counts as live, and
  // when the leader's lease expires.
  struct LeaderContact {
    uint64_t commit;
    uint32_t leader_timeout_millis;
    double silent_millis;  // Time from that append until the call of Report().
  };
  // The result of Report(): what has happened since the last report. Fields that Grant also has are current values,
  // not differences.
  struct Progress {
    // The records appended since the last call. Of those that are already durable, only the last one is listed.
    std::vector<Write> writes;
    uint64_t durable_write_sequence;
    uint64_t acknowledged;
    uint64_t commit;
    uint64_t saved_commit;
    uint64_t round;
    uint64_t fsync_micros;
    uint64_t appended_bytes;
    std::optional<LeaderContact> heard;  // Empty if no append was accepted.
    // How long each sync took, for metrics. All logs share the syncs, so FastPathThread fills this in.
    std::vector<uint32_t> syncs_micros = {};
  };
  // The journal and the connection, as FastPath sees them.
  class Effects {
   public:
    virtual ~Effects() = default;
    // Append() and SaveCommitHint() write journal records. They return the last one's write sequence number, or 0 if
    // they wrote nothing.
    // Append() must verify the checksums of the batches' contents.
    virtual uint64_t Append(std::span<const uint8_t> batches, uint64_t headroom_bytes) = 0;
    virtual uint64_t SaveCommitHint(uint64_t index, uint64_t term) = 0;
    virtual void Reply(std::span<const uint8_t> frame) = 0;
  };

  // Refuses every frame until Renew() is called.
  FastPath(const Grant& grant, Effects& effects);

  // Extends the grant until the time `until_millis`, after which every frame is refused. Before that time, an append is
  // refused unless the journal has room for its batches plus `headroom_bytes`.
  void Renew(double until_millis, uint64_t headroom_bytes);
  // Handles `frame` and returns true if it is a heartbeat or an ordinary append from the grant's leader. An ordinary
  // append continues the log with commands, bulk data or synthetic load. For any other frame, changes nothing and
  // returns false: the core must handle that frame.
  bool Take(std::span<const uint8_t> frame, double now_millis);
  // Call this when all records up to `write_sequence` are durable. Acknowledges their entries to the leader.
  // `fsync_micros` is how long the journal took to make its last block durable.
  void Durable(uint64_t write_sequence, uint64_t fsync_micros);
  // Returns the progress since the last call, so that the core can update its state.
  Progress Report(double now_millis);
  // Returns the write sequence number of the newest record that is not durable yet, or 0 if there is none.
  uint64_t last_unfinished() const { return unfinished_.empty() ? 0 : unfinished_.back().write_sequence; }

 private:
  bool IsContinuation(std::span<const uint8_t> frame) const;
  std::optional<uint64_t> TailAfter(std::span<const uint8_t> batches) const;
  void Reply();

  Effects& effects_;
  Grant state_;
  std::deque<Write> unfinished_;  // Records that are not durable yet, oldest first.
  Write finished_;                // The last record that is durable.
  uint64_t durable_write_sequence_ = 0;
  double until_millis_ = 0;
  uint64_t headroom_bytes_ = 0;

  // The fields below describe what has happened since the last report.
  uint64_t reported_write_sequence_;
  uint64_t appended_bytes_ = 0;
  std::optional<LeaderContact> contact_;
  double contact_at_millis_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FAST_PATH_H_
