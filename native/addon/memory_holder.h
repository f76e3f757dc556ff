// Lets peers notice the death of a leader sooner. Peers notice it when the leader's sockets close. But when a process
// dies, the kernel first frees its memory, which takes 0.1 s per GB, and only then closes its sockets.
//
// The kernel does not free memory that another process still shares. So the server starts a small child process that
// shares its memory, and that exits a little later than the server. The server's sockets then close immediately.
#ifndef SCRIPTORIUM_MEMORY_HOLDER_H_
#define SCRIPTORIUM_MEMORY_HOLDER_H_

#include <sys/types.h>

namespace scriptorium {

// Starts a process that shares this process's memory. Returns its id, or 0 if the system does not allow this.
pid_t HoldMemory();

}  // namespace scriptorium

#endif  // SCRIPTORIUM_MEMORY_HOLDER_H_
