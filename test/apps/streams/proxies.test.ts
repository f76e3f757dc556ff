/**
 * Tests streams behind real reverse proxies. By default, nginx speaks HTTP/1.0 and sends its upstream's name as `Host`.
 * All four change the ETag of a response that they compress. lighttpd completes a chunked body that broke off, and Varnish
 * holds equal requests back until the first is answered.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { userInfo } from 'node:os';
import { describe, type TestContext, test } from 'node:test';
import { stream } from '@durable-streams/client';
import { freePorts } from '../../../src/net/free-ports.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { missing } from '../../harness/missing.ts';
import { writeTree } from '../../harness/temporary.ts';
import { localStreams, TEXT } from './local-streams.ts';

interface ReverseProxy {
  readonly program: string;
  /** Returns the configuration for a proxy that listens on `port`, compresses text, and passes requests to `upstream`. */
  configuration(port: number, upstream: URL): string;
  arguments(directory: string, port: number): string[];
}

const NGINX_PATHS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`);
const nginxWith = (setting: string): ReverseProxy => ({
  program: 'nginx',
  configuration: (
    port,
    { host },
  ) => `daemon off; master_process off; pid nginx.pid; user ${userInfo().username}; events {}
    http {
      access_log off; gzip on; gzip_types text/plain; ${NGINX_PATHS.join(' ')}
      upstream scriptorium { server ${host}; }
      server { listen 127.0.0.1:${port}; location / { proxy_pass http://scriptorium; ${setting} } }
    }`,
  arguments: (directory) => ['-p', directory, '-c', 'proxy.conf', '-e', 'error.log'],
});

const APACHE_MODULES = ['mpm_event', 'authz_core', 'proxy', 'proxy_http', 'filter', 'deflate'];

const PROXIES: Readonly<Record<string, ReverseProxy>> = {
  nginx: nginxWith(''),
  'nginx with HTTP/1.1': nginxWith('proxy_http_version 1.1;'),
  lighttpd: {
    program: 'lighttpd',
    configuration: (port, upstream) => `server.document-root = var.CWD
      server.upload-dirs = (var.CWD)
      server.bind = "127.0.0.1"
      server.port = ${port}
      server.modules = ("mod_proxy", "mod_deflate")
      deflate.mimetypes = ("text/plain")
      deflate.allowed-encodings = ("gzip")
      $HTTP["querystring"] =~ "live=sse" { server.stream-response-body = 1 }
      proxy.server = ("" => (("host" => "127.0.0.1", "port" => ${upstream.port})))\n`,
    arguments: () => ['-D', '-f', 'proxy.conf'],
  },
  Apache: {
    program: 'apache2',
    configuration: (port, { host }) =>
      [
        ...APACHE_MODULES.map((name) => `LoadModule ${name}_module /usr/lib/apache2/modules/mod_${name}.so`),
        ...['ServerName localhost', 'User nobody', 'Group nogroup', 'PidFile apache.pid', 'ErrorLog error.log'],
        ...[`Listen 127.0.0.1:${port}`, 'AddOutputFilterByType DEFLATE text/plain', 'ProxyPreserveHost On'],
        `ProxyPass / http://${host}/\n`,
      ].join('\n'),
    arguments: (directory) => ['-X', '-d', directory, '-f', 'proxy.conf'],
  },
  Varnish: {
    program: 'varnishd',
    configuration: (_, upstream) => `vcl 4.1;
      backend scriptorium { .host = "127.0.0.1"; .port = "${upstream.port}"; }
      sub vcl_backend_response { if (beresp.http.content-type ~ "text/plain") { set beresp.do_gzip = true; } }`,
    arguments: (directory, port) => [
      '-F',
      '-j',
      'none',
      '-n',
      `${directory}/work`,
      '-f',
      `${directory}/proxy.conf`,
      '-a',
      `127.0.0.1:${port}`,
    ],
  },
};

