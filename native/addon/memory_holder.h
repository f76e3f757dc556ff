// Lets peers notice the death of a leader sooner. When a process dies, the kernel first frees its memory, which takes
// 0.1 s per GB, and closes its sockets last. But the kernel does not free memory that another process still shares. So
// a small child process shares the server's memory and exits a little later. The server's sockets then close at once.
#ifndef SCRIPTORIUM_MEMORY_HOLDER_H_
#define SCRIPTORIUM_MEMORY_HOLDER_H_

#include <sys/types.h>

namespace scriptorium {

// Starts a process that shares this process's memory. Returns its id, or 0 if the system does not allow this.
pid_t HoldMemory();

}  // namespace scriptorium

#endif  // SCRIPTORIUM_MEMORY_HOLDER_H_
