// Finds out what kind of file system and disk a directory is on, and fills in a Volume (file.h). The journal uses the
// result to choose how it writes, and to refuse or warn about storage that loses synced data in a power cut.
//
// A running program cannot test what would survive a power cut, so this file decides by the type of the file system and
// its mount options. It also reports whether a write with the flag RWF_DSYNC is known to be durable without an fsync.
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <filesystem>
#include <fstream>

#include "base/aligned_buffer.h"
#include "base/little_endian.h"
#include "io/descriptor.h"
#include "io/file.h"
#include "io/mount.h"

namespace scriptorium {
namespace {

// Returns the name for a magic number from statfs(2), or the number in hexadecimal if it is unknown.
std::string FileSystemName(long type) {
  switch (static_cast<uint32_t>(type)) {
    case 0xEF53:
      return "ext4";
    case 0x58465342:
      return "xfs";
    case 0x9123683E:
      return "btrfs";
    case 0x01021994:
      return "tmpfs";
    case 0x858458F6:
      return "ramfs";
    case 0x794C7630:
      return "overlay";
    case 0x65735546:
      return "fuse";
    case 0x6969:
      return "nfs";
    case 0x2FC12FC1:
      return "zfs";
    case 0xF2F52010:
      return "f2fs";
    default: {
      char text[16];
      snprintf(text, sizeof text, "0x%x", static_cast<uint32_t>(type));
      return text;
    }
  }
}

std::string FileSystemOf(const std::string& path) {
  struct statfs info {};
  return statfs(path.c_str(), &info) == 0 ? FileSystemName(info.f_type) : "";
}

bool IsMemory(const std::string& file_system) { return file_system == "tmpfs" || file_system == "ramfs"; }

// Returns the alignment that direct I/O needs in `directory`: 0 if direct I/O is not supported, and nullopt if the
// kernel does not say. `tiny_file` is a small open file in that directory.
//
// With the feature `inline_data`, ext4 stores a tiny file in its inode. Such a file does not support direct I/O,
// although other files do (Linux 7.3). In that case, this function asks about an empty temporary file instead.
std::optional<uint32_t> DirectAlignmentIn(const std::string& directory, int tiny_file) {
  const std::optional<uint32_t> alignment = DirectAlignment(tiny_file);
  int flags = 0;
  if (alignment != 0 || ioctl(tiny_file, FS_IOC_GETFLAGS, &flags) != 0 || (flags & FS_INLINE_DATA_FL) == 0) {
    return alignment;
  }
  const Descriptor empty = OpenDescriptor(AT_FDCWD, directory, O_TMPFILE | O_WRONLY, 0600);
  return empty.number() < 0 ? std::nullopt : DirectAlignment(empty.number());
}

// Returns true if the file is stored on a block device. The test is whether the file system can list the file's
// extents: ext4, XFS, btrfs and f2fs can, tmpfs and FUSE cannot. An overlay passes the request to the file system below
// it.
bool LiesOnDevice(int descriptor) {
  fiemap extents{};
  extents.fm_length = FIEMAP_MAX_OFFSET;
  return ioctl(descriptor, FS_IOC_FIEMAP, &extents) == 0;
}

// Marks the volume as one that loses its files in a power cut.
void MarkVolatile(Volume* volume, std::string reason) {
  volume->forgets = true;
  volume->durability_warning = std::move(reason);
}

// Removes the backslashes before commas and colons in a mount option's path. Only some kernels add them.
std::string Unescaped(const std::string& path) {
  std::string plain;
  for (size_t at = 0; at < path.size(); ++at) {
    if (path[at] == '\\' && at + 1 < path.size()) ++at;
    plain.push_back(path[at]);
  }
  return plain;
}

// Returns a warning unless the file system is known to keep what was synced, or else an empty string.
//
// A FUSE server may drop a sync, or keep files of its own that no sync reaches. gocryptfs 2.3 has such a file in each
// folder, and loses a new folder in a power cut although the folder and its parent were synced.
std::string WarnAboutType(const std::string& file_system, const std::optional<Mount>& mount) {
  if (file_system != "fuse" && !file_system.starts_with("0x")) return "";
  return (mount ? mount->type : file_system) + " is not a file system that is known to keep synced data in a power cut";
}

// Describes an overlay file system, as containers use. Its durability is that of its upper directory, which takes the
// writes. `descriptor` is an open file in the overlay.
void DescribeOverlay(int descriptor, const std::optional<Mount>& mount, Volume* volume) {
  // The mount option "volatile" turns off syncs. Newer kernels show this option as "fsync=volatile".
  if (mount && (mount->Has("volatile") || mount->Has("fsync=volatile"))) {
    MarkVolatile(volume, "the overlay is mounted with the option `volatile`, so it never syncs");
    return;
  }
  volume->syncs_writes = LiesOnDevice(descriptor);
  if (volume->syncs_writes) return;
  std::string upper = mount ? mount->Value("upperdir").value_or("") : "";
  if (FileSystemOf(upper).empty()) upper = Unescaped(upper);
  const std::string under = upper.empty() ? "" : FileSystemOf(upper);
  const std::string named = upper.empty() ? "" : " (" + upper + ")";
  if (IsMemory(under)) {
    MarkVolatile(volume, "the overlay is backed by " + under + named + ", which keeps files only in memory");
  } else if (under.empty() || under == "overlay") {
    // The upper directory is not visible to this process, as is usual in a container, so its file system is unknown.
    // LiesOnDevice() has found no block device, so assume that the upper directory is in memory.
    MarkVolatile(volume, "the overlay does not appear to be backed by a disk" + named);
  } else if (std::string warning = WarnAboutType(under, std::nullopt); !warning.empty()) {
    volume->durability_warning = "the overlay is backed by " + under + named + ", and " + warning;
  }
}

// Returns the device number of the mount's disk, as "major:minor". btrfs reports a virtual number with the major 0. In
// that case the number comes from the device file that was mounted.
std::string DeviceOf(const Mount& mount) {
  struct stat info {};
  if (!mount.device.starts_with("0:") || stat(mount.source.c_str(), &info) != 0 || !S_ISBLK(info.st_mode)) {
    return mount.device;
  }
  return std::to_string(major(info.st_rdev)) + ":" + std::to_string(minor(info.st_rdev));
}

// Returns a warning if a power cut may lose synced data on this mount, or else an empty string. Such a mount is not
// refused, because it may still be safe. For example, a disk with a battery-backed cache needs no write barriers.
std::string WarnAbout(const Mount& mount) {
  if (mount.Has("nobarrier") || mount.Has("barrier=0") || mount.Has("fsync_mode=nobarrier")) {
    return mount.type + " is mounted without barriers, so a power cut loses the data in the disk's cache";
  }
  const std::string device = "/sys/dev/block/" + DeviceOf(mount);
  std::string backing;
  std::ifstream file(device + "/loop/backing_file");
  if (std::getline(file, backing) && IsMemory(FileSystemOf(backing))) {
    return "the disk is a file in memory (" + backing + ")";
  }
  std::error_code error;
  const std::string name = std::filesystem::read_symlink(device, error).filename();
  if (name.starts_with("ram") || name.starts_with("zram")) return "the device is a RAM disk (" + name + ")";
  return "";
}

}  // namespace

std::optional<uint32_t> DirectAlignment(int descriptor) {
  constexpr unsigned kDirectAlignmentMask = 0x2000;  // STATX_DIOALIGN, a name that old C headers lack.
  std::array<uint8_t, 256> answer{};
  if (syscall(SYS_statx, descriptor, "", AT_EMPTY_PATH, kDirectAlignmentMask, answer.data()) != 0) return std::nullopt;
  if ((Load<uint32_t>(answer.data()) & kDirectAlignmentMask) == 0) return std::nullopt;
  // These are the fields stx_dio_mem_align and stx_dio_offset_align of struct statx.
  const auto memory = Load<uint32_t>(answer.data() + 0x98);
  const auto offset = Load<uint32_t>(answer.data() + 0x9c);
  return offset == 0 ? 0 : std::max(memory, offset);
}

Result<Volume> DescribeVolume(const std::string& directory) {
  Volume volume;
  struct statfs info {};
  if (statfs(directory.c_str(), &info) != 0) return FromErrno(errno, "describe", directory);
  volume.file_system = FileSystemName(info.f_type);
  // Rule out memory file systems first. On recent kernels they would pass the O_DIRECT test below, but have no disk.
  if (IsMemory(volume.file_system)) {
    MarkVolatile(&volume, volume.file_system + " keeps files only in memory");
    return volume;
  }
  const std::string probe = directory + "/LOCK";
  const int flags = O_RDONLY | O_NOFOLLOW | O_NONBLOCK;
  const Descriptor plain = OpenDescriptor(AT_FDCWD, probe, flags);
  if (plain.number() < 0) return FromErrno(errno, "open", probe);
  const std::optional<Mount> mount = MountOf(plain.number());
  volume.durability_warning = WarnAboutType(volume.file_system, mount);
  if (mount && volume.durability_warning.empty()) volume.durability_warning = WarnAbout(*mount);
  if (volume.file_system == "overlay") {
    DescribeOverlay(plain.number(), mount, &volume);
    if (volume.forgets) return volume;
  } else {
    // Only these file systems are known to sync a write that has the flag RWF_DSYNC. FUSE, for example, does not sync
    // such a write if it is submitted through io_uring, or if the server uses direct_io (Linux 6.18, libfuse 3.14).
    volume.syncs_writes = volume.file_system == "ext4" || volume.file_system == "xfs" || volume.file_system == "btrfs";
  }
  const Descriptor direct = OpenDescriptor(AT_FDCWD, probe, flags | O_DIRECT);
  if (direct.number() < 0) {
    if (errno == EINVAL) return volume;
    return FromErrno(errno, "open", probe);
  }
  const std::optional<uint32_t> alignment = DirectAlignmentIn(directory, direct.number());
  volume.direct = alignment != 0;
  volume.alignment = std::max<uint32_t>(volume.alignment, alignment.value_or(0));
  if (volume.direct && !volume.syncs_writes && volume.alignment <= kMaxAlignment) {
    // mergerfs 2.33 opens a file for direct I/O, and then refuses to read or write it.
    AlignedBuffer bytes(volume.alignment, volume.alignment);
    volume.direct = pread(direct.number(), bytes.data(), bytes.size(), 0) >= 0 || errno != EINVAL;
  }
  if (volume.direct && alignment) volume.read_alignment = std::max<uint32_t>(*alignment, 512);
  return volume;
}

}  // namespace scriptorium
