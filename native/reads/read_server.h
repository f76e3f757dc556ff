// Serves reads of data blobs from the disk to the socket, without the scribe's event loop. In JavaScript, a read costs
// several times the processor time of the system calls that do the work, on the thread that also votes and that keeps
// the fast path's grant alive.
//
// The event loop accepts a reader's link, checks who the reader is, and then gives the link to the read server. From
// then on, the server's thread receives every frame of that link. Like the fast path (link/fast_path.h), the server
// either does exactly what JavaScript would do, or leaves the frame to JavaScript. It answers only a request that is
// allowed, and whose blocks are all present and intact. Every other frame is *passed on* to the event loop unchanged.
// So refusals, waiting for a commit, and reporting and repairing damage all exist only once, in src/node/scribe/blobs.
//
// One server serves all shards of a disk. A link belongs to one shard, and can reach only that shard's blobs, with only
// that shard's token keys. The threads, the memory and the limit on the disk are shared.
//
// No reader can make the server hold memory without bound:
// - The server stops receiving from a link that has too many unanswered requests, or too many frames passed on.
// - It reads only a few MiB ahead for one link, and only one reply ahead while the link's socket is full.
// - All replies together have a limit. At that limit, the link that has kept a reply waiting longest is aborted.
//
// This is the main file of native/reads:
//   blob_request.h  parses a request, and checks the right to its ranges
//   blob_places.h   where the blocks lie on the disk
//   disk_reads.h    merges the requests that wait into shared reads, and checks the blocks
//   disk_threads.h  runs the reads
//   read_memory.h   the memory that the disk fills and the socket drains, without a copy in between
#ifndef SCRIPTORIUM_READ_SERVER_H_
#define SCRIPTORIUM_READ_SERVER_H_

#include <atomic>
#include <list>
#include <map>

#include "link/connection.h"
#include "reads/disk_threads.h"
#include "reads/read_memory.h"
#include "reads/wake_signal.h"

namespace scriptorium {

// What the event loop sees of a link that the read server has. Thread-safe.
class ReaderLink {
 public:
  // A copy of a FrameReader::Item that the server does not handle.
  struct Passed {
    FrameReader::Kind kind;
    uint16_t code;
    std::vector<uint8_t> bytes;
  };

  explicit ReaderLink(std::shared_ptr<WakeSignal> server) : server_(std::move(server)) {}

  // True if frames were passed on, or the connection's state has changed, since the last call.
  bool TakeNews() { return has_news_.exchange(false); }
  std::vector<Passed> TakePassed();
  // True once the connection's input has ended, and its last frame has been handled or passed on.
  bool has_input_ended() const { return has_input_ended_; }
  // Call this after sending on the connection, if bytes remain in its outbox.
  void WakeServer() const { server_->Raise(); }
  // Makes the server forget the link.
  void Leave();

 private:
  friend class ReadServer;

  const std::shared_ptr<WakeSignal> server_;
  std::atomic<bool> has_news_{false};
  std::atomic<bool> has_input_ended_{false};
  std::atomic<bool> has_left_{false};
  std::atomic<size_t> passed_bytes_{0};  // The memory that `passed_` takes.
  std::mutex mutex_;                     // Guards `passed_`.
  std::vector<Passed> passed_;
};

class ReadServer {
 public:
  using Bytes = std::span<const uint8_t>;
  struct Options {
    std::string directory;  // The journal's directory.
    std::array<uint8_t, 16> cluster_id;
    bool (*is_mac)(Bytes key, Bytes message, Bytes mac);
    // The limit on the memory of all replies. The reads that are planned together must fit, which can take 32 MiB.
    size_t max_memory_bytes = 256 << 20;
    // At that limit, a link is aborted only if one of its replies has waited for the socket at least this long.
    double stalled_millis = 1000;
  };
  // One shard's counts since the start.
  struct Stats {
    uint64_t replies;          // The requests that the server has answered itself.
    uint64_t reply_bytes;      // The bytes of the blocks in those replies.
    uint64_t disk_reads;       // The reads of blocks from the disk.
    uint64_t passed_requests;  // The allowed requests that were passed on, because a block was absent or damaged.
    uint64_t aborted_links;    // The links that were aborted for keeping memory occupied.
    uint64_t memory_bytes;     // The memory that the server has now, for all shards.
  };

  // Starts no thread, and opens no file.
  explicit ReadServer(Options options);
  ~ReadServer() { Stop(); }

