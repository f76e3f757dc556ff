#!/usr/bin/env bash
# Linux 7.3, ext4 made with `-O inline_data`: statx (STATX_DIOALIGN) says "no direct I/O" for a file of a few bytes, because
# it lies in its inode. An empty file and a large one beside it have direct I/O, and all three open with O_DIRECT.
#
# Seen:    empty: 512, tiny: 0, large: 512
# Matters: a program that asks about its lock file, which holds a process id, concludes that the file system has no direct
#          I/O. It has to ask about an empty file.
# Needs root, and mounts in a namespace of its own. Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
mkdir disk
mkfs.ext4 -q -O inline_data image 16M >/dev/null
cat >ask.py <<'PY'
import ctypes, os, struct

def alignment(name, size):
    with open(f'disk/{name}', 'wb') as file:
        file.write(b'x' * size)
    answer = ctypes.create_string_buffer(256)
    descriptor = os.open(f'disk/{name}', os.O_RDONLY | os.O_DIRECT)
    AT_EMPTY_PATH, STATX_DIOALIGN = 0x1000, 0x2000
    assert ctypes.CDLL(None).statx(descriptor, b'', AT_EMPTY_PATH, STATX_DIOALIGN, answer) == 0
    return f"{name}: {struct.unpack_from('I', answer, 0x9c)[0]}"

print(alignment('empty', 0), alignment('tiny', 5), alignment('large', 8192), sep=', ')
PY
seen=$(unshare --mount sh -c 'mount -o loop image disk && python3 ask.py')
echo "$seen"
[ "$seen" = 'empty: 512, tiny: 0, large: 512' ]
