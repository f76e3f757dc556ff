#!/usr/bin/env bash
# node-redis' Sentinel client does not hear `+switch-master`. It subscribes to the pattern `switch-master`, without the plus, which
# matches no channel of a Sentinel. It follows a failover only because other events come with it, such as `+slave`.
#
# Seen with node-redis 6.4.0 and Redis 8.8.0 (conda-forge). The client sent:
#   psubscribe switch-master [-+]sdown +slave +sentinel [-+]odown +slave-reconf-done
# A real Sentinel refuses PUBLISH, so the script records the patterns, and lets a plain Redis match them:
#   +switch-master reaches 0 patterns, +slave reaches 1
# Why it matters: `+switch-master` is the one event that says where the master is now. A proxy, an operator or a test
# double that publishes only this moves Jedis and ioredis, and leaves node-redis at the old master.
#
# Needs micromamba and npm. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null; wait; rm -rf "$folder"' EXIT
cd "$folder"
micromamba create --yes --quiet --prefix "$folder/redis" --channel conda-forge redis-server=8.8.0 > /dev/null
npm install --silent --prefix "$folder" redis@6.4.0
port=$((20000 + RANDOM % 10000))
printf 'port %s\nbind 127.0.0.1\nsentinel monitor mymaster 127.0.0.1 %s 1\n' "$((port + 1))" "$port" > sentinel.conf
redis/bin/redis-server --save '' --bind 127.0.0.1 --port "$port" > /dev/null &
redis/bin/redis-server sentinel.conf --sentinel > /dev/null &
until redis/bin/redis-cli -p "$((port + 1))" sentinel master mymaster 2> /dev/null | grep -A1 -x flags | grep -qx master; do sleep 0.1; done

cat > main.mjs <<'PROGRAM'
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { createClient, createSentinel } from 'redis';

const port = Number(process.argv[2]);
let sent = '';
const relay = createServer((client) => {
  client.on('data', (bytes) => (sent += bytes)).on('error', () => {});
  client.pipe(connect(port + 1, '127.0.0.1').on('error', () => {})).pipe(client);
}).listen(0, '127.0.0.1');
await once(relay, 'listening');
await createSentinel({ name: 'mymaster', sentinelRootNodes: [{ host: '127.0.0.1', port: relay.address().port }] }).connect();
const request = sent.split(/^\*\d+\r\n/m).find((text) => /subscribe/i.test(text));
const words = request.split('\r\n').filter((line) => /^[^$]/.test(line));
console.log(words.join(' '));

const plain = () => createClient({ socket: { host: '127.0.0.1', port } }).connect();
await (await plain()).pSubscribe(words.slice(1), () => {});
const publisher = await plain();
const [switched, follows] = [await publisher.publish('+switch-master', ''), await publisher.publish('+slave', '')];
console.log(`+switch-master reaches ${switched} patterns, +slave reaches ${follows}`);
process.exit(switched === 0 && follows === 1 ? 0 : 1);
PROGRAM
node main.mjs "$port"
