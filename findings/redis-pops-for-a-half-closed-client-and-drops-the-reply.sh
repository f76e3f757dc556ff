#!/usr/bin/env bash
# A client that is blocked in `BRPOP` and closes its sending side can lose an element, although it goes on reading: the server pops
# the element for it, and sends nothing.
#
# Seen with Redis 8.8.0 and Valkey 9.1.0 (conda-forge), when the server finds an `LPUSH` and the end of the blocked client's input in
# one turn of its event loop. Here the server is held with SIGSTOP to arrange that. Both gave:
#   LPUSH b':1\r\n', consumer b'', LLEN b':0\r\n'
# Why it matters: a half-close looks like the safe way for a proxy or a consumer to give up a blocking pop, since a reply that is on
# its way can still be read. Under load it loses jobs.
#
# Needs micromamba and python3. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$folder"' EXIT
for package in redis=8.8.0 valkey=9.1.0; do
  name=${package%=*}
  micromamba create --yes --quiet --prefix "$folder/$name" --channel conda-forge "$name-server=${package#*=}" > /dev/null
  "$folder/$name/bin/$name-server" --dir "$folder" --save '' --port 0 --unixsocket "$folder/$name.sock" > /dev/null &
  until [ -S "$folder/$name.sock" ]; do sleep 0.1; done
  python3 - "$folder/$name.sock" "$!" "$package" <<'PYTHON'
import os, signal, socket, sys, time
path, server, package = sys.argv[1], int(sys.argv[2]), sys.argv[3]
consumer, producer = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)
for client in (consumer, producer): client.connect(path)
consumer.sendall(b'BRPOP jobs 0\r\n')
time.sleep(0.3)
os.kill(server, signal.SIGSTOP)
time.sleep(0.1)
producer.sendall(b'LPUSH jobs one\r\n')
consumer.shutdown(socket.SHUT_WR)
os.kill(server, signal.SIGCONT)
pushed, got = producer.recv(99), consumer.recv(99)
producer.sendall(b'LLEN jobs\r\n')
left = producer.recv(99)
print(f'{package}: LPUSH {pushed}, consumer {got}, LLEN {left}')
sys.exit((pushed, got, left) != (b':1\r\n', b'', b':0\r\n'))
PYTHON
done
