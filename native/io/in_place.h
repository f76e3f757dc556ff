// Makes a file system overwrite files in place. With copy-on-write, each write needs new space, even in a preallocated
// file, and fails on a full disk. XFS copies on write only where reflinks share the data. On btrfs, copy-on-write is on
// unless turned off while the file is empty, and writes about thirty extra pages for each durable page.
//
// Without copy-on-write, btrfs does not checksum a file. But if btrfs keeps several copies of the data, only its
// checksums show which copy is valid after a power cut. Copy-on-write then stays on.
#ifndef SCRIPTORIUM_IN_PLACE_H_
#define SCRIPTORIUM_IN_PLACE_H_

#include <cstdint>

namespace scriptorium {

// Turns off copy-on-write for an empty file, if the file system can. Errors are ignored, because this step is optional.
void AskForWritesInPlace(int descriptor);

// Makes sure, if possible, that overwriting the first `bytes` bytes of a file needs no new disk space. Returns 0 or an
// errno: ENOSPC if the disk is full, EOPNOTSUPP if btrfs uses copy-on-write for this file. A new file can avoid that.
int KeepInPlace(int descriptor, uint64_t bytes);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_IN_PLACE_H_
