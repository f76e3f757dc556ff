#!/usr/bin/env bash
# uWebSockets.js (uwebsockets 3.0.6 from npm, Node.js 20): `ws.end(code, reason)` is documented to close gracefully, and does so as
# long as the kernel has taken everything. Messages that `send` has queued behind a slow reader are dropped by it, without a word on
# either side: `send` had not returned "dropped", the `close` handler of the server gets the code it asked for, and the client sees a
# connection that broke (1006). Ended only once `getBufferedAmount()` is 0, the same link delivers everything.
#
# Seen:    ended at once:        4 of 16 messages, code 1006
#          ended after `drain`: 16 of 16 messages, code 4001
# Matters: the last answer before a refusal or a shutdown is the one that is lost, and only where a client is slow.
# Installs a third party's copy of the library, the one that the checkout pins, and not its makers' release: see SECURITY.md.
# Exits 1 when this has changed.
set -euo pipefail
directory=$(mktemp -d)
trap 'rm -rf "$directory"' EXIT
cd "$directory"
npm init -y >/dev/null
npm install --silent --no-audit --no-fund uwebsockets@3.0.6 ws@8.23.0
cat >try.cjs <<'JS'
const uws = require('uwebsockets');
const { WebSocket } = require('ws');
const MESSAGES = 16;
const DROPPED = 2;

/** Resolves to what a client that reads nothing for half a second gets. */
const lastWords = (waitsForDrain) =>
  new Promise((resolve) => {
    const app = uws.App();
    const endIfDue = (socket) => {
      if (!waitsForDrain || socket.getBufferedAmount() === 0) socket.end(4001, 'enough');
    };
    app.ws('/', {
      maxBackpressure: 64 * 1024 * 1024,
      open(socket) {
        for (let count = 0; count < MESSAGES; count++)
          if (socket.send(new Uint8Array(1024 * 1024), true) === DROPPED) throw new Error('send says that it dropped it');
        endIfDue(socket);
      },
      drain: endIfDue,
    });
    app.listen('127.0.0.1', 0, (listening) => {
      const client = new WebSocket(`ws://127.0.0.1:${uws.us_socket_local_port(listening)}/`);
      let messages = 0;
      client.on('upgrade', ({ socket }) => {
        socket.pause();
        setTimeout(() => socket.resume(), 500);
      });
      client.on('message', () => messages++);
      client.on('error', () => {});
      client.on('close', (code) => resolve({ messages, code }));
    });
  });

(async () => {
  const atOnce = await lastWords(false);
  const drained = await lastWords(true);
  console.log(`ended at once: ${atOnce.messages} of ${MESSAGES} messages, code ${atOnce.code}`);
  console.log(`ended after \`drain\`: ${drained.messages} of ${MESSAGES} messages, code ${drained.code}`);
  const isAsSeen = atOnce.messages < MESSAGES && drained.messages === MESSAGES && drained.code === 4001;
  process.exit(isAsSeen ? 0 : 1);
})();
JS
node try.cjs
