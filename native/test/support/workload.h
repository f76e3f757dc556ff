// A scripted workload that uses a journal as a scribe does. It formats and opens a directory, and then writes votes,
// batches of three sublogs, truncations and commit hints. Along the way segments are released, reused and compacted,
// and the journal is reopened. The workload stops at the first failure. A write that is refused for lack of space is
// retried once and then skipped.
//
// The workload records a History: the expected state after each record, and when each record was acknowledged. Tests
// compare the disk after a crash with this history.
#ifndef SCRIPTORIUM_TEST_WORKLOAD_H_
#define SCRIPTORIUM_TEST_WORKLOAD_H_

#include <algorithm>
#include <functional>

#include "test/support/check.h"
#include "test/support/fixture.h"

namespace scriptorium::test {

// The states that a journal may have after a crash. Time (`now`) is measured in disk operations.
class History {
 public:
  // Records the state of the freshly formatted journal.
  void Formatted(uint64_t now, std::string state) {
    formatted_at_ = now;
    formatted_ = true;
    states_.push_back(std::move(state));
  }
  // Records the state after one more record.
  void Appended(uint64_t now, uint64_t write_sequence, std::string state) {
    appended_.push_back({now, write_sequence});
    states_.push_back(std::move(state));
  }
  void Acknowledged(uint64_t now, uint64_t write_sequence) { acknowledged_.push_back({now, write_sequence}); }

  bool formatted() const { return formatted_; }
  bool FormattedAt(uint64_t now) const { return formatted_ && formatted_at_ <= now; }
  const std::vector<std::string>& states() const { return states_; }
  // The first and the last of the states that a crash at `now` may leave.
  size_t FirstAt(uint64_t now) const {
    uint64_t write_sequence = 0;
    for (const Event& event : acknowledged_) write_sequence = event.at <= now ? event.write_sequence : write_sequence;
    size_t count = 0;
    while (count < appended_.size() && appended_[count].write_sequence <= write_sequence) ++count;
    return count;
  }
  size_t LastAt(uint64_t now) const {
    size_t count = 0;
    while (count < appended_.size() && appended_[count].at <= now) ++count;
    return count;
  }
  bool Knows(const std::string& held) const { return std::find(states_.begin(), states_.end(), held) != states_.end(); }
  // Fails the test unless `held` is one of the states that a crash at `now` may leave.
  void Check(uint64_t now, const std::string& held) const {
    const size_t first = FirstAt(now);
    const size_t last = LastAt(now);
    for (size_t at = first; at <= last; ++at) {
      if (states_[at] == held) return;
    }
    Fail(__FILE__, __LINE__,
         "the journal holds\n" + held + "which is none of the states from\n" + states_[first] + "to\n" + states_[last]);
  }

 private:
  struct Event {
    uint64_t at;
    uint64_t write_sequence;
  };
  bool formatted_ = false;
  uint64_t formatted_at_ = 0;
  std::vector<std::string> states_;
  std::vector<Event> appended_;
  std::vector<Event> acknowledged_;
};

struct WorkloadOptions {
  WriteMode mode = WriteMode::kSync;
  int rounds = 9;
  uint32_t extra_bytes = 0;  // Added to the large batches, to shift the positions of all later blocks.
  bool reopens = true;       // Whether to close and reopen the journal halfway.
};

class Workload final : private JournalListener {
 public:
  using Clock = std::function<uint64_t()>;
  Workload(FileSystem& disk, Clock clock, const WorkloadOptions& options = {})
      : disk_(disk), clock_(std::move(clock)), options_(options) {}
  explicit Workload(FaultFileSystem& disk, const WorkloadOptions& options = {})
      : Workload(
            disk, [&disk] { return disk.operations(); }, options) {}

  // Works until the end or the first failure; the journal is not closed unless everything went well.
  Status Run() {
    FormatOptions format = TinyFormat();
    format.genesis.push_back(MakeBatch(0, 1, 1, 1, 40, 2));
    format.hard_state = scriptorium::HardState{1, {}};
    if (Status status = Journal::Format(disk_, format); !status.ok()) return status;
    model_.HardState(0, 1, {});
    model_.Append(format.genesis[0]);
    history_.Formatted(clock_(), model_.Describe());
    const int half = options_.reopens ? options_.rounds / 2 : options_.rounds;
    Status status = Open();
    if (status.ok()) status = Work(0, half);
    if (status.ok()) status = journal_->Close();
    if (!status.ok() || !options_.reopens) return status;
    journal_.reset();
    status = Open();
    if (status.ok()) status = Work(half, options_.rounds);
    return status.ok() ? journal_->Close() : status;
  }

  const History& history() const { return history_; }
  Journal* journal() { return journal_.get(); }
  uint64_t durable() const { return durable_; }
  int failures() const { return failures_; }
  // The number of writes that were refused for lack of space.
  int refusals() const { return refusals_; }
  const Status& failure() const { return failure_; }

