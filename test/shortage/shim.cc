// A library for LD_PRELOAD that makes calls of the C library fail as they do in a shortage of file descriptors, threads
// or memory mappings. injector.ts controls it through the file that the variable SHORTAGE_PLAN names.
//
// A node makes its calls in another order in each run, so a call's number does not identify it. The library names each
// call instead: by its function and its file, or by its function and its caller if it has no file. Calls with the same
// name are repetitions of one "distinct call".
//
// Mappings are refused only to the addon, because V8 aborts the process if it is refused a mapping.
#include <dirent.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cctype>
#include <cerrno>
#include <cstdarg>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <mutex>
#include <string>
#include <string_view>

namespace {

enum Kind { kDescriptors = 1, kThreads = 2, kMappings = 4 };

constexpr int kMaxDistinctCalls = 512;
constexpr int kNameBytes = 124;

struct DistinctCall {
  int count;
  char name[kNameBytes];
};

// The content of the control file.
struct Plan {
  std::atomic<int> kinds;  // The kinds of calls that count, as a sum of `Kind`. 0 turns the library off.
  int target;              // The position in `calls` of the call that begins the shortage, or kAnyCall.
  int skipped;             // How many times that call succeeds first.
  int millis;              // For how long all later calls fail too.
  int failures;
  int distinct;  // The length of `calls`.
  DistinctCall calls[kMaxDistinctCalls];
};

constexpr int kAnyCall = -1;

Plan* plan = nullptr;
std::mutex plan_mutex;
long ends_at_millis = 0;

// Child processes, such as esbuild, do not inherit the library.
__attribute__((constructor)) void MapPlan() {
  const int file = open(getenv("SHORTAGE_PLAN"), O_RDWR);
  plan = static_cast<Plan*>(mmap(nullptr, sizeof(Plan), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0));
  close(file);
  unsetenv("LD_PRELOAD");
  // A child opens files before it runs its program, so it must not inherit the mutex while another thread holds it.
  const auto unlock = [] { plan_mutex.unlock(); };
  pthread_atfork([] { plan_mutex.lock(); }, unlock, unlock);
}

bool IsPlanned(Kind kind) { return plan != nullptr && (plan->kinds & kind) != 0; }

// Replaces each word that looks like a number, an id or a hash with "#".
std::string WithoutIds(std::string_view text) {
  std::string result;
  while (!text.empty()) {
    const auto end = std::find_if_not(text.begin(), text.end(), isalnum);
    const std::string_view word(text.begin(), end == text.begin() ? end + 1 : end);
    const bool is_hexadecimal = word.size() >= 4 && std::all_of(word.begin(), word.end(), isxdigit);
    result += is_hexadecimal || std::any_of(word.begin(), word.end(), isdigit) ? "#" : word;
    text.remove_prefix(word.size());
  }
  return result;
}

// Names a file by the last two parts of its path. The module loader treats its hundreds of files alike, so all files of
// one type have the same name.
std::string NameOfFile(long address) {
  std::string_view path = reinterpret_cast<const char*>(address);
  for (const std::string_view ending : {".js", ".mjs", ".cjs", ".map", "/package.json"})
    if (path.ends_with(ending)) return "*" + std::string(ending);
  const size_t last = path.rfind('/');
  if (last != path.npos && last > 0) path.remove_prefix(path.rfind('/', last - 1) + 1);
  return WithoutIds(path);
}

std::string NameOfOpen(long path, long flags) {
  return NameOfFile(path) + ((flags & O_CREAT) ? " to create" : (flags & O_ACCMODE) ? " to write" : " to read");
}

// Names the code that makes a call by its library and its offset there.
std::string NameOfCaller(void* caller) {
  Dl_info place;
  if (dladdr(caller, &place) == 0) return "from unknown code";
  const long offset = static_cast<char*>(caller) - static_cast<char*>(place.dli_fbase);
  return "from " + std::string(basename(place.dli_fname)) + "+" + std::to_string(offset);
}

// Returns the position of a call in `plan->calls`, and adds the call if it is new.
int PositionOf(const std::string& name) {
  for (int position = 0; position < plan->distinct; ++position)
    if (strncmp(plan->calls[position].name, name.c_str(), kNameBytes) == 0) return position;
  if (plan->distinct == kMaxDistinctCalls) abort();
  name.copy(plan->calls[plan->distinct].name, kNameBytes);
  return plan->distinct++;
}

// Counts a call. Returns true, and sets errno, if the call must fail.
bool Fails(Kind kind, const std::string& name) {
  const std::lock_guard lock(plan_mutex);
  timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  const long now = time.tv_sec * 1000 + time.tv_nsec / 1'000'000;
  const int position = PositionOf(name);
  const int earlier = plan->calls[position].count++;
  if (plan->failures == 0) {
    if (plan->target != kAnyCall && (plan->target != position || earlier != plan->skipped)) return false;
    ends_at_millis = now + plan->millis;
  } else if (now >= ends_at_millis) {
    return false;
  }
  ++plan->failures;
  errno = kind == kDescriptors ? EMFILE : kind == kThreads ? EAGAIN : ENOMEM;
  return true;
}

bool IsInAddon(void* caller) {
  Dl_info place;
  return dladdr(caller, &place) != 0 && strstr(place.dli_fname, ".node") != nullptr;
}

}  // namespace

