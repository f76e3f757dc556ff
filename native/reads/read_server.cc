// Implements ReadServer (read_server.h). Run() is the loop of the server's thread. A request moves through it in five
// steps: TakeFrames(), BeginJobs(), SubmitReads(), CollectReads() and SendReplies().
#include "reads/read_server.h"

#include <poll.h>

#include <algorithm>
#include <utility>

#include "base/boot_clock.h"

namespace scriptorium {
namespace {

// Nothing more is received from a link that has this many unanswered requests, or whose passed frames take this much
// memory.
constexpr size_t kMaxLinkRequests = 32;
constexpr size_t kMaxPassedBytes = 64 << 10;
// No further request of a link is begun while its begun requests have this many blocks (4 MiB). Likewise, no further
// request joins those that are planned together.
constexpr uint32_t kAheadBlocks = 1024;
// At this interval, cached files are closed. Memory is given back after an interval without a read.
constexpr int kTidyMillis = 1000;
// How often the server looks for a stalled link while reads wait for memory.
constexpr int kShortageMillis = 50;

}  // namespace

std::vector<ReaderLink::Passed> ReaderLink::TakePassed() {
  const std::lock_guard lock(mutex_);
  if (passed_bytes_.exchange(0) >= kMaxPassedBytes) WakeServer();
  return std::exchange(passed_, {});
}

void ReaderLink::Leave() {
  has_left_ = true;
  WakeServer();
}

ReadServer::ReadServer(Options options) : options_(std::move(options)), memory_(options_.max_memory_bytes) {}

bool ReadServer::Start() {
  if (is_stopping_ || is_running_) return !is_stopping_;
  const std::lock_guard lock(stop_mutex_);
  wake_ = std::make_shared<WakeSignal>();
  news_ = std::make_unique<WakeSignal>();
  disk_ = std::make_unique<DiskThreads>(options_.directory, [this] { wake_->Raise(); });
  is_running_ = !is_stopping_ && wake_->descriptor() >= 0 && news_->descriptor() >= 0 && disk_->Start().ok() &&
                thread_.Start("blob server", [this] { Run(); }).ok();
  if (is_running_) return true;
  disk_->Stop();
  wake_.reset();
  news_.reset();
  return false;
}

std::shared_ptr<ReaderLink> ReadServer::Serve(uint64_t shard, std::shared_ptr<Connection> connection,
                                              ReadRights rights) {
  if (!is_running_) return nullptr;
  const auto link = std::make_shared<ReaderLink>(wake_);
  {
    const std::lock_guard lock(mutex_);
    if (is_stopping_) return nullptr;
    arriving_.push_back({ShardOf(shard), std::move(connection), rights, link});
  }
  wake_->Raise();
  return link;
}

void ReadServer::Stop() {
  const std::lock_guard lock(stop_mutex_);
  is_stopping_ = true;
  if (!is_running_.exchange(false)) return;
  wake_->Raise();
  thread_.Join();
}

// Adds the shard if it is new. The caller must hold the mutex.
const std::shared_ptr<ReadServer::Shard>& ReadServer::ShardOf(uint64_t shard) {
  std::shared_ptr<Shard>& found = shards_[shard];
  if (found == nullptr) found = std::make_shared<Shard>(Shard{BlobPlaces(options_.cluster_id, shard)});
  return found;
}

void ReadServer::ResetBlob(uint64_t shard, uint64_t blob, uint32_t own_bytes) {
  const std::lock_guard lock(mutex_);
  ShardOf(shard)->places.Reset(blob, own_bytes);
}

void ReadServer::AddRun(uint64_t shard, uint64_t blob, const BlobRun& run) {
  const std::lock_guard lock(mutex_);
  ShardOf(shard)->places.Add(blob, run);
}

void ReadServer::AddKey(uint64_t shard, Bytes key, double until_millis) {
  std::vector<Key> keys{{{key.begin(), key.end()}, until_millis}};
  const double now = BootMillis();
  const std::lock_guard lock(mutex_);
  Shard& owner = *ShardOf(shard);
  for (const Key& old : *owner.keys) {
    if (now < old.until_millis) keys.push_back(old);
  }
  owner.keys = std::make_shared<std::vector<Key>>(std::move(keys));
}

void ReadServer::ForgetShard(uint64_t shard) {
  const std::lock_guard lock(mutex_);
  const auto removed = shards_.extract(shard);
  if (!removed.empty()) removed.mapped()->places.Clear();
}

ReadServer::Stats ReadServer::stats(uint64_t shard) {
  const std::lock_guard lock(mutex_);
  const auto found = shards_.find(shard);
  Stats stats = found == shards_.end() ? Stats{} : found->second->published;
  stats.memory_bytes = published_memory_bytes_;
  return stats;
}

void ReadServer::Run() {
  YieldProcessorToWrites();
  while (Admit()) {
    for (Session& session : sessions_) TakeFrames(session);
    CollectReads();
    // Keep the disk busy before sending, because sending takes long.
    SubmitReads();
    if (BeginJobs()) SubmitReads();
    for (Session& session : sessions_) SendReplies(session);
    // Sending has freed memory, and has made room for further requests.
    SubmitReads();
    const bool has_begun = BeginJobs();
    if (has_begun) SubmitReads();
    const bool is_short = !planned_.empty() && reading_.empty();
    if (is_short) AbortStalledLink();
    Tidy();
    // A job without a place for its blocks has no read that would wake this thread.
    Poll(has_begun && reading_.empty() ? 0 : is_short ? kShortageMillis : tidy_at_millis_ ? kTidyMillis : -1);
  }
  for (Session& session : sessions_) {
    Abort(session);
    session.link->has_input_ended_ = true;
    Announce(session);
  }
  disk_->Stop();
  sessions_.clear();
  planned_.clear();
  reading_.clear();
  memory_.Trim();
}

// Adds the new links, and removes those that have left. Returns false if the server is to stop.
bool ReadServer::Admit() {
  sessions_.remove_if([](Session& session) {
    if (!session.link->has_left_) return false;
    Abort(session);
    return true;
  });
  const std::lock_guard lock(mutex_);
  sessions_.splice(sessions_.end(), arriving_);
  return !is_stopping_;
}

// Waits for an event. Then receives from the sockets that are readable, and sends on those that are writable.
void ReadServer::Poll(int timeout_millis) {
  {
    const std::lock_guard lock(mutex_);
    published_memory_bytes_ = memory_.bytes();
    for (const auto& [number, shard] : shards_) shard->published = shard->stats;
  }
  std::vector<pollfd> watched{{wake_->descriptor(), POLLIN, 0}};
  for (Session& session : sessions_) {
    Connection& connection = *session.connection;
    const bool is_open = connection.input() == Connection::State::kOpen;
    const bool has_frame = connection.reader().Peek().kind != FrameReader::Kind::kNone;
    const bool has_outbox = connection.outbox_bytes() > 0;
    // The event loop can empty the outbox too, and the socket then announces nothing.
    if ((has_frame && WantsFrames(session)) || (session.ready_since_millis && !has_outbox)) timeout_millis = 0;
    const short events = (is_open && !has_frame && WantsFrames(session) ? POLLIN : 0) | (has_outbox ? POLLOUT : 0);
    watched.push_back({events == 0 ? -1 : connection.descriptor(), events, 0});
  }
  if (poll(watched.data(), watched.size(), timeout_millis) <= 0) return;
  if (watched[0].revents != 0) wake_->Clear();
  const pollfd* socket = watched.data();
  for (Session& session : sessions_) {
    ++socket;
    // After an error or a hang-up, the next attempt to receive or send reports the failure.
    const short ready = (socket->revents & ~(POLLIN | POLLOUT)) != 0 ? socket->events : socket->revents;
    if ((ready & POLLOUT) != 0) session.connection->Flush();
    if ((ready & POLLIN) != 0) session.connection->Receive();
  }
}

bool ReadServer::WantsFrames(const Session& session) {
  return session.waiting.size() + session.begun.size() < kMaxLinkRequests &&
         session.link->passed_bytes_ < kMaxPassedBytes;
}

// Makes a job of each received request that the server may answer, and passes the other frames on.
void ReadServer::TakeFrames(Session& session) {
  using Kind = FrameReader::Kind;
  Connection& connection = *session.connection;
  FrameReader& reader = connection.reader();
  const TokenCheck check = [&](Bytes ranges, Bytes mac) { return IsTokenValid(*session.shard, ranges, mac); };
  for (; WantsFrames(session) && reader.Peek().kind != Kind::kNone; reader.Pop()) {
    const auto& [kind, code, bytes] = reader.Peek();
    if (kind == Kind::kMessage && !connection.can_send()) continue;
    std::optional<BlobRequest> request;
    if (kind == Kind::kMessage) request = ParseBlobRequest(bytes, session.rights, check);
    if (request) {
      session.waiting.push_back({BlobReply(std::move(*request)), {bytes.begin(), bytes.end()}});
    } else {
      Pass(session, {kind, code, {bytes.begin(), bytes.end()}});
    }
  }
  if (connection.input() == Connection::State::kOpen || reader.Peek().kind != Kind::kNone) return;
  if (!session.link->has_input_ended_.exchange(true)) Announce(session);
  if (connection.is_closed() && !std::exchange(session.has_reported_close, true)) Announce(session);
}

bool ReadServer::IsTokenValid(const Shard& shard, Bytes ranges, Bytes mac) {
  std::unique_lock lock(mutex_);
  const std::shared_ptr<const std::vector<Key>> keys = shard.keys;
  lock.unlock();
  const double now = BootMillis();
  return std::any_of(keys->begin(), keys->end(),
                     [&](const Key& key) { return now < key.until_millis && options_.is_mac(key.bytes, ranges, mac); });
}

void ReadServer::Pass(Session& session, ReaderLink::Passed passed) {
  ReaderLink& link = *session.link;
  {
    const std::lock_guard lock(link.mutex_);
    link.passed_bytes_ += sizeof passed + passed.bytes.size();
    link.passed_.push_back(std::move(passed));
  }
  Announce(session);
}

void ReadServer::Announce(Session& session) {
  if (!session.link->has_news_.exchange(true)) news_->Raise();
}

bool ReadServer::MayBegin(const Session& session) {
  // A full socket needs only the reply that is being sent and the next one, however small they are.
  const bool is_full = session.ready_since_millis.has_value();
  return !session.waiting.empty() && session.begun_blocks < kAheadBlocks && (!is_full || session.begun.size() < 2);
}

// Plans the reads of waiting jobs, and returns true if there were any. It does so only when the disk can take more,
// because the more requests have arrived by then, the more reads they can share. The links take turns.
bool ReadServer::BeginJobs() {
  if (!planned_.empty() || (!reading_.empty() && reading_bytes_ >= max_reading_bytes_)) return false;
  std::vector<std::pair<std::shared_ptr<Shard>, std::vector<BlobReply*>>> by_shard;
  uint32_t blocks = 0;
  for (size_t skipped = 0; skipped < sessions_.size() && blocks < kAheadBlocks;) {
    Session& session = sessions_.front();
    sessions_.splice(sessions_.end(), sessions_, sessions_.begin());
    if (!MayBegin(session)) {
      ++skipped;
      continue;
    }
    skipped = 0;
    session.begun.splice(session.begun.end(), session.waiting, session.waiting.begin());
    auto of_shard =
        std::find_if(by_shard.begin(), by_shard.end(), [&](const auto& it) { return it.first == session.shard; });
    if (of_shard == by_shard.end()) of_shard = by_shard.insert(of_shard, {session.shard, {}});
    std::vector<BlobReply*>& replies = of_shard->second;
    replies.push_back(&session.begun.back().reply);
    session.begun_blocks += replies.back()->request().blocks;
    blocks += replies.back()->request().blocks;
  }
  if (by_shard.empty()) return false;
  const auto max_blocks = static_cast<uint32_t>(std::min<size_t>(max_reading_bytes_ / kBlobBlockBytes, kAheadBlocks));
  const std::lock_guard lock(mutex_);
  for (const auto& [shard, replies] : by_shard) {
    for (std::shared_ptr<DiskRead>& read : PlanDiskReads(replies, shard->places, max_blocks)) {
      planned_.push_back({shard, std::move(read)});
    }
  }
  return true;
}

// Gives planned reads to the disk threads, as far as the limits on the disk and on memory allow.
void ReadServer::SubmitReads() {
  for (; !planned_.empty(); planned_.pop_front()) {
    const auto& [shard, read] = planned_.front();
    if (read.use_count() == 1) continue;  // Its jobs were dropped.
    const size_t bytes = read->memory_bytes();
    if ((!reading_.empty() && reading_bytes_ + bytes > max_reading_bytes_) || !memory_.HasRoom(bytes)) return;
    read->memory = memory_.Take(bytes);
    if (read->memory == nullptr) {
      read->outcome = DiskRead::Outcome::kFailed;
      wake_->Raise();
      continue;
    }
    reading_.push_back(planned_.front());
    reading_bytes_ += bytes;
    ++shard->stats.disk_reads;
    has_read_ = true;
    disk_->Submit(read.get());
  }
}

void ReadServer::CollectReads() {
  for (const DiskThreads::Ended& ended : disk_->TakeEnded()) {
    DiskRead& read = *ended.read;
    const auto entry =
        std::find_if(reading_.begin(), reading_.end(), [&](const ShardRead& it) { return it.read.get() == &read; });
    bool is_intact = ended.is_intact;
    if (is_intact && read.file().is_segment) {
      const std::lock_guard lock(mutex_);
      is_intact = entry->shard->places.IsCurrent(read.range().blob, read.place());
    }
    read.outcome = is_intact ? DiskRead::Outcome::kIntact : DiskRead::Outcome::kFailed;
    reading_bytes_ -= read.memory_bytes();
    reading_.erase(entry);
  }
}

// Sends the replies whose reads have ended, until the socket is full. Passes on the requests whose reads have failed.
void ReadServer::SendReplies(Session& session) {
  Connection& connection = *session.connection;
  if (!session.waiting.empty() && !connection.can_send()) session.waiting.clear();
  while (!session.begun.empty()) {
    Job& job = session.begun.front();
    const DiskRead::Outcome outcome = job.reply.outcome();
    if (outcome == DiskRead::Outcome::kPending) return;
    const uint32_t blocks = job.reply.request().blocks;
    if (outcome == DiskRead::Outcome::kFailed) {
      ++session.shard->stats.passed_requests;
      Pass(session, {FrameReader::Kind::kMessage, 0, std::move(job.frame)});
    } else {
      if (!session.ready_since_millis) session.ready_since_millis = BootMillis();
      if (!session.is_sending && connection.outbox_bytes() == 0) {
        session.is_sending = connection.SendInPlace(job.reply.Frame());
      }
      if (!session.is_sending || connection.outbox_bytes() > 0) return;
      ++session.shard->stats.replies;
      session.shard->stats.reply_bytes += uint64_t{blocks} * kBlobBlockBytes;
    }
    session.is_sending = false;
    session.ready_since_millis.reset();
    session.begun_blocks -= blocks;
    session.begun.pop_front();
  }
}

// Frees memory by aborting the link that has kept a reply waiting longest, unless even that reply is recent.
void ReadServer::AbortStalledLink() {
  Session* slowest = nullptr;
  double since_millis = BootMillis() - options_.stalled_millis;
  for (Session& session : sessions_) {
    if (!session.ready_since_millis || *session.ready_since_millis > since_millis) continue;
    since_millis = *session.ready_since_millis;
    slowest = &session;
  }
  if (slowest == nullptr) return;
  Abort(*slowest);
  ++slowest->shard->stats.aborted_links;
  wake_->Raise();
}

// The connection is aborted first, so that it no longer refers to the memory of a reply.
void ReadServer::Abort(Session& session) {
  session.connection->Abort();
  session.waiting.clear();
  session.begun.clear();
  session.begun_blocks = 0;
  session.is_sending = false;
  session.ready_since_millis.reset();
}

// An idle server has no open file, no memory and no timer.
void ReadServer::Tidy() {
  const double now = BootMillis();
  if (tidy_at_millis_ && now >= *tidy_at_millis_) {
    disk_->CloseFiles();
    if (!std::exchange(has_read_, false)) memory_.Trim();
    tidy_at_millis_.reset();
  }
  if (!tidy_at_millis_ && memory_.bytes() > 0) tidy_at_millis_ = now + kTidyMillis;
}

}  // namespace scriptorium
