// A full segment ends with a footer that lists all its records (format/footer.h). Recovery reads this list instead of
// the segment's blocks, which makes opening a large journal fast.
#ifndef SCRIPTORIUM_FOOTER_WALK_H_
#define SCRIPTORIUM_FOOTER_WALK_H_

#include <functional>

#include "format/footer.h"
#include "format/trailer.h"
#include "recovery/segment_scanner.h"

namespace scriptorium {

// Reads the trailer: the last part of a segment, which says where the footer is. Returns false if the trailer is
// invalid.
Result<bool> ReadTrailer(SegmentScanner& scanner, Trailer* trailer);

// Calls `visit` for each record that the footer lists. Returns false if the footer is invalid. That may be detected
// only after some records were visited. The caller must then disregard those records, and read the segment's blocks.
Result<bool> WalkFooter(SegmentScanner& scanner, const Trailer& trailer,
                        const std::function<Status(const FooterEntry&)>& visit);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FOOTER_WALK_H_
