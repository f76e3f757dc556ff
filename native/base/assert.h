// Assertions, which are enabled in every build. A journal that kept writing with a broken invariant could destroy
// acknowledged data. A crash is safer, because recovery is designed for a crash at any instruction.
//
// Assert only what a bug in this code could break. Handle a failed system call as an error. Refuse bad input from a
// disk, a peer or a JavaScript caller with a Status, before it reaches an assertion.
#ifndef SCRIPTORIUM_ASSERT_H_
#define SCRIPTORIUM_ASSERT_H_

#include <cstdio>
#include <cstdlib>

namespace scriptorium {

// Reports a failed assertion on standard error and aborts. It is not inlined, to keep the callers' hot paths small.
[[noreturn, gnu::cold, gnu::noinline]] inline void FailAssertion(const char* invariant, const char* file, int line) {
  std::fprintf(stderr,
               "Assertion failed: %s (%s:%d)\n"
               "This is a bug in Scriptorium. Please report it. The process stops to protect its data, and nothing "
               "that was acknowledged is lost.\n",
               invariant, file, line);
  std::abort();
}

}  // namespace scriptorium

// Aborts the process unless `condition` holds. `invariant` is a string literal that says what should have been true.
#define SCRIPTORIUM_ASSERT(condition, invariant)              \
  (__builtin_expect(static_cast<bool>(condition), 1) ? void() \
                                                     : ::scriptorium::FailAssertion("" invariant, __FILE__, __LINE__))

#endif  // SCRIPTORIUM_ASSERT_H_
