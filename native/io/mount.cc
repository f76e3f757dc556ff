// Parses the kernel's list of mounts in /proc/self/mountinfo (mount.h).
#include "io/mount.h"

#include <charconv>
#include <fstream>

namespace scriptorium {
namespace {

std::optional<uint64_t> ToNumber(std::string_view digits) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
  if (error != std::errc() || end != digits.data() + digits.size()) return std::nullopt;
  return number;
}

// Removes the text up to and including the first `separator` from `rest`, and returns the text before the separator.
std::string_view Next(std::string_view* rest, char separator) {
  const size_t end = rest->find(separator);
  const std::string_view part = rest->substr(0, end);
  rest->remove_prefix(end == std::string_view::npos ? rest->size() : end + 1);
  return part;
}

bool IsOctal(char digit) { return digit >= '0' && digit <= '7'; }

// Decodes octal escapes, such as "\040" for a space. A backslash that begins no valid escape is kept as it is.
std::string Unescape(std::string_view text) {
  std::string plain;
  for (size_t at = 0; at < text.size(); ++at) {
    const std::string_view digits = text.substr(at + 1, 3);
    if (text[at] == '\\' && digits.size() == 3 && digits[0] <= '3' && IsOctal(digits[0]) && IsOctal(digits[1]) &&
        IsOctal(digits[2])) {
      plain.push_back(static_cast<char>((digits[0] - '0') << 6 | (digits[1] - '0') << 3 | (digits[2] - '0')));
      at += digits.size();
    } else {
      plain.push_back(text[at]);
    }
  }
  return plain;
}

// Returns the id of the mount that holds an open file. The id is read from /proc/self/fdinfo, because statx reports it
// only on newer kernels.
std::optional<uint64_t> MountNumberOf(int descriptor) {
  constexpr std::string_view kLabel = "mnt_id:";
  std::ifstream lines("/proc/self/fdinfo/" + std::to_string(descriptor));
  for (std::string line; std::getline(lines, line);) {
    if (line.compare(0, kLabel.size(), kLabel) != 0) continue;
    std::string_view value = std::string_view(line).substr(kLabel.size());
    while (!value.empty() && (value.front() == '\t' || value.front() == ' ')) value.remove_prefix(1);
    return ToNumber(value);
  }
  return std::nullopt;
}

}  // namespace

bool Mount::Has(std::string_view option) const {
  for (std::string_view rest = options; !rest.empty();) {
    if (Next(&rest, ',') == option) return true;
  }
  return false;
}

std::optional<std::string> Mount::Value(std::string_view name) const {
  for (std::string_view rest = options; !rest.empty();) {
    std::string_view value = Next(&rest, ',');
    if (Next(&value, '=') == name) return Unescape(value);
  }
  return std::nullopt;
}

// The fields of a line are separated by spaces (see proc(5)):
//   id parent-id major:minor root mount-point mount-options [optional fields…] - type source file-system-options
std::optional<Mount> ParseMount(std::string_view line) {
  Mount mount;
  const std::optional<uint64_t> number = ToNumber(Next(&line, ' '));
  if (!number) return std::nullopt;
  mount.number = *number;
  Next(&line, ' ');
  mount.device = Next(&line, ' ');
  for (int skipped = 0; skipped < 3; ++skipped) Next(&line, ' ');
  while (!line.empty() && Next(&line, ' ') != "-") continue;
  mount.type = Next(&line, ' ');
  mount.source = Unescape(Next(&line, ' '));
  mount.options = Next(&line, ' ');
  if (mount.type.empty() || mount.options.empty()) return std::nullopt;
  return mount;
}

std::optional<Mount> MountOf(int descriptor) {
  const std::optional<uint64_t> number = MountNumberOf(descriptor);
  if (!number) return std::nullopt;
  const std::string start = std::to_string(*number) + " ";
  std::ifstream lines("/proc/self/mountinfo");
  // Read one line at a time: the file may have 100,000 lines.
  for (std::string line; std::getline(lines, line);) {
    if (line.compare(0, start.size(), start) == 0) return ParseMount(line);
  }
  return std::nullopt;
}

}  // namespace scriptorium
