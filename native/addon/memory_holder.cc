// Starts a child process that shares the server's memory, and exits a little later than the server. The sockets of a
// dead server then close sooner (memory_holder.h explains why).
#include "addon/memory_holder.h"

#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

namespace scriptorium {
namespace {

// Makes a system call directly. The C library would set `errno`, which the child shares with its parent.
long Call(long number, long first = 0, long second = 0, long third = 0) {
#if defined(__x86_64__)
  long result;
  asm volatile("syscall" : "=a"(result) : "a"(number), "D"(first), "S"(second), "d"(third) : "rcx", "r11", "memory");
  return result;
#elif defined(__aarch64__)
  register long x8 asm("x8") = number;
  register long x0 asm("x0") = first;
  register long x1 asm("x1") = second;
  register long x2 asm("x2") = third;
  asm volatile("svc 0" : "+r"(x0) : "r"(x8), "r"(x1), "r"(x2) : "memory");
  return x0;
#else
  static_cast<void>(number), static_cast<void>(first), static_cast<void>(second), static_cast<void>(third);
  return -1;
#endif
}

#if defined(__x86_64__) || defined(__aarch64__)
constexpr bool kSupported = true;
#else
constexpr bool kSupported = false;
#endif

constexpr size_t kStackBytes = 64 << 10;
// How long the child outlives its parent. When the child exits, the kernel frees the shared memory, which takes CPU
// time. The delay lets the election of a new leader finish before that work begins.
constexpr timespec kTimeout = {0, 250'000'000};
constexpr int kNicest = 19;

// The child's main function. `argument` points to the read end of a pipe that closes when the parent process dies.
int Hold(void* argument) {
  const long reading = *static_cast<int*>(argument);
  Call(SYS_prctl, PR_SET_NAME, reinterpret_cast<long>("memory-holder"));
  Call(SYS_setsid);  // Leave the parent's process group, so that killing the whole group does not kill this process.
  Call(SYS_setpriority, PRIO_PROCESS, 0, kNicest);
  // Close all inherited files except the read end of the pipe. If the child kept its copy of the write end, the read
  // below would never return.
  if ((reading > 0 && Call(SYS_close_range, 0, reading - 1) < 0) || Call(SYS_close_range, reading + 1, ~0U) < 0) {
    Call(SYS_exit_group, 0);
  }
  char nothing;
  Call(SYS_read, reading, reinterpret_cast<long>(&nothing), 1);
  Call(SYS_nanosleep, reinterpret_cast<long>(&kTimeout));
  Call(SYS_exit_group, 0);
  return 0;
}

pid_t Start() {
  // Test whether the kernel has close_range, which came with Linux 5.9. The call closes nothing.
  if (!kSupported || syscall(SYS_close_range, ~0U, ~0U, 0) != 0) return 0;
  static int ends[2];  // Static: the child process shares this memory and may read it after this function returns.
  if (pipe2(ends, O_CLOEXEC) != 0) return 0;
  void* stack = mmap(nullptr, kStackBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
  pid_t holder = -1;
  if (stack != MAP_FAILED) {
    // Block signals in the new child process. It shares this process's memory, so no signal handler may run in it.
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    holder = clone(Hold, static_cast<char*>(stack) + kStackBytes, CLONE_VM, &ends[0]);
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
    if (holder < 0) munmap(stack, kStackBytes);
  }
  close(ends[0]);
  if (holder > 0) return holder;
  close(ends[1]);
  return 0;
}

}  // namespace

pid_t HoldMemory() {
  static const pid_t holder = Start();
  return holder;
}

}  // namespace scriptorium
