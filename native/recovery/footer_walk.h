// Lists the records of a full segment from its footer, without reading all blocks.
#ifndef SCRIPTORIUM_FOOTER_WALK_H_
#define SCRIPTORIUM_FOOTER_WALK_H_

#include <functional>

#include "format/footer.h"
#include "format/trailer.h"
#include "recovery/segment_scanner.h"

namespace scriptorium {

// Reads the trailer: the last part of a segment, which says where the footer is. Returns false if it is invalid.
Result<bool> ReadTrailer(SegmentScanner& scanner, Trailer* trailer);

// Returns false if the footer is invalid. The caller must then ignore all visited records and read the blocks.
Result<bool> WalkFooter(SegmentScanner& scanner, const Trailer& trailer,
                        const std::function<Status(const FooterEntry&)>& visit);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_FOOTER_WALK_H_
