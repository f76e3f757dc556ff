// Detects disk writes that outlive their process. When a process is killed, its lock on the journal's directory is
// released immediately. But its io_uring writes may reach the disk seconds later, and overwrite data that the next
// process has already acknowledged. An fsync in the next process does not help, because it covers only finished writes.
// Linux 6.18 behaves in this way on ext4 and XFS.
//
// So a process takes a lock on each file that it opens for direct writes (file_posix.cc), and the kernel keeps that
// lock until the writes have ended. The next process checks the locks of all segments before it reads anything.
#ifndef SCRIPTORIUM_LATE_WRITES_H_
#define SCRIPTORIUM_LATE_WRITES_H_

#include <string>

#include "io/file.h"

namespace scriptorium {

// Waits up to 100 ms for the writes of an earlier process to end. On STILL_WRITTEN, the caller should try again later.
Status AwaitLateWrites(FileSystem& files, const std::string& directory);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_LATE_WRITES_H_
