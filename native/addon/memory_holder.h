// Lets peers notice the death of a leader sooner. When a process dies, the kernel first frees its memory, which takes
// 0.1 s per GB, and closes its sockets last. But memory that another process shares is not freed. So a second process
// shares the memory and exits later.
#ifndef SCRIPTORIUM_MEMORY_HOLDER_H_
#define SCRIPTORIUM_MEMORY_HOLDER_H_

#include <sys/types.h>

namespace scriptorium {

// Starts a process that shares this process's memory. Returns its id, or 0 if the system does not allow this.
pid_t HoldMemory();

}  // namespace scriptorium

#endif  // SCRIPTORIUM_MEMORY_HOLDER_H_
