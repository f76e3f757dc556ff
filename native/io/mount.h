// Finds the type and options of the mount that holds an open file. volume.cc uses them to detect mounts on which an
// fsync does not make data durable. The mount is found by its id, because a search by path can pick the wrong one when
// there are bind mounts or several mounts on one path.
#ifndef SCRIPTORIUM_MOUNT_H_
#define SCRIPTORIUM_MOUNT_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace scriptorium {

struct Mount {
  uint64_t number = 0;  // The kernel's mount id.
  std::string device;   // Major and minor device number, such as "7:0".
  std::string type;     // File system type, such as "ext4" or "fuse.sshfs".
  std::string source;   // Device, such as "/dev/sda1". For a file system without a device, such as tmpfs, any name.
  // Comma-separated options of the whole file system, as opposed to those of one mount point. The kernel's escapes are
  // kept, such as \040 for a space.
  std::string options;

  // Returns true if one of the options equals `option`, including any "=value" part.
  bool Has(std::string_view option) const;
  // Returns the unescaped value of the first option with this name.
  std::optional<std::string> Value(std::string_view name) const;
};

// Parses one line of /proc/self/mountinfo; returns nothing if the line is invalid.
std::optional<Mount> ParseMount(std::string_view line);

// Returns the mount of an open file, or nothing if it cannot be determined, for example because /proc is not mounted.
std::optional<Mount> MountOf(int descriptor);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_MOUNT_H_
