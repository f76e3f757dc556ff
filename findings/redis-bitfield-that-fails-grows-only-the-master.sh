#!/usr/bin/env bash
# `BITFIELD … OVERFLOW FAIL` lengthens the string before it finds the overflow. If all its writes fail, it is not replicated.
#
# Seen with Redis 8.8.0 (conda-forge), on a string of one byte: `master: 11, replica: 1`. Neither reports anything.
# Why it matters: a command that has answered nil has changed the value on one server only, and a later `APPEND` lands elsewhere.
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
port=$((20000 + RANDOM % 10000))
start first --bind 127.0.0.1 --port "$port" --repl-diskless-sync-delay 0
start second --replicaof 127.0.0.1 "$port"
until ask second info replication | grep -q master_link_status:up; do sleep 0.1; done
printf "set bits a\nbitfield bits overflow fail incrby u4 80 99\nset done 1\nwait 1 0\n" | ask first > /dev/null
echo "master: $(ask first strlen bits), replica: $(ask second strlen bits)"
[ "$(ask first strlen bits)" = 11 ] && [ "$(ask second strlen bits)" = 1 ]
