#!/usr/bin/env bash
# After `SORT set BY pattern ALPHA LIMIT … STORE list`, a Redis replica has other members in the list than its master, if members have
# equal weights. Neither server reports anything.
#
# Seen with Redis 8.8.0 and Valkey 9.1.0 (conda-forge), a set of 200 members without weights, and LIMIT 0 3. One run of Redis gave:
#   with ALPHA     master m150 m177 m112, replica m172 m79 m72
#   without ALPHA  both m0 m1 m10
# The command is replicated as it is, and each server sorts for itself. Without ALPHA, members with equal weights are ordered by their own
# bytes. With ALPHA they are not, and their order comes from the set's hash table, whose seed differs in each process.
# Why it matters: the stream for replicas is commonly taken to be free of chance, since SPOP, scripts and expiry are rewritten for it. Whoever
# keeps that stream as a log, or promotes a replica, gets another value than clients have read.
#
# Needs micromamba. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$folder"' EXIT
status=0
for package in redis=8.8.0 valkey=9.1.0; do
  name=${package%=*}
  micromamba create --yes --quiet --prefix "$folder/$name" --channel conda-forge "$name-server=${package#*=}" > /dev/null
  bin=$folder/$name/bin/$name
  port=$((20000 + RANDOM % 10000))
  for role in master replica; do mkdir "$folder/$name-$role"; done
  "$bin-server" --dir "$folder/$name-master" --save '' --bind 127.0.0.1 --port "$port" --repl-diskless-sync-delay 0 > /dev/null &
  "$bin-server" --dir "$folder/$name-replica" --save '' --bind 127.0.0.1 --port "$((port + 1))" --replicaof 127.0.0.1 "$port" > /dev/null &
  master() { "$bin-cli" -p "$port" "$@"; }
  replica() { "$bin-cli" -p "$((port + 1))" "$@"; }
  until replica info replication 2> /dev/null | grep -q master_link_status:up; do sleep 0.1; done
  master > /dev/null <<COMMANDS
sadd members $(seq -f 'm%g' -s ' ' 0 199)
sort members by weight_* alpha limit 0 3 store with
sort members by weight_* limit 0 3 store without
wait 1 0
COMMANDS
  for list in with without; do
    first=$(master lrange "$list" 0 -1 | paste -sd' ')
    second=$(replica lrange "$list" 0 -1 | paste -sd' ')
    echo "$package $list ALPHA: master $first, replica $second"
    if [ "$list" = with ]; then [ "$first" != "$second" ] || status=1; else [ "$first" = "$second" ] || status=1; fi
  done
done
exit "$status"
