#!/bin/bash
# Process 1 of a host, in namespaces of its own. Usage: boot.sh NAME FOLDER KEYS with-node|without-node
# The root is this machine's, under an overlay: what the host changes lands in FOLDER/memory/changes and nowhere else.
set -eu
name=$1 folder=$2 keys=$3 node=$4
root=$folder/root

hostname "$name"
mount -t overlay overlay -o "lowerdir=/,upperdir=$folder/memory/changes,workdir=$folder/memory/work" "$root"
mkdir -p "$root/mnt/nvme"
mount --bind "$folder/disk" "$root/mnt/nvme"
mount --rbind /dev "$root/dev"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
for place in tmp var/tmp dev/shm; do mount -t tmpfs tmpfs "$root/$place"; done
mount --bind "$folder/memory/home" "$root/root"
mount -t sysfs -o ro sysfs "$root/sys"
mount -t proc proc "$root/proc"

# What would act on the whole machine is read-only.
for part in sys sysrq-trigger; do [ ! -e "/proc/$part" ] || mount --bind -o ro "$root/proc/$part" "$root/proc/$part"; done
cat /proc/sys/kernel/random/uuid >"$folder/boot_id"
mount --bind "$folder/boot_id" "$root/proc/sys/kernel/random/boot_id"

rm -f "$root"/usr/{,local/}bin/{node,nodejs,npm,npx} "$root/usr/sbin/reboot"
printf '#!/bin/sh\nkill -TERM 1\n' >"$root/usr/sbin/reboot"
chmod +x "$root/usr/sbin/reboot"
[ "$node" = without-node ] || {
  touch "$root/usr/bin/node"
  mount --bind -o ro "$keys/node" "$root/usr/bin/node"
}
mkdir -p "$root/run/sshd" "$root/run/machine"
cp "$keys"/{host,user.pub,sshd_config} "$root/run/sshd"
cd "$root"
pivot_root . run/machine
umount --lazy /run/machine
cd /
trap 'echo Rebooting >&2; exit' TERM
env -i /usr/sbin/sshd -D -e -f /run/sshd/sshd_config &
# While it waits, the shell collects orphans, as process 1 must.
wait
