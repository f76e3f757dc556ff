/** Tests access to the HTTP port: tokens, TLS, and the unsafe options with which the port refuses to start. */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { may } from '../../../../src/apps/streams/http/access.ts';
import type { Exchange } from '../../../../src/apps/streams/http/exchange.ts';
import type { HttpPort } from '../../../../src/apps/streams/http/port.ts';
import { formatTokenFile, newToken } from '../../../../src/apps/streams/http/token-file.ts';
import { Alarms } from '../../../../src/base/alarms/alarms.ts';
import { systemClock } from '../../../../src/base/clock.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { Credentials } from '../../../../src/net/tls/credentials.ts';
import { createAuthority, issueCertificate } from '../../../../src/net/tls/issue.ts';
import { until } from '../../../../src/tools/cluster/until.ts';
import { runHere } from '../../../cli/in-process.ts';
import { temporaryDirectory } from '../../../harness/temporary.ts';
import { certified, newAuthority } from '../../../net/tls/certified.ts';
import { closing, headOf, LIBRARIES, openHttp, send } from './ports.ts';

const shop = newToken('shop', { read: ['orders/', 'news'], write: ['orders/'] });
const other = newToken('other', { read: [''], write: [] });

function withTokens() {
  const directory = temporaryDirectory();
  const tokens = join(directory, 'tokens.json');
  writeFileSync(tokens, formatTokenFile([shop.entry, other.entry]));
  return { directory, tokens };
}

function handle(it: Exchange): void {
  if (it.query === 'live=sse') return;
  const isAllowed = may(it.caller, it.method === 'GET' ? 'read' : 'write', it.path.slice(1));
  it.respond(isAllowed ? 200 : 403, { 'cache-control': 'public, max-age=60' }, it.query);
}

for (const { library, transport, skip } of LIBRARIES)
  describe(`tokens, with ${library}`, { skip, concurrency: true }, () => {
    const ask = (port: HttpPort, method: string, target: string, token?: string) =>
      fetch(`http://${port.address}/${target}`, { method, headers: token ? { authorization: `Bearer ${token}` } : {} });

    test('a token grants only its rights on its prefixes', async (t) => {
      const port = await openHttp(t, { transport, tokens: withTokens().tokens }, handle);
      const cases = [
        [200, 'POST', 'orders/1', shop.token],
        [200, 'GET', 'news', shop.token],
        [403, 'POST', 'news', shop.token],
        [403, 'GET', 'orders', shop.token],
        [403, 'DELETE', 'orders/1', other.token],
        [401, 'GET', 'news'],
        [401, 'GET', 'news', shop.entry.sha256],
        [401, 'POST', `orders/1?access_token=${shop.token}`],
        [403, 'OPTIONS', 'orders/1'], // this request reaches the handler, but has no rights
      ] as const;
      for (const [status, method, target, token] of cases)
        assert.equal((await ask(port, method, target, token)).status, status, `${method} ${target}`);
    });

    test('a token in the query is hidden from the handler, and makes the response private', async (t) => {
      const port = await openHttp(t, { transport, tokens: withTokens().tokens }, handle);
      const read = await ask(port, 'GET', `news?a=1&access_token=${shop.token}&b=2`);
      assert.deepEqual([await read.text(), read.headers.get('cache-control')], ['a=1&b=2', 'private, max-age=60']);
    });

    test('the port reloads the token file', async (t) => {
      const { tokens } = withTokens();
      const port = await openHttp(t, { transport, tokens, limits: { stopMillis: 1 } }, handle);
      const [removed] = [shop, other].map(({ token }) =>
        send(t, port, headOf(`GET /news?live=sse&access_token=${token}`)),
      );
      await until('both wait', () => port.status().waitingReaders === 2 || undefined);
      await t.test('a malformed file is reported and changes nothing', async () => {
        writeFileSync(tokens, '{');
        assert.match(await until('it complains', () => port.status().problem ?? undefined), /tokens\.json/);
        assert.equal((await ask(port, 'GET', 'news', shop.token)).status, 200);
      });
      await t.test('a removed token loses its open reads', async () => {
        writeFileSync(tokens, formatTokenFile([other.entry]));
        await closing(removed!);
        assert.equal((await ask(port, 'GET', 'news', shop.token)).status, 401);
        assert.deepEqual([port.status().waitingReaders, port.status().problem], [1, null]);
      });
    });
  });

