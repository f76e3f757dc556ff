/** Who may connect to the Redis port and what they may do there. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { createClient } from '@redis/client';
import { type RespServer, startRespServer } from '../../../src/apps/kv/server/resp-server.ts';
import { Users } from '../../../src/apps/kv/server/users.ts';
import createKeyValueStore from '../../../src/apps/kv/store/machine.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { until } from '../../../src/tools/cluster/until.ts';
import { madeUpWorker } from '../../harness/made-up-status.ts';
import { certified, newAuthority } from '../../net/tls/certified.ts';
import { OrderedLog } from './ordered-log.ts';

const scratch = scratchDirectory();
process.once('exit', scratch.remove);
const path = join(scratch.path, 'users.acl');
const hash = createHash('sha256').update('of the shop').digest('hex');
const LINES = [
  '# who may do what',
  'user default off',
  `user shop on #${hash} ~* &* +@read +@write`,
  'user report on >only >reading +@read',
];
writeFileSync(path, LINES.join('\n'));

const servers: RespServer[] = [];
after(() => Promise.all(servers.map((server) => server.close())));

async function start(options: { users?: string; security?: { credentials: Credentials; insecure: boolean } }) {
  const log = new OrderedLog(createKeyValueStore());
  const server = await startRespServer({
    port: 0,
    service: log,
    describe: () => madeUpWorker({}),
    clock: { now: () => log.clockMillis, aheadMillis: 0 },
    log: silentLogger,
    ...options,
  });
  servers.push(server);
  return server;
}

test('a client may do what its user may, and loses that when the file changes', async () => {
  const { port } = await start({ users: path });
  const open = async (options: Parameters<typeof createClient>[0] = {}) => {
    const client = createClient({ ...options, socket: { port, reconnectStrategy: false } });
    client.on('error', () => {});
    await client.connect();
    return client;
  };
  await assert.rejects(open(), /NOAUTH HELLO must be called/);
  const anonymous = await open({ RESP: 2 });
  await assert.rejects(anonymous.get('a'), /NOAUTH Authentication required/);
  anonymous.destroy();
  await assert.rejects(open({ username: 'shop', password: 'of another' }), /WRONGPASS/);
  await assert.rejects(open({ username: 'default', password: 'any' }), /WRONGPASS/);

  const shop = await open({ username: 'shop', password: 'of the shop' });
  assert.equal(await shop.set('a', '1'), 'OK');
  const report = await open({ username: 'report', password: 'reading' });
  assert.equal(await report.get('a'), '1');
  await assert.rejects(report.set('a', '2'), /NOPERM User report has no permissions to run the 'set' command/);

  writeFileSync(path, LINES.toSpliced(2, 1).join('\n'));
  await until('the removed user to be out', () =>
    shop.get('a').then(
      () => undefined,
      (error: Error) => /NOAUTH/.test(error.message) || undefined,
    ),
  );
  assert.equal(await report.get('a'), '1');
  for (const client of [shop, report]) client.destroy();
});

test('whoever has not authenticated cannot make the server keep much', async () => {
  const { port } = await start({ users: path });
  for (const request of ['*11\r\n', '*1\r\n$16385\r\n']) {
    const socket = connect(port, '127.0.0.1');
    socket.write(request);
    const [answer] = (await once(socket, 'data')) as [Buffer];
    assert.match(answer.toString(), /^-ERR Protocol error: unauthenticated/);
    await once(socket.resume(), 'end');
    socket.destroy();
  }
});

test('over TLS, a certificate lets a client in, and without one it needs a password', async () => {
  const authority = await newAuthority();
  const credentials = await Credentials.open(await certified(authority, { role: 'worker', id: 'w1' }), silentLogger);
  after(() => credentials.close());
  const security = { credentials, insecure: false };
  const own = await certified(authority, { role: 'client', id: 'app' });
  const file = (name: string): string => readFileSync(join(own, name), 'utf8');
  const enter = async ({ port }: RespServer, withCertificate: boolean, more = {}) => {
    const tls = { ca: file('ca.crt'), ...(withCertificate && { key: file('tls.key'), cert: file('tls.crt') }) };
    const client = createClient({
      socket: { host: 'localhost', port, tls: true, reconnectStrategy: false, ...tls },
      ...more,
    });
    client.on('error', () => {});
    await client.connect();
    return client;
  };
  const strict = await start({ security });
  const app = await enter(strict, true);
  assert.equal(await app.set('a', '1'), 'OK');
  app.destroy();
  await assert.rejects(enter(strict, false).then((client) => client.get('a')));

  const open = await start({ security, users: path });
  const report = await enter(open, false, { username: 'report', password: 'only' });
  assert.equal(await report.get('a'), null);
  report.destroy();
  const holder = await enter(open, true);
  assert.equal(await holder.set('a', '1'), 'OK');
  holder.destroy();
});

test('a file with rules that are not supported is refused by line', async () => {
  writeFileSync(path, 'user a on nopass +@all\nuser b on nopass ~app:* +@all\n');
  await assert.rejects(Users.open(path, silentLogger), {
    code: 'BAD_OPTION',
    message: /line 2: the rule ~app:\* is not/,
  });
  await assert.rejects(Users.open('/nowhere', silentLogger), { code: 'BAD_OPTION' });
});
