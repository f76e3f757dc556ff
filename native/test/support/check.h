// A minimal test framework. TEST registers a named function, and the CHECK macros abort on failure. The program prints
// "ok - NAME" for each test that passes, and "not ok - FILE:LINE: REASON" for the first failed check.
#ifndef SCRIPTORIUM_TEST_CHECK_H_
#define SCRIPTORIUM_TEST_CHECK_H_

#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <sstream>
#include <string>
#include <vector>

namespace scriptorium::test {

struct Test {
  const char* sentence;
  void (*run)();
  std::string file;
};

inline std::vector<Test>& Tests() {
  static std::vector<Test> tests;
  return tests;
}

struct Register {
  Register(const char* sentence, void (*run)(), const char* file = __builtin_FILE()) {
    Tests().push_back({sentence, run, file});
  }
};

// A failed check ends the program, because later checks would run on a broken state.
[[noreturn]] inline void Fail(const char* file, int line, const std::string& what) {
  std::printf("not ok - %s:%d: %s\n", file, line, what.c_str());
  std::fflush(stdout);
  std::abort();
}

// Tests that loop over many cases run every nth case. The default is 1, and the environment variable STRIDE raises it
// for slow sanitizer builds.
inline size_t Stride() {
  const char* stride = std::getenv("STRIDE");
  return stride == nullptr ? 1 : std::strtoul(stride, nullptr, 10);
}

template <typename T>
std::string Text(const T& value) {
  std::ostringstream out;
  out << value;
  return out.str();
}

}  // namespace scriptorium::test

#define SCRIPTORIUM_JOIN2(a, b) a##b
#define SCRIPTORIUM_JOIN(a, b) SCRIPTORIUM_JOIN2(a, b)
#define TEST(sentence)                                                                                              \
  static void SCRIPTORIUM_JOIN(Test, __LINE__)();                                                                   \
  static const scriptorium::test::Register SCRIPTORIUM_JOIN(register_, __LINE__)(sentence,                          \
                                                                                 SCRIPTORIUM_JOIN(Test, __LINE__)); \
  static void SCRIPTORIUM_JOIN(Test, __LINE__)()

#define CHECK(condition)                                                                   \
  do {                                                                                     \
    if (!(condition)) scriptorium::test::Fail(__FILE__, __LINE__, "expected " #condition); \
  } while (false)

#define CHECK_EQUAL(actual, expected)                                                                               \
  do {                                                                                                              \
    const auto actual_value = (actual);                                                                             \
    const auto expected_value = (expected);                                                                         \
    if (!(actual_value == expected_value)) {                                                                        \
      scriptorium::test::Fail(__FILE__, __LINE__,                                                                   \
                              std::string(#actual " is ") + scriptorium::test::Text(actual_value) + ", expected " + \
                                  scriptorium::test::Text(expected_value));                                         \
    }                                                                                                               \
  } while (false)

#define CHECK_OK(status)                                                                             \
  do {                                                                                               \
    const auto checked_status = (status);                                                            \
    if (!checked_status.ok()) scriptorium::test::Fail(__FILE__, __LINE__, checked_status.message()); \
  } while (false)

#define CHECK_CODE(status, expected)                                                                 \
  do {                                                                                               \
    const auto checked_status = (status);                                                            \
    if (checked_status.code() != (expected)) {                                                       \
      scriptorium::test::Fail(__FILE__, __LINE__,                                                    \
                              std::string(#status " is ") + CodeName(checked_status.code()) + " (" + \
                                  checked_status.message() + "), expected " + CodeName(expected));   \
    }                                                                                                \
  } while (false)

// programs.sh builds several test files into one binary. It runs the tests of the file that matches its program name.
int main() {
  const std::string file = std::string("/") + program_invocation_short_name + ".cc";
  int status = 1;
  for (const auto& test : scriptorium::test::Tests()) {
    if (!test.file.ends_with(file)) continue;
    test.run();
    status = 0;
    std::printf("ok - %s\n", test.sentence);
    std::fflush(stdout);
  }
  return status;
}

#endif  // SCRIPTORIUM_TEST_CHECK_H_
