#!/usr/bin/env bash
# lighttpd as a reverse proxy with mod_deflate passes on a body that broke off as a whole answer, despite its Content-Length.
#
# Seen with lighttpd 1.4.69 of Debian 12. The backend announces 2,000,000 bytes, and its connection ends after 600,000:
#   not compressed: the client gets an error
#   compressed: 200 with 600000 bytes
#   compressed, no-transform: 200 with 600000 bytes
#   Content-Encoding: identity: the client gets an error
# Why it matters: a length is the usual way to let a client notice that a backend died within an answer. With compression, lighttpd
# writes a new length for what it has, and `Cache-Control: no-transform` does not stop it. Naming an encoding does.
#
# Needs node, and Debian 12 with the libraries that lighttpd depends on. Exits 1 if the behaviour has changed.
set -euo pipefail

folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
apt-get download -qq lighttpd=1.4.69-1 lighttpd-mod-deflate=1.4.69-1 2>/dev/null
for package in ./*.deb; do dpkg -x "$package" root; done
node --input-type=module <<'JS'
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';

const CASES = [
  ['not compressed', { 'content-type': 'application/octet-stream' }, 'the client gets an error'],
  ['compressed', {}, '200 with 600000 bytes'],
  ['compressed, no-transform', { 'cache-control': 'no-transform' }, '200 with 600000 bytes'],
  ['Content-Encoding: identity', { 'content-encoding': 'identity' }, 'the client gets an error'],
];
const listening = async (server) => (await once(server.listen(0, '127.0.0.1'), 'listening'), server);
const backend = await listening(
  createServer(({ url }, answer) => {
    answer.writeHead(200, { 'content-type': 'text/plain', 'content-length': 2_000_000, ...CASES[url.slice(1)][1] });
    answer.write('x'.repeat(600_000), () => answer.socket.end());
  }),
);
const spare = await listening(createServer());
const { port } = spare.address();
await once(spare.close(), 'close');
writeFileSync('proxy.conf', `server.document-root = var.CWD
  server.upload-dirs = (var.CWD)
  server.bind = "127.0.0.1"
  server.port = ${port}
  server.modules = ("mod_proxy", "mod_deflate")
  deflate.mimetypes = ("text/plain")
  deflate.allowed-encodings = ("gzip")
  proxy.server = ("" => (("host" => "127.0.0.1", "port" => ${backend.address().port})))\n`);
const proxy = spawn('root/usr/sbin/lighttpd', ['-D', '-f', 'proxy.conf', '-m', 'root/usr/lib/lighttpd'], { stdio: 'ignore' });
while (!(await fetch(`http://127.0.0.1:${port}/0`).catch(() => null))) await sleep(100);
let isSame = true;
for (const [at, [name, , expected]] of CASES.entries()) {
  const answer = await fetch(`http://127.0.0.1:${port}/${at}`);
  const seen = await answer.text().then(
    ({ length }) => `${answer.status} with ${length} bytes`,
    () => 'the client gets an error',
  );
  console.log(`${name}: ${seen}`);
  isSame &&= seen === expected;
}
proxy.kill();
console.log(isSame ? 'as described' : 'this has changed');
process.exit(isSame ? 0 : 1);
JS
