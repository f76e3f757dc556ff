/** Tests streams behind a real nginx, which by default speaks HTTP/1.0 and sends its upstream's name as `Host`. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { userInfo } from 'node:os';
import { type TestContext, test } from 'node:test';
import { stream } from '@durable-streams/client';
import { freePorts } from '../../../src/net/free-ports.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { missing } from '../../harness/missing.ts';
import { writeTree } from '../../harness/temporary.ts';
import { localStreams, TEXT } from './local-streams.ts';

/** Starts nginx as a proxy for `upstream`, and returns the origin at which nginx listens. */
async function startNginx(context: TestContext, upstream: string, setting: string): Promise<string> {
  const [port] = await freePorts(1);
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path ${kind};`);
  const directory = writeTree({
    'nginx.conf': `daemon off; master_process off; pid nginx.pid; user ${userInfo().username}; events {}
      http {
        access_log off; ${paths.join(' ')}
        upstream scriptorium { server ${upstream}; }
        server { listen 127.0.0.1:${port}; location / { proxy_pass http://scriptorium; ${setting} } }
      }`,
  });
  const nginx = spawn('nginx', ['-p', directory, '-c', 'nginx.conf', '-e', 'error.log'], { stdio: 'ignore' });
  context.after(() => nginx.kill('SIGKILL') && once(nginx, 'exit'));
  const origin = `http://127.0.0.1:${port}`;
  await until('nginx listens', () => fetch(origin, { method: 'OPTIONS' }).catch(() => undefined));
  return origin;
}

for (const setting of ['', 'proxy_http_version 1.1;'])
  test(`streams work behind nginx with ${setting || 'its defaults'}`, { skip: missing('nginx') }, async (context) => {
    const { local, port } = await localStreams(context);
    const url = `${await startNginx(context, port.address, setting)}/v1/stream/s`;
    const append = async (body: string) => assert.ok((await fetch(url, { method: 'POST', headers: TEXT, body })).ok);
    const created = await fetch(url, { method: 'PUT', headers: TEXT });
    assert.deepEqual([created.status, created.headers.get('location')], [201, url]);
    assert.equal((await fetch(url, { headers: { origin: 'https://other.example' } })).status, 403);

    const records = [...'abcdef'].map((letter) => letter.repeat(600_000));
    for (const record of records) await append(record);
    assert.ok((await (await stream({ url, live: false })).text()) === records.join(''));

    for (const live of ['long-poll', 'sse'] as const) {
      const reader = await stream({ url, offset: 'now', live });
      const next = new Promise((resolve) => reader.subscribeText(({ text }) => void (text && resolve(text))));
      await until('the reader waits', () => port.status().waitingReaders === 1 || undefined);
      await append(live);
      assert.equal(await next, live);
      reader.cancel();
      await until('the reader has left', () => port.status().requests === 0 || undefined);
    }

    // The records are trimmed once the headers are sent. nginx must not pass off the partial body as complete.
    const { read } = local.service;
    const answered = port.status().responses[200];
    local.service.read = async (...query) => {
      if (port.status().responses[200] !== answered) await local.logs.log('s').truncatePrefix(records.length);
      return await read(...query);
    };
    await assert.rejects(
      fetch(url).then((response) => response.text()),
      TypeError,
    );
  });
