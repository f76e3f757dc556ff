// The journal allocates its segment files in advance, so that appends cannot fail on a full disk. That works only if
// the file system overwrites a file in place. With copy-on-write, every write needs new space. These functions avoid
// copy-on-write where they can:
//   - XFS copies only the disk blocks that a file shares with another file (a reflink). The sharing can be undone.
//   - btrfs always copies, and writes about thirty extra pages for each page that is synced. Copy-on-write can be
//     turned off for a file, but only while the file is empty.
//
// One exception: on a btrfs that stores data redundantly (mirrors or parity), copy-on-write stays on. Turning it off
// would also turn off the checksums, which btrfs needs to find the valid copy of the data after a power cut.
#ifndef SCRIPTORIUM_IN_PLACE_H_
#define SCRIPTORIUM_IN_PLACE_H_

#include <cstdint>

namespace scriptorium {

// Turns off copy-on-write for an empty file, if the file system can. Errors are ignored, because this step is optional.
void AskForWritesInPlace(int descriptor);

// Makes sure, if possible, that overwriting the first `bytes` bytes of an existing file needs no new disk space.
// Returns 0 on success, or else an errno:
//   - ENOSPC: the disk is full.
//   - EOPNOTSUPP: btrfs uses copy-on-write for this file, and it is too late to turn that off. The caller should
//     replace the file with a new one, and call AskForWritesInPlace while the new file is still empty.
int KeepInPlace(int descriptor, uint64_t bytes);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_IN_PLACE_H_
