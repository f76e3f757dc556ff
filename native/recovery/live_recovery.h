// Recovers a journal that another process may be writing to, without a lock. Read-only views and inspection use it.
//
// Plain recovery (recovery.h) assumes that the files stand still, so it takes two normal events for damage:
// - A block is written while recovery reads. With the option `beside_writer`, recovery looks at such a block again.
// - An old segment is deleted or reused while recovery reads. This file detects that, and repeats the recovery.
//
// To reuse a segment file, the writer renames it, then writes a header with a new nonce (a random number), and only
// then writes new blocks. So data from a segment can be trusted if the segment's header still has its nonce after the
// read.
#ifndef SCRIPTORIUM_LIVE_RECOVERY_H_
#define SCRIPTORIUM_LIVE_RECOVERY_H_

#include <string>

#include "recovery/recovery.h"

namespace scriptorium {

// Like Recover(), but the writer's progress causes neither an error nor a report of damage. The result has every record
// that was acknowledged before the call. Returns OVERLOADED if the writer keeps replacing the segments that are read.
//
// Each attempt calls `options.on_block` anew, beginning with the oldest block.
Result<Recovered> RecoverLive(FileSystem& files, const std::string& directory, const Identity& identity,
                              RecoveryOptions options, RecoveryReport* partial = nullptr);

// Syncs the blocks that the writer may not have synced yet, so that a power cut cannot take away what was read.
Status SyncLastSegment(FileSystem& files, const std::string& directory, const RecoveryOptions& options,
                       const Recovered& recovered);

// Returns RANGE_GONE if the writer has deleted or reused a segment since its header `then` was read.
Status CheckSegmentKept(FileSystem& files, const std::string& directory, const Identity& identity,
                        const RecoveryOptions& options, const SegmentHeader& then);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_LIVE_RECOVERY_H_