 private:
  void OnDurable(uint64_t write_sequence) override {
    // Acknowledgements are in order and never follow a failure, even if a write completes late.
    CHECK(write_sequence > durable_ && failures_ == 0);
    durable_ = write_sequence;
    history_.Acknowledged(clock_(), write_sequence);
  }
  void OnFailure(const Status& status) override {
    ++failures_;
    failure_ = status;
  }

  Status Open() {
    Result<std::unique_ptr<Journal>> opened = Journal::Open(disk_, TinyOpen(options_.mode), *this);
    if (opened.ok()) journal_ = std::move(opened.value());
    return opened.status();
  }
  // Calls `append`. If the journal accepts the record, applies `change` to the model.
  Status Note(const std::function<Result<uint64_t>()>& append, const std::function<void()>& change) {
    Result<uint64_t> write_sequence = append();
    if (write_sequence.status().code() == Code::kNoSpace && failures_ == 0) {
      ++refusals_;
      // Gives blocks that wait for space a limited number of retries.
      for (int tries = 0; tries < kTimeout && !journal_->blocked_on_space().ok(); ++tries) (void)Flush();
      write_sequence = append();
      if (write_sequence.status().code() == Code::kNoSpace) return failure_;
    }
    if (!write_sequence.ok()) return write_sequence.status();
    change();
    history_.Appended(clock_(), write_sequence.value(), model_.Describe());
    // With io_uring, each record gets its own block, so that several blocks are in flight.
    if (options_.mode == WriteMode::kRing) journal_->Drive(false);
    return failure_;
  }
  Status Append(uint64_t sublog, uint64_t term, uint32_t count, uint32_t entry_bytes) {
    const Bytes batch = MakeBatch(sublog, term, model_.Tail(sublog) + 1, count, entry_bytes);
    return Note([&] { return journal_->Append(batch); }, [&] { model_.Append(batch); });
  }
  Status DropPrefix(uint64_t sublog) {
    const uint64_t index = model_.Tail(sublog);
    const uint64_t term = model_.TailTerm(sublog);
    return Note(
        [&] {
          return journal_->TruncatePrefix(sublog, {index, term});
        },
        [&] { model_.CutPrefix(sublog, index, term); });
  }
  Status Flush() {
    while (journal_->Drive(true)) continue;
    return failure_;
  }

  // Ends the current block. With io_uring this does not wait, so that several blocks stay in flight.
  Status EndBlock() { return options_.mode == WriteMode::kRing ? failure_ : Flush(); }

  Status Work(int from, int to) {
    for (int round = from; round < to; ++round) {
      const auto term = static_cast<uint64_t>(round) + 2;
      const Id128 vote = Incarnation(static_cast<uint8_t>(round + 1));
      const int refusals = refusals_;
      Status status = Note(
          [&] {
            return journal_->SaveHardState(0, {term, vote});
          },
          [&] { model_.HardState(0, term, vote); });
      // Several small records share a block. Then a batch of several pages gets its own block.
      if (status.ok()) status = Append(0, term, 2, 100);
      if (status.ok()) status = Append(7, term, 1, 300);
      // Sublog 9 never gets another batch, so compaction must move this batch to release the segment.
      if (status.ok() && round == 0) status = Append(9, term, 1, 200);
      if (status.ok()) status = EndBlock();
      if (status.ok()) status = Append(0, term, 1, 9000 + options_.extra_bytes + 700 * static_cast<uint32_t>(round));
      if (status.ok()) status = EndBlock();
      if (status.ok() && round % 3 == 1 && refusals_ == refusals) {
        const uint64_t cut = model_.Tail(0);  // The last batch holds one entry.
        status = Note([&] { return journal_->TruncateSuffix(0, cut); }, [&] { model_.CutSuffix(0, cut); });
      }
      // The other sublogs are truncated regularly, so that whole segments become unneeded.
      if (status.ok() && (round % 4 == 2 || round % 6 == 5)) status = DropPrefix(7);
      if (status.ok() && round % 6 == 5) status = DropPrefix(0);
      const uint64_t hint = model_.Tail(0);
      if (status.ok()) {
        status = Note([&] { return journal_->SaveCommitHint(0, {hint, 1}); }, [&] { model_.Hint(0, hint, 1); });
      }
      if (status.ok() && round % 2 == 0) status = Flush();
      if (!status.ok()) return status;
    }
    return Flush();
  }

  static constexpr int kTimeout = 20;

  FileSystem& disk_;
  Clock clock_;
  WorkloadOptions options_;
  Model model_;
  History history_;
  uint64_t durable_ = 0;
  int failures_ = 0;
  int refusals_ = 0;
  Status failure_;
  std::unique_ptr<Journal> journal_;
};

}  // namespace scriptorium::test

#endif  // SCRIPTORIUM_TEST_WORKLOAD_H_