describe('an HTTP port that is not on loopback', { concurrency: true }, () => {
  const host = '0.0.0.0';

  async function certify() {
    const clusterId = 'a'.repeat(32);
    const authority = await createAuthority(clusterId, 2);
    const name = { clusterId, role: 'worker', id: 'w1' } as const;
    const { key, certificate } = await issueCertificate(authority, { name, hosts: ['127.0.0.1'], days: 1 });
    return { key, certificates: certificate, bundle: authority.certificate };
  }

  const securityOf = (files: Awaited<ReturnType<typeof certify>>) => ({
    credentials: Credentials.inMemory(files, silentLogger),
    insecure: false,
  });

  async function overTls({ address }: HttpPort, ca: string): Promise<number | undefined> {
    const url = `https://127.0.0.1:${address.split(':')[1]}/news?access_token=${shop.token}`;
    const [response] = (await once(get(url, { ca, agent: false }), 'response')) as [IncomingMessage];
    return response.resume().statusCode;
  }

  test('does not start without TLS or without tokens', async (t) => {
    const { tokens, directory } = withTokens();
    const security = securityOf(await certify());
    for (const options of [
      { host },
      { host, tokens },
      { host, security },
      { security },
      { host, certificate: directory },
    ])
      await assert.rejects(openHttp(t, options), { code: 'BAD_OPTION' });
    await assert.rejects(openHttp(t, { tokens: `${tokens}.missing` }), { code: 'BAD_OPTION' });
    await assert.rejects(openHttp(t, { host, tokens, certificate: directory }), { code: 'BAD_CERTIFICATE' });
  });

  test("serves only TLS, with the worker's current certificate", async (t) => {
    const first = await certify();
    const second = await certify();
    const security = securityOf(first);
    const port = await openHttp(t, { host, security, tokens: withTokens().tokens }, handle);
    assert.equal(await overTls(port, first.bundle), 200);
    security.credentials.replace(second);
    assert.equal(await overTls(port, second.bundle), 200);
    await assert.rejects(fetch(`http://127.0.0.1:${port.address.split(':')[1]}/news?access_token=${shop.token}`));
  });

  test('serves a certificate of its own, and reloads it when the files change', async (t) => {
    const { tokens, directory } = withTokens();
    const install = async (): Promise<string> => {
      const { key, certificates, bundle } = await certify();
      writeFileSync(join(directory, 'tls.key'), key);
      writeFileSync(join(directory, 'tls.crt'), certificates);
      return bundle;
    };
    const first = await install();
    const port = await openHttp(t, { host, tokens, certificate: directory }, handle);
    assert.equal(await overTls(port, first), 200);
    const second = await install();
    assert.equal(await until('it is renewed', () => overTls(port, second).catch(() => undefined)), 200);
  });
});

test('the `token` command', async (t) => {
  const tokens = join(withTokens().directory, 'new.json');
  const token = async (...args: string[]) => await runHere('token', ...args, '--file', tokens);
  const made = (await token('add', '--name', 'a', '--read', '*', '--write', 'x/')).stdout.trim();
  await t.test('`add` stores only the hash of a token, in a private file', () => {
    assert.ok(!readFileSync(tokens, 'utf8').includes(made));
    assert.equal(statSync(tokens).mode & 0o777, 0o600);
  });
  const port = await openHttp(t, { tokens }, handle);
  const read = async () => (await fetch(`http://${port.address}/any?access_token=${made}`)).status;
  await t.test('`add` prints a token that the port accepts', async () => {
    assert.equal(await read(), 200);
  });
  await t.test('`add` refuses an empty prefix', async () => {
    assert.match((await token('add', '--name', 'b', '--write', '')).stderr, /prefix of log names/);
  });
  await t.test('`list` shows the names and rights of tokens', async () => {
    assert.deepEqual(JSON.parse((await token('list', '--json')).stdout), [{ name: 'a', read: [''], write: ['x/'] }]);
  });
  await t.test('`remove` makes the port refuse the token', async () => {
    await token('remove', '--name', 'a');
    await until('it is refused', async () => (await read()) === 401 || undefined);
  });
});

test('an expiring certificate of the port raises an alarm until the port closes', async (t) => {
  const alarms = new Alarms(silentLogger);
  const certificate = await certified(await newAuthority(), {});
  const port = await openHttp(t, { certificate, alarms, limits: { tickMillis: 5 } });
  t.mock.method(systemClock, 'wallMillis', () => Date.now() + 29 * 24 * 3_600_000);
  assert.equal(await until('the alarm', () => alarms.list()[0]?.code), 'ending-http-certificate');
  await port.close();
  assert.deepEqual(alarms.list(), []);
});
