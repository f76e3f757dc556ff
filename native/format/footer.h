// The footer of a full segment lists the segment's records in order, so that a journal can be opened without reading
// all of its blocks. For a batch, the footer has only the position and a few header fields. The base records at the
// start of the segment (base_record.h) are only counted. All other records are small, and are copied into the footer.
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
// Maximum size in bytes of the footer entry that lists a batch. It has one byte for type and kind, and then six
// varints: sublog, term and first index (up to 8 bytes each), and count, offset and length (up to 5 bytes each).
// A batch with a body has four more: its data blob (up to 8 bytes), offset, length and head's size (up to 4 each).
inline constexpr size_t kMaxBatchEntryBytes = 1 + 3 * 8 + 3 * 5 + 8 + 3 * 4;

// One record of a segment, as the footer lists it.
struct FooterEntry {
  RecordType type;
  uint64_t ordinal;
  uint64_t sublog;
  BatchHeader batch;                 // If the record is a log batch, the header fields that the footer stores.
  uint32_t offset;                   // If the record is a log batch, its position in the segment, in bytes.
  std::span<const uint8_t> payload;  // The complete payload. Set for all records except batches.
};

// Collects the footer in memory while a segment is written.
class FooterBuilder {
 public:
  // Adds a record to the footer. `offset` is the position of the record's payload in the segment, in bytes.
  void Note(RecordType type, uint64_t sublog, std::span<const uint8_t> payload, uint32_t offset);
  void Clear();

  // Returns an upper bound for the footer's size on disk, in bytes, after `records` more records are added.
  // `payload_bytes` is the total size of the payloads that the footer must copy from these records.
  uint64_t SpaceWith(size_t records, size_t payload_bytes, uint32_t alignment) const;
  // Returns the footer in encoded form. The footer is itself written as one or more journal records, the "footer
  // records", and the result has the payload of each. Each footer record must be written to a separate block.
  std::vector<std::vector<uint8_t>> Payloads() const;

 private:
  std::vector<uint8_t> entries_;
  std::vector<size_t> cuts_;  // Offsets in `entries_` at which a new footer block begins.
  uint64_t base_records_ = 0;
  uint32_t next_offset_ = 0;  // End of the last batch. The offset of the next batch is stored relative to this end.
};

// What the writer must remember about an unfinished segment in order to write its footer and trailer later.
struct SegmentProgress {
  uint64_t first_sequence = 0;  // Sequence number of the segment's first block.
  uint64_t first_ordinal = 0;   // Ordinal of the segment's first record.
  uint32_t previous_crc = 0;    // Header checksum of the last block in the previous segment.
  FooterBuilder footer;
};

// Decodes a footer from disk. Checks every length, and never reports a batch that lies outside the segment.
class FooterReader {
 public:
  // Every batch in the footer must lie between the segment offsets `begin` and `end`. `first_ordinal` is the ordinal of
  // the segment's first record.
  FooterReader(uint32_t begin, uint32_t end, uint64_t first_ordinal)
      : begin_(begin), end_(end), next_ordinal_(first_ordinal) {}
  // Decodes the payload of one footer record, and calls `visit` for each entry. If the footer consists of several
  // footer records, pass them in order. Returns CORRUPT if the payload is invalid.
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
