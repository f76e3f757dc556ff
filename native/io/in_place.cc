// Turns off copy-on-write for segment files on btrfs, and undoes the sharing of their disk blocks on XFS (in_place.h).
#include "io/in_place.h"

#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/falloc.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>

#include "base/little_endian.h"

namespace scriptorium {
namespace {

// btrfs divides a disk into block groups, and reports one "space" for each kind of group, such as data or metadata.
// This is the maximum number of spaces to request. A file system has only a few.
constexpr uint64_t kMaxSpaces = 32;

uint32_t FileSystemOf(int descriptor) {
  struct statfs info {};
  return fstatfs(descriptor, &info) == 0 ? static_cast<uint32_t>(info.f_type) : 0;
}

// Returns true if btrfs stores file data only once, without mirrors or parity. Only then is it safe to turn off
// copy-on-write (see in_place.h). Returns false if the query fails.
bool KeepsDataOnce(int descriptor) {
  alignas(8) std::array<uint8_t, sizeof(btrfs_ioctl_space_args) + kMaxSpaces * sizeof(btrfs_ioctl_space_info)> bytes{};
  Store<uint64_t>(bytes.data(), kMaxSpaces);
  if (ioctl(descriptor, BTRFS_IOC_SPACE_INFO, bytes.data()) != 0) return false;
  const auto count = Load<uint64_t>(bytes.data() + offsetof(btrfs_ioctl_space_args, total_spaces));
  bool any = false;
  for (uint64_t at = 0; at < count && at < kMaxSpaces; ++at) {
    const auto flags =
        Load<uint64_t>(bytes.data() + sizeof(btrfs_ioctl_space_args) + at * sizeof(btrfs_ioctl_space_info));
    if ((flags & BTRFS_BLOCK_GROUP_DATA) == 0) continue;
    if ((flags & BTRFS_BLOCK_GROUP_PROFILE_MASK & ~uint64_t{BTRFS_BLOCK_GROUP_RAID0}) != 0) return false;
    any = true;
  }
  return any;
}

}  // namespace

void AskForWritesInPlace(int descriptor) {
  if (FileSystemOf(descriptor) != BTRFS_SUPER_MAGIC || !KeepsDataOnce(descriptor)) return;
  int flags = 0;
  if (ioctl(descriptor, FS_IOC_GETFLAGS, &flags) != 0) return;
  // btrfs cannot overwrite compressed data in place, so clear the compression flag, which the file may have inherited.
  flags = (flags & ~FS_COMPR_FL) | FS_NOCOW_FL;
  (void)ioctl(descriptor, FS_IOC_SETFLAGS, &flags);
}

int KeepInPlace(int descriptor, uint64_t bytes) {
  const uint32_t file_system = FileSystemOf(descriptor);
  if (file_system == XFS_SUPER_MAGIC) {
    while (fallocate(descriptor, FALLOC_FL_UNSHARE_RANGE, 0, static_cast<off_t>(bytes)) != 0) {
      // If XFS reports EOPNOTSUPP, its files cannot share disk blocks (reflinks), so there is nothing to unshare.
      if (errno != EINTR) return errno == EOPNOTSUPP ? 0 : errno;
    }
  }
  int flags = 0;
  if (file_system != BTRFS_SUPER_MAGIC || ioctl(descriptor, FS_IOC_GETFLAGS, &flags) != 0) return 0;
  return (flags & FS_NOCOW_FL) == 0 && KeepsDataOnce(descriptor) ? EOPNOTSUPP : 0;
}

}  // namespace scriptorium
