// Finds the mount of an open file by its mount id. Unlike a search by path, this works with stacked and bind mounts.
#ifndef SCRIPTORIUM_MOUNT_H_
#define SCRIPTORIUM_MOUNT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace scriptorium {

struct Mount {
  uint64_t number = 0;
  std::string device;   // Major and minor device number, such as "7:0".
  std::string type;     // File system type, such as "ext4" or "fuse.sshfs".
  std::string source;   // Device, such as "/dev/sda1"; an arbitrary name for a file system without one, such as tmpfs.
  std::string options;  // Options of the file system, not of this mount. A space is written as \040.

  bool Has(std::string_view option) const;
  // Returns the unescaped value of the first option with this name.
  std::optional<std::string> Value(std::string_view name) const;
};

// Parses one line of /proc/self/mountinfo; returns nothing if the line is invalid.
std::optional<Mount> ParseMount(std::string_view line);

// Finds the mount of an open file. Returns nothing if the kernel does not tell, for example if /proc is not mounted.
std::optional<Mount> MountOf(int descriptor);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_MOUNT_H_
