// Copies segment files, for a backup and for an offline repair. The copy is written through the page cache, so its file
// system needs no direct I/O. Both functions sync the copy, but not its directory.
#ifndef SCRIPTORIUM_SEGMENT_COPY_H_
#define SCRIPTORIUM_SEGMENT_COPY_H_

#include "format/segment.h"

namespace scriptorium {

// Copies all bytes of `from`, which need not be a valid segment.
Status CopyFile(File& from, File& to);

// Copies a segment as if nothing had been written to it from the offset `end` on. The copy keeps the segment's nonce,
// because the blocks repeat that nonce and are valid only if it matches.
Status CopySegmentUpTo(File& from, SegmentHeader header, uint32_t end, File& to);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_SEGMENT_COPY_H_