  // Only one thread, the owner, may call the methods below. Stop() is the exception.

  // Starts the threads unless they are running. Returns false if the process lacks threads or file descriptors, or the
  // server has stopped.
  bool Start();
  // After Start(): this signal is raised when some ReaderLink has news.
  const WakeSignal& news() const { return *news_; }
  // Takes over receiving from `connection`, a link of `shard`. Returns null unless the server is running.
  std::shared_ptr<ReaderLink> Serve(uint64_t shard, std::shared_ptr<Connection> connection, ReadRights rights);
  // Aborts the remaining links, and waits until the threads have ended and the files are closed.
  void Stop();

  // See BlobPlaces.
  void ResetBlob(uint64_t shard, uint64_t blob, uint32_t own_bytes);
  void AddRun(uint64_t shard, uint64_t blob, const BlobRun& run);
  // Accepts read tokens that were signed with `key`, until `until_millis` on the boot clock.
  void AddKey(uint64_t shard, Bytes key, double until_millis);
  // Forgets the places, keys and counts of a shard. If it still has links, all their requests are passed on.
  void ForgetShard(uint64_t shard);
  // Limits the bytes that are being read from the disk at one time. A write of the log can wait behind that many.
  void LimitDisk(size_t bytes) { max_reading_bytes_ = bytes; }
  Stats stats(uint64_t shard);

 private:
  struct Key {
    std::vector<uint8_t> bytes;
    double until_millis;
  };
  struct Shard {
    // `mutex_` guards the first three fields. Only the server's thread uses `stats`.
    BlobPlaces places;
    std::shared_ptr<const std::vector<Key>> keys = std::make_shared<std::vector<Key>>();  // Newest first.
    Stats published{};
    Stats stats{};
  };
  struct ShardRead {
    std::shared_ptr<Shard> shard;
    std::shared_ptr<DiskRead> read;
  };
  // A request, and the frame in which it came, in case the request must be passed on.
  struct Job {
    BlobReply reply;
    std::vector<uint8_t> frame;
  };
  // A link, as the server's thread sees it.
  struct Session {
    std::shared_ptr<Shard> shard;
    std::shared_ptr<Connection> connection;
    ReadRights rights;
    std::shared_ptr<ReaderLink> link;
    std::list<Job> waiting = {};
    std::list<Job> begun = {};  // The jobs whose reads are planned. Replies are sent in this order.
    uint32_t begun_blocks = 0;
    bool is_sending = false;                        // True while the connection uses the memory of the first begun job.
    std::optional<double> ready_since_millis = {};  // Since when the first begun job has waited for the socket.
    bool has_reported_close = false;
  };

  const std::shared_ptr<Shard>& ShardOf(uint64_t shard);
  void Run();
  bool Admit();
  void Poll(int timeout_millis);
  static bool WantsFrames(const Session& session);
  void TakeFrames(Session& session);
  bool IsTokenValid(const Shard& shard, Bytes ranges, Bytes mac);
  void Pass(Session& session, ReaderLink::Passed passed);
  void Announce(Session& session);
  void CollectReads();
  void SendReplies(Session& session);
  static bool MayBegin(const Session& session);
  bool BeginJobs();
  void SubmitReads();
  void AbortStalledLink();
  static void Abort(Session& session);
  void Tidy();

  const Options options_;
  std::shared_ptr<WakeSignal> wake_;
  std::unique_ptr<WakeSignal> news_;
  std::unique_ptr<DiskThreads> disk_;
  Thread thread_;
  std::mutex stop_mutex_;  // Held throughout Start() and Stop().
  std::atomic<bool> is_running_{false};
  std::atomic<bool> is_stopping_{false};
  std::atomic<size_t> max_reading_bytes_{2 << 20};

  std::mutex mutex_;  // Guards the next three fields. It is never held during a system call.
  std::map<uint64_t, std::shared_ptr<Shard>> shards_;
  std::list<Session> arriving_;
  uint64_t published_memory_bytes_ = 0;

  // Only the server's thread uses the fields below.
  ReadMemory memory_;
  std::list<Session> sessions_;
  std::deque<ShardRead> planned_;   // The reads that wait for memory or for their turn on the disk.
  std::vector<ShardRead> reading_;  // The reads that the disk threads have.
  size_t reading_bytes_ = 0;
  std::optional<double> tidy_at_millis_;
  bool has_read_ = false;  // True if the disk was read since the last Tidy().
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_READ_SERVER_H_
