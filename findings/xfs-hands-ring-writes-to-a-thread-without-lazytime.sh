#!/usr/bin/env bash
# On XFS, io_uring hands a direct overwrite to a kernel thread whenever it changes the file's modification time, unless
# the file system is mounted `lazytime`.
#
# Seen with Linux 7.3, for 2,048 durable writes of 4 KiB, one after the other:
#   XFS            141 handed over (about one for each clock tick)
#   XFS, lazytime    0
# Why it matters: a log that writes seldom pays two thread switches for most of its writes.
#
# Needs root, a loop device, mkfs.xfs, fio and perf. Exits 1 if the behaviour has changed.
set -euo pipefail
[ -n "${HAS_OWN_MOUNTS:-}" ] || HAS_OWN_MOUNTS=1 exec unshare --mount bash "$0"

folder=$(mktemp -d)
mount -t tmpfs none "$folder"
trap 'umount --lazy "$folder"; rmdir "$folder"' EXIT
mountpoint -q /sys/kernel/tracing || mount -t tracefs none /sys/kernel/tracing
truncate -s 400M "$folder/image"
mkfs.xfs -q "$folder/image"
mkdir "$folder/mount"

handed_over() {
  mount -o "loop,$1" "$folder/image" "$folder/mount"
  dd if=/dev/zero of="$folder/mount/file" bs=1M count=8 oflag=direct conv=fsync status=none
  perf stat -x, -e io_uring:io_uring_queue_async_work fio --name=log --rw=write --ioengine=io_uring --direct=1 \
    --sync=dsync --bs=4k --size=8m --filename="$folder/mount/file" 2>&1 >/dev/null | cut -d, -f1
  umount "$folder/mount"
}

uname -sr
plain=$(handed_over nolazytime)
lazy=$(handed_over lazytime)
echo "writes handed to a thread: $plain, with lazytime $lazy"
if [ "$plain" -gt $((5 * lazy + 5)) ]; then echo "as described"; else echo "this has changed"; exit 1; fi
