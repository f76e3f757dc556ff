// The footer of a full segment lists all records in order. So a journal can be opened without reading all blocks. The
// footer says where each batch is, and holds a copy of all other records, which are small. FooterReader checks every
// length from disk and never points outside the segment.
#ifndef SCRIPTORIUM_FOOTER_H_
#define SCRIPTORIUM_FOOTER_H_

#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "format/batch.h"
#include "format/block.h"
#include "format/segment.h"

namespace scriptorium {

inline constexpr size_t kMaxFooterBlockBytes = 1 << 20;

struct FooterEntry {
  RecordType type;
  uint64_t ordinal;
  uint64_t sublog;
  BatchHeader batch;                 // If the record is a log batch, the header fields that the log index needs.
  uint32_t offset;                   // If the record is a log batch, its position in the segment, in bytes.
  std::span<const uint8_t> payload;  // The complete payload. Set for all records except batches.
};

class FooterBuilder {
 public:
  // `offset` is the position of the payload in the segment, in bytes.
  void Note(RecordType type, uint64_t sublog, std::span<const uint8_t> payload, uint32_t offset);
  void Clear();

  // Returns the maximum size of a footer that lists `records` more records and copies `payload_bytes` of their data.
  uint64_t SpaceWith(size_t records, size_t payload_bytes, uint32_t alignment) const;
  // Returns the payloads of the records that form the footer. Each record must be written to a separate block.
  std::vector<std::vector<uint8_t>> Payloads() const;

 private:
  std::vector<uint8_t> entries_;
  std::vector<size_t> cuts_;  // Offsets in `entries_` at which a new footer block begins.
  uint64_t base_records_ = 0;
  uint32_t next_offset_ = 0;  // End of the last batch. The offset of the next batch is stored relative to this end.
};

struct SegmentProgress {
  uint64_t first_sequence = 0;
  uint64_t first_ordinal = 0;
  uint32_t previous_crc = 0;  // Header checksum of the last block in the previous segment.
  FooterBuilder footer;
};

class FooterReader {
 public:
  // Batches must lie between the offsets `begin` and `end`. `first_ordinal` is the number of the first record.
  FooterReader(uint32_t begin, uint32_t end, uint64_t first_ordinal)
      : begin_(begin), end_(end), next_ordinal_(first_ordinal) {}
  // Call Read() for each part of the footer, in order. It passes each record that the part lists to `visit`.
  Status Read(std::span<const uint8_t> payload, const std::function<Status(const FooterEntry&)>& visit);

  uint64_t next_ordinal() const { return next_ordinal_; }
  uint64_t base_records() const { return base_records_; }

 private:
  uint32_t begin_;
  uint32_t end_;
  uint32_t next_offset_ = 0;
  uint64_t next_ordinal_;
  uint64_t base_records_ = 0;
};

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FOOTER_H_
