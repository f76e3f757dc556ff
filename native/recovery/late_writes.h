// Detects disk writes that outlive their process. When a process with io_uring writes is killed, its directory lock is
// free at once, but its writes may land seconds later, over data that the next process has acknowledged. An fsync does
// not help, because it covers only writes that have landed. But the kernel keeps a file locked until all writes to the
// file have ended. So the next process checks the locks of all segments (file_posix.cc) before it reads anything.
#ifndef SCRIPTORIUM_LATE_WRITES_H_
#define SCRIPTORIUM_LATE_WRITES_H_

#include <string>

#include "io/file.h"

namespace scriptorium {

// Waits up to 100 ms for the writes of an earlier process. Returns STILL_WRITTEN if some have not ended: try again.
Status AwaitLateWrites(FileSystem& files, const std::string& directory);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_LATE_WRITES_H_
