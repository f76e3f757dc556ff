#!/usr/bin/env bash
# conda-forge links Node.js against a shared libuv. Node.js 20 asks its own, patched libuv whether io_uring is in use
# (`UvMightBeUsingIoUring` in src/node_credentials.cc). A shared libuv cannot answer, so Node.js 20 refuses `setuid` and
# `seteuid` for good. `UV_USE_IO_URING=0` does not help. Node.js 22.12.0 allows both calls with the same libuv.
#
# Seen:    v20.19.6, shared libuv 1.52.1: setuid ERR_INVALID_STATE, seteuid ERR_INVALID_STATE
#          v22.12.0, shared libuv 1.52.1: setuid ok, seteuid ok
#          The message is "seteuid() disabled: io_uring may be enabled."
# Matters: a server that starts as root and then drops its privileges fails on this build, although it works on a
#          Node.js 20 with the bundled libuv.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
# The script asks for the user that it already has, so it needs no privileges.
cat >user.mjs <<'JS'
function attempt(call) {
  try {
    process[call](process.getuid());
    return `${call} ok`;
  } catch (error) {
    return `${call} ${error.code}`;
  }
}
const kind = process.config.variables.node_shared_libuv ? 'shared' : 'bundled';
console.log(`${process.version}, ${kind} libuv ${process.versions.uv}: ${attempt('setuid')}, ${attempt('seteuid')}`);
JS
for version in 20.19.6 22.12.0; do
  micromamba create --quiet --yes --prefix "$directory/$version" --channel conda-forge "nodejs=$version" libuv=1.52.1 </dev/null >/dev/null
  UV_USE_IO_URING=0 "$version/bin/node" user.mjs | tee -a seen
done
diff seen - <<'END'
v20.19.6, shared libuv 1.52.1: setuid ERR_INVALID_STATE, seteuid ERR_INVALID_STATE
v22.12.0, shared libuv 1.52.1: setuid ok, seteuid ok
END
