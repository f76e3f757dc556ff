#!/usr/bin/env bash
# An `XADD … IDMP` that Redis finds to be a duplicate adds nothing, but is propagated all the same, and with `*` for its id.
#
# Seen with Redis 8.8.0 (conda-forge). After the same command twice, the stream has one entry, and the append-only file has
#   xadd orders idmp shop 1 <id> item tea
#   xadd orders idmp shop 1 * item tea
# Why it matters: whoever replays this decides again whether it is a duplicate. If it has forgotten the producer's id by then, or
# if the option is stripped, it adds an entry that never existed, with an id from its own clock.
#
# Needs micromamba. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$folder"' EXIT
micromamba create --yes --quiet --prefix "$folder/redis" --channel conda-forge redis-server=8.8.0 > /dev/null
ask() { "$folder/redis/bin/redis-cli" -s "$folder/$1.sock" "${@:2}"; }
start() {
  "$folder/redis/bin/redis-server" --dir "$folder" --save '' --port 0 --unixsocket "$folder/$1.sock" "${@:2}" > /dev/null &
  until [ "$(ask "$1" ping 2> /dev/null)" = PONG ]; do sleep 0.1; done
}
start first --appendonly yes --appendfsync always
ask first xadd orders idmp shop 1 "*" item tea
ask first xadd orders idmp shop 1 "*" item tea
written=$(tr -d "\r" < "$folder"/appendonlydir/appendonly.aof.1.incr.aof | grep -vE "^[*$][0-9]" | paste -sd" ")
echo "$(ask first xlen orders) entry; written: $written"
[ "$(ask first xlen orders)" = 1 ] && [[ $written == *"xadd orders idmp shop 1 * item tea" ]]