#define CALLER NameOfCaller(__builtin_return_address(0))
// `detail` tells a call from the other calls of the same function. It is evaluated only if the call counts.
#define FAILS(kind, function, detail) (IsPlanned(kind) && Fails(kind, #function " " + (detail)))
#define FAILS_IN_ADDON(function) \
  (IsPlanned(kMappings) && IsInAddon(__builtin_return_address(0)) && FAILS(kMappings, function, CALLER))

// Defines the function `name`, which returns `failure` if `fails` holds, and otherwise calls the real function. All
// these functions take at most six integers or pointers, which are passed in registers. So one signature fits all.
#define INTERPOSE(name, fails, failure)                                                                   \
  extern "C" long Shim_##name(long, long, long, long, long, long) __asm__(#name);                         \
  extern "C" long Shim_##name(long first, long second, long third, long fourth, long fifth, long sixth) { \
    static const auto real = reinterpret_cast<decltype(&Shim_##name)>(dlsym(RTLD_NEXT, #name));           \
    return (fails) ? (failure) : real(first, second, third, fourth, fifth, sixth);                        \
  }

INTERPOSE(open, FAILS(kDescriptors, open, NameOfOpen(first, second)), -1)
INTERPOSE(open64, FAILS(kDescriptors, open, NameOfOpen(first, second)), -1)
INTERPOSE(openat, FAILS(kDescriptors, openat, NameOfOpen(second, third)), -1)
INTERPOSE(openat64, FAILS(kDescriptors, openat, NameOfOpen(second, third)), -1)
INTERPOSE(fopen, FAILS(kDescriptors, fopen, NameOfFile(first)), 0)
INTERPOSE(fopen64, FAILS(kDescriptors, fopen, NameOfFile(first)), 0)
INTERPOSE(opendir, FAILS(kDescriptors, opendir, NameOfFile(first)), 0)
INTERPOSE(scandir, FAILS(kDescriptors, scandir, NameOfFile(first)), -1)
INTERPOSE(scandir64, FAILS(kDescriptors, scandir, NameOfFile(first)), -1)
INTERPOSE(socket, FAILS(kDescriptors, socket, CALLER), -1)
INTERPOSE(socketpair, FAILS(kDescriptors, socketpair, CALLER), -1)
INTERPOSE(accept4, FAILS(kDescriptors, accept4, CALLER), -1)
INTERPOSE(pipe2, FAILS(kDescriptors, pipe2, CALLER), -1)
INTERPOSE(eventfd, FAILS(kDescriptors, eventfd, CALLER), -1)
INTERPOSE(epoll_create1, FAILS(kDescriptors, epoll_create1, CALLER), -1)
INTERPOSE(fcntl, static_cast<int>(second) == F_DUPFD_CLOEXEC && FAILS(kDescriptors, fcntl, CALLER), -1)
INTERPOSE(fcntl64, static_cast<int>(second) == F_DUPFD_CLOEXEC && FAILS(kDescriptors, fcntl, CALLER), -1)
INTERPOSE(pthread_create, FAILS(kThreads, pthread_create, CALLER), EAGAIN)
INTERPOSE(fork, FAILS(kThreads, fork, CALLER), -1)
INTERPOSE(mmap, FAILS_IN_ADDON(mmap), -1)
INTERPOSE(mmap64, FAILS_IN_ADDON(mmap), -1)
INTERPOSE(aligned_alloc, FAILS_IN_ADDON(aligned_alloc), 0)

// `syscall` has seven arguments. A call of io_uring_enter needs memory only if it submits a request.
extern "C" long syscall(long number, ...) noexcept {
  static const auto real = reinterpret_cast<long (*)(long, ...)>(dlsym(RTLD_NEXT, "syscall"));
  va_list list;
  va_start(list, number);
  long given[6];
  for (long& argument : given) argument = va_arg(list, long);
  va_end(list);
  if (number == SYS_io_uring_setup && FAILS(kDescriptors, io_uring_setup, CALLER)) return -1;
  const bool submits = number == SYS_io_uring_enter && static_cast<int>(given[1]) > 0;
  if (submits && FAILS_IN_ADDON(io_uring_enter)) return -1;
  return real(number, given[0], given[1], given[2], given[3], given[4], given[5]);
}
