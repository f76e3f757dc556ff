// Reads a directory as it was at one moment, while another process may write there. Takes no lock, changes no byte and
// holds no file open, so the writer neither knows of a view nor waits for it. Any thread may make any call.
//
// The writer may release a segment at any time. It takes the name away, then writes a header with a new nonce, and only
// then new blocks. So what was read counts only if the header is the same afterwards.
#ifndef SCRIPTORIUM_JOURNAL_VIEW_H_
#define SCRIPTORIUM_JOURNAL_VIEW_H_

#include "journal/journal.h"

namespace scriptorium {

class JournalView {
 public:
  // The view has all that was acknowledged before this call, and nothing that a power cut could still take back.
  static Result<std::shared_ptr<JournalView>> Open(FileSystem& files, const std::string& directory,
                                                   const ExpectedIdentity& expected);

  const LogIndex& index() const { return recovered_.index; }
  Position end() const { return recovered_.report.end; }
  // Returns RANGE_GONE if the writer has released one of the segments. After an error, do not use `to`.
  Status Read(const ReadPlan& plan, uint8_t* to) const;

 private:
  JournalView(FileSystem& files, std::string directory, Identity identity)
      : files_(files), directory_(std::move(directory)), identity_(std::move(identity)) {}

  Status Load();
  Status LoadOnce();
  Result<std::vector<uint64_t>> ListSegments() const;
  Status CheckKept(uint32_t segment) const;
  Status ReadPieces(std::span<const ReadPlan::Piece> pieces, const ReadSpan& span, uint8_t* to) const;
  std::string PathOf(uint32_t segment) const { return JoinPath(directory_, SegmentName(segment)); }

  FileSystem& files_;
  const std::string directory_;
  const Identity identity_;
  RecoveryOptions options_;
  Recovered recovered_;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_JOURNAL_VIEW_H_
