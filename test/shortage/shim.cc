// A library for LD_PRELOAD that makes calls of the C library fail as they do in a shortage of file descriptors, threads
// or memory mappings. injector.ts controls it through the file that the variable SHORTAGE_PLAN names.
//
// Mappings are refused only to the addon, because V8 aborts the process if it is refused a mapping.
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstdlib>
#include <cstring>
#include <ctime>

namespace {

enum Kind { kDescriptors = 1, kThreads = 2, kMappings = 4 };

// The content of the control file.
struct Plan {
  std::atomic<int> kinds;   // The kinds of calls that count, as a sum of `Kind`. 0 turns the library off.
  std::atomic<int> first;   // The number of the first call that fails, from 0.
  std::atomic<int> millis;  // For how long the later calls fail too.
  std::atomic<int> calls;   // How many calls have counted.
  std::atomic<int> failures;
};

Plan* plan = nullptr;
std::atomic<long> ends_at_millis{0};

// Child processes, such as esbuild, do not inherit the library.
__attribute__((constructor)) void MapPlan() {
  const int file = open(getenv("SHORTAGE_PLAN"), O_RDWR);
  plan = static_cast<Plan*>(mmap(nullptr, sizeof(Plan), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0));
  close(file);
  unsetenv("LD_PRELOAD");
}

bool IsPlanned(Kind kind) { return plan != nullptr && (plan->kinds & kind) != 0; }

// Counts a call. Returns true, and sets errno, if the call must fail.
bool Fails(Kind kind) {
  if (!IsPlanned(kind)) return false;
  timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  const long now = time.tv_sec * 1000 + time.tv_nsec / 1'000'000;
  const int number = plan->calls++;
  if (number == plan->first) ends_at_millis = now + plan->millis;
  if (number < plan->first || (number > plan->first && now >= ends_at_millis)) return false;
  ++plan->failures;
  errno = kind == kDescriptors ? EMFILE : kind == kThreads ? EAGAIN : ENOMEM;
  return true;
}

bool FailsInAddon(void* caller) {
  Dl_info place;
  return IsPlanned(kMappings) && dladdr(caller, &place) != 0 && strstr(place.dli_fname, ".node") && Fails(kMappings);
}

}  // namespace

// Defines the function `name`, which returns `failure` if `fails` holds, and otherwise calls the real function. All
// these functions take at most six integers or pointers, which are passed in registers. So one signature fits all.
#define INTERPOSE(name, fails, failure)                                                                   \
  extern "C" long Shim_##name(long, long, long, long, long, long) __asm__(#name);                         \
  extern "C" long Shim_##name(long first, long second, long third, long fourth, long fifth, long sixth) { \
    static const auto real = reinterpret_cast<decltype(&Shim_##name)>(dlsym(RTLD_NEXT, #name));           \
    return (fails) ? (failure) : real(first, second, third, fourth, fifth, sixth);                        \
  }

INTERPOSE(open, Fails(kDescriptors), -1)
INTERPOSE(open64, Fails(kDescriptors), -1)
INTERPOSE(openat, Fails(kDescriptors), -1)
INTERPOSE(openat64, Fails(kDescriptors), -1)
INTERPOSE(fopen, Fails(kDescriptors), 0)
INTERPOSE(fopen64, Fails(kDescriptors), 0)
INTERPOSE(opendir, Fails(kDescriptors), 0)
INTERPOSE(scandir, Fails(kDescriptors), -1)
INTERPOSE(scandir64, Fails(kDescriptors), -1)
INTERPOSE(socket, Fails(kDescriptors), -1)
INTERPOSE(socketpair, Fails(kDescriptors), -1)
INTERPOSE(accept4, Fails(kDescriptors), -1)
INTERPOSE(pipe2, Fails(kDescriptors), -1)
INTERPOSE(eventfd, Fails(kDescriptors), -1)
INTERPOSE(epoll_create1, Fails(kDescriptors), -1)
INTERPOSE(fcntl, static_cast<int>(second) == F_DUPFD_CLOEXEC && Fails(kDescriptors), -1)
INTERPOSE(fcntl64, static_cast<int>(second) == F_DUPFD_CLOEXEC && Fails(kDescriptors), -1)
INTERPOSE(pthread_create, Fails(kThreads), EAGAIN)
INTERPOSE(fork, Fails(kThreads), -1)
INTERPOSE(mmap, FailsInAddon(__builtin_return_address(0)), -1)
INTERPOSE(mmap64, FailsInAddon(__builtin_return_address(0)), -1)
INTERPOSE(aligned_alloc, FailsInAddon(__builtin_return_address(0)), 0)

// `syscall` has seven arguments. A call of io_uring_enter needs memory only if it submits a request.
extern "C" long syscall(long number, ...) noexcept {
  static const auto real = reinterpret_cast<long (*)(long, ...)>(dlsym(RTLD_NEXT, "syscall"));
  va_list list;
  va_start(list, number);
  long given[6];
  for (long& argument : given) argument = va_arg(list, long);
  va_end(list);
  if (number == SYS_io_uring_setup && Fails(kDescriptors)) return -1;
  const bool submits = number == SYS_io_uring_enter && static_cast<int>(given[1]) > 0;
  if (submits && FailsInAddon(__builtin_return_address(0))) return -1;
  return real(number, given[0], given[1], given[2], given[3], given[4], given[5]);
}
