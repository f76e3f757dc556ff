#!/usr/bin/env bash
# A replica judges `HPERSIST` by its own clock. If it lags until the field's former time has passed, it loses the field.
#
# Seen with Redis 8.8.0 (conda-forge), and a replica that is stopped for a second: `master: ann, replica: `. Neither reports anything.
# Why it matters: for keys, a replica ignores expiry in what its master sends, so `PERSIST` is safe however late it comes. For
# fields that does not hold, and a promoted replica lacks a field that has no time to live.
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
second=$!
until ask second info replication | grep -q master_link_status:up; do sleep 0.1; done
printf "hset seats s1 ann s2 bob\nwait 1 0\n" | ask first > /dev/null
kill -STOP "$second"
printf "hpexpire seats 500 fields 1 s1\nhpersist seats fields 1 s1\n" | ask first > /dev/null
sleep 1
kill -CONT "$second"
printf "set done 1\nwait 1 0\n" | ask first > /dev/null
echo "master: $(ask first hget seats s1), replica: $(ask second hget seats s1)"
[ "$(ask first hget seats s1)" = ann ] && [ -z "$(ask second hget seats s1)" ]