/** Serves streams behind a proxy, and creates the stream at `url`. */
async function behind(context: TestContext, proxy: ReverseProxy) {
  const streams = await localStreams(context);
  const [port] = (await freePorts(1)) as [number];
  const directory = writeTree({ 'proxy.conf': proxy.configuration(port, new URL(streams.url('s'))) });
  const child = spawn(proxy.program, proxy.arguments(directory, port), {
    cwd: directory,
    stdio: 'ignore',
    detached: true,
  });
  context.after(() => process.kill(-child.pid!, 'SIGKILL') && once(child, 'exit'));
  const url = `http://127.0.0.1:${port}/v1/stream/s`;
  await until('the proxy listens', () => fetch(url, { method: 'OPTIONS' }).catch(() => undefined));
  const created = await fetch(url, { method: 'PUT', headers: TEXT });
  assert.deepEqual([created.status, created.headers.get('location')], [201, url]);
  const append = async (body: string, headers = {}): Promise<number> =>
    (await fetch(url, { method: 'POST', headers: { ...TEXT, ...headers }, body })).status;
  return { ...streams, url, append };
}

for (const [name, proxy] of Object.entries(PROXIES))
  describe(`behind ${name}`, { skip: missing(proxy.program) }, () => {
    test('a reader gets all records, or an error', async (context) => {
      const { local, port, url, append } = await behind(context, proxy);
      assert.equal((await fetch(url, { headers: { origin: 'https://other.example' } })).status, 403);
      const records = [...'abcdef'].map((letter) => letter.repeat(600_000));
      for (const record of records) assert.equal(await append(record), 204);
      assert.ok((await (await stream({ url, live: false })).text()) === records.join(''));

      // The records are trimmed once the headers are sent. The proxy must not pass off the partial body as complete.
      const { read } = local.service;
      const answered = port.status().responses[200];
      local.service.read = async (...query) => {
        if (port.status().responses[200] !== answered) await local.logs.log('s').truncatePrefix(records.length);
        return await read(...query);
      };
      const isWhole = await fetch(url)
        .then((response) => response.text().then(() => response.ok))
        .catch(() => false);
      assert.equal(isWhole, false);
    });

    test('a live reader gets each record', async (context) => {
      const { port, url, append } = await behind(context, proxy);
      for (const live of ['long-poll', 'sse'] as const) {
        const reader = await stream({ url, offset: 'now', live });
        const next = new Promise((resolve) => reader.subscribeText(({ text }) => void (text && resolve(text))));
        await until('the reader waits', () => port.status().waitingReaders === 1 || undefined);
        await append(live);
        assert.equal(await next, live);
        reader.cancel();
        // Only nginx tells the port at once that a reader has left. So end the poll that the client has sent meanwhile.
        if (live === 'long-poll')
          await until(
            'the poll has ended',
            async () => ((await append('-')) && port.status().requests === 0) || undefined,
          );
      }
    });

    test('the ETag of a compressed response is a valid condition', async (context) => {
      const { url, append } = await behind(context, proxy);
      await append('x'.repeat(10_000));
      const response = await fetch(url);
      assert.deepEqual([(await response.text()).length, response.headers.get('content-encoding')], [10_000, 'gzip']);
      const etag = response.headers.get('etag')!;
      // Without `cache-control`, `fetch` would forbid every cache on the way to answer.
      const again = await fetch(url, { headers: { 'if-none-match': etag, 'cache-control': 'max-age=0' } });
      assert.equal(again.status, 304);
      assert.deepEqual([await append('y', { 'if-match': etag }), await append('z', { 'if-match': etag })], [204, 412]);
    });
  });

test('readers from `now` whose requests a cache holds back miss no record', {
  skip: missing('varnishd'),
}, async (context) => {
  const { url, append } = await behind(context, PROXIES.Varnish!);
  // A poll that waited here would hold back the others, and the test would not get to its append.
  const polls = await Promise.all([1, 2, 3].map(() => fetch(`${url}?offset=now&live=long-poll&timeout=60`)));
  await append('first');
  for (const { headers } of polls) {
    const next = await fetch(`${url}?offset=${headers.get('stream-next-offset')}&live=long-poll`);
    assert.equal(await next.text(), 'first');
  }
});
