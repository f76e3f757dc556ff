/** Tests the HTTP endpoints of the admin server over real sockets, with a made-up status. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { request } from 'node:http';
import { get as getSecurely } from 'node:https';
import { connect } from 'node:net';
import { after, before, describe, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import { splitAddress } from '../../../src/net/address.ts';
import { descriptorLimit, MIN_CONNECTIONS, reserveDescriptors } from '../../../src/net/descriptor-budget.ts';
import { gauge } from '../../../src/net/status/services.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { type AdminServer, startAdminServer } from '../../../src/ops/admin/admin-server.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';

describe('the admin server', () => {
  let server: AdminServer;
  let ready = false;
  const options = {
    host: '127.0.0.1',
    port: 0,
    advertised: 'Worker1:7120',
    whyNotReady: () => (ready ? null : 'nobody leads'),
    status: () => ({ term: 3 }),
    metrics: () => [gauge('a', 'Help.', 1)],
    cluster: () => Promise.reject(new Error('no server answers')),
  };
  const get = (path: string, method = 'GET'): Promise<Response> => fetch(`http://${server.address}${path}`, { method });

  before(async () => {
    server = await startAdminServer(options);
  });
  after(() => server.close());

  test('answers /livez as soon as it has started', async () => {
    const reply = await get('/livez');
    assert.equal(reply.status, 200);
    assert.equal(await reply.text(), 'ok\n');
  });

  test('answers /readyz with 200 only when its node is ready', async () => {
    assert.equal((await get('/readyz')).status, 503);
    ready = true;
    assert.equal((await get('/readyz')).status, 200);
  });

  test('serves the current status as JSON', async () => {
    const reply = await get('/status?pretty');
    assert.equal(reply.headers.get('content-type'), 'application/json');
    assert.deepEqual(await reply.json(), { term: 3 });
  });

  test('refuses unknown paths, and methods other than GET and HEAD', async () => {
    assert.equal((await get('/favicon.ico')).status, 404);
    assert.equal((await get('/status', 'POST')).status, 405);
    assert.equal((await get('/livez', 'HEAD')).status, 200);
  });

  test("serves metrics in Prometheus' text format", async () => {
    const reply = await get('/metrics');
    assert.equal(reply.headers.get('content-type'), 'text/plain; version=0.0.4; charset=utf-8');
    assert.match(await reply.text(), /^a 1$/m);
  });

  test('serves a dashboard that may load nothing from other origins', async () => {
    const reply = await get('/');
    assert.match(reply.headers.get('content-security-policy') ?? '', /^default-src 'none'; script-src 'sha256-[^ ]+';/);
    assert.doesNotMatch(await reply.text(), /(src|href)="(?!data:)/);
  });

  test('answers 500 and keeps running when the status of the cluster cannot be fetched', async () => {
    assert.equal((await get('/cluster')).status, 500);
    assert.equal((await get('/livez')).status, 200);
  });

  test('refuses an unknown Host header, to prevent DNS rebinding', async () => {
    const [, port = ''] = server.address.split(':');
    const ask = (host: string): Promise<number> =>
      new Promise((resolve, reject) => {
        request({ port, path: '/status', headers: { host } }, (reply) => resolve(reply.resume().statusCode ?? 0))
          .on('error', reject)
          .end();
      });
    assert.equal(await ask(`evil.example:${port}`), 421);
    assert.equal(await ask(`worker1.evil.example:${port}`), 421);
    for (const name of ['localhost', 'worker1', 'WORKER1.']) assert.equal(await ask(`${name}:${port}`), 200, name);
  });

  test('N12: serves new callers while others never read their responses', async (context) => {
    const large = 'x'.repeat(16 * 1024 * 1024);
    reserveDescriptors(descriptorLimit());
    const small = await startAdminServer({ ...options, status: () => ({ large }) }).finally(() =>
      reserveDescriptors(null),
    );
    for (let count = 0; count < MIN_CONNECTIONS; count++) {
      const idle = connect(splitAddress(small.address)).on('error', () => {});
      context.after(() => idle.destroy());
      idle.write('GET /status HTTP/1.1\r\nHost: localhost\r\n\r\n');
      await once(idle, 'readable');
    }
    context.after(() => small.close());
    assert.equal((await fetch(`http://${small.address}/livez`)).status, 200);
  });

  test('refuses a port that is taken', async () => {
    const port = Number(server.address.split(':')[1]);
    await assert.rejects(startAdminServer({ ...options, port }), {
      code: 'PORT_IN_USE',
      message: /another process uses it/,
    });
  });

  test("N09: serves only /livez and /readyz beyond loopback without the cluster's certificate", async (context) => {
    const authority = await newAuthority();
    const open = async (directory: Promise<string>): Promise<Credentials> => {
      const opened = await Credentials.open(await directory, silentLogger);
      context.after(() => opened.close());
      return opened;
    };
    const credentials = await open(certified(authority, { role: 'worker', id: 'w1' }));
    const security = { credentials, insecure: false };
    const secure = await startAdminServer({ ...options, host: '0.0.0.0', security, whyNotReady: () => null });
    context.after(() => secure.close());
    const port = Number(secure.address.split(':')[1]);
    const codesFor = (keys: object): Promise<number[]> =>
      Promise.all(
        ['/livez', '/readyz', '/status', '/metrics', '/cluster', '/'].map(async (path) => {
          const asked = getSecurely({ host: '127.0.0.1', port, path, ...keys, rejectUnauthorized: false });
          const [response] = await once(asked, 'response');
          return response.resume().statusCode;
        }),
      );
    const foreign = await open(certified(await newAuthority(), {}));
    for (const keys of [{}, foreign.settings]) assert.deepEqual(await codesFor(keys), [200, 200, 403, 403, 403, 403]);
    const own = await open(certified(authority, {}));
    assert.deepEqual(await codesFor(own.settings), [200, 200, 200, 200, 500, 200]);
    await assert.rejects(fetch(`http://127.0.0.1:${port}/status`));
  });

  test('refuses to listen beyond loopback without certificates', async () => {
    await assert.rejects(startAdminServer({ ...options, host: '0.0.0.0' }), {
      code: 'BAD_OPTION',
      message: /only with certificates/,
    });
  });
});
