// The journal allocates its segment files in advance, so that appends cannot fail on a full disk. That works only if
// the file system overwrites a file in place. With copy-on-write, every write needs new space. These functions avoid
// copy-on-write where they can:
//   - XFS copies only the disk blocks that a file shares with another file (a reflink). The sharing can be undone.
//   - btrfs always copies, and writes about thirty extra pages for each durable page. Copy-on-write can be turned off
//     for a file, but only while the file is empty.
//
// Turning off copy-on-write also turns off the checksums of btrfs. If btrfs keeps several copies of the data, it needs
// these checksums to find the valid copy after a power cut. So copy-on-write stays on for such a file system.
#ifndef SCRIPTORIUM_IN_PLACE_H_
#define SCRIPTORIUM_IN_PLACE_H_

#include <cstdint>

namespace scriptorium {

// Turns off copy-on-write for an empty file, if the file system can. Errors are ignored, because this step is optional.
void AskForWritesInPlace(int descriptor);

// Makes sure, if possible, that overwriting the first `bytes` bytes of an existing file needs no new disk space.
// Returns 0 or an errno. ENOSPC means that the disk is full. EOPNOTSUPP means that btrfs uses copy-on-write for this
// file, although it could be turned off for a new file. The caller should then replace the file.
int KeepInPlace(int descriptor, uint64_t bytes);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_IN_PLACE_H_
