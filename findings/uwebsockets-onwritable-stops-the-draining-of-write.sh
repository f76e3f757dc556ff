#!/usr/bin/env bash
# uWebSockets.js (uwebsockets 3.0.6 from npm, Node.js 20): `res.write` queues what the kernel does not take, and the library sends
# that queue by itself, until an `onWritable` handler is set. From then on the handler is called once, with most of the queue still
# unsent, and the rest stays where it is until the next `write`. So `onWritable` is not the `drain` of Node's streams.
#
# Seen:    without a handler:                 16 of 16 MiB
#          with a handler that returns true:   3 of 16 MiB
#          with one that writes an empty line: 16 of 16 MiB
# Matters: the last server-sent event never reaches a reader that was slow once; and a server that writes its next page whenever
#          the handler is called queues without bound.
# Installs a third party's copy of the library, the one that the checkout pins, and not its makers' release: see SECURITY.md.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm init -y >/dev/null
npm install --silent --no-audit --no-fund uwebsockets@3.0.6
cat >try.cjs <<'JS'
const { get } = require('node:http');
const uws = require('uwebsockets');
const MIB = 1024 * 1024;

/** Resolves to the MiB that a client has after two seconds. */
const received = (handler) =>
  new Promise((resolve) => {
    const app = uws.App().get('/', (response) => {
      response.onAborted(() => {});
      response.write(new Uint8Array(16 * MIB));
      if (handler !== null) response.onWritable(() => handler(response));
    });
    app.listen('127.0.0.1', 0, (listening) => {
      let bytes = 0;
      get(`http://127.0.0.1:${uws.us_socket_local_port(listening)}/`, (it) => it.on('data', (chunk) => (bytes += chunk.length)));
      setTimeout(() => resolve(Math.floor(bytes / MIB)), 2000);
    });
  });

const writeLine = (response) => {
  let isTaken;
  response.cork(() => (isTaken = response.write('\n')));
  return isTaken;
};

Promise.all([null, () => true, writeLine].map(received)).then(([without, idle, writing]) => {
  console.log(`without a handler: ${without} MiB; one that returns true: ${idle} MiB; one that writes: ${writing} MiB`);
  process.exit(without === 16 && idle < 16 && writing === 16 ? 0 : 1);
});
JS
node try.cjs
