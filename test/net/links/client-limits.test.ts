/** Tests the limits on clients with fake links. certificates.test.ts tests the number of links over real sockets. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientLimits, callerKey } from '../../../src/net/links/client-limits.ts';
import { openServerSecurity } from '../../../src/net/rpc/server-options.ts';
import { LOOPBACK_ONLY } from '../../../src/net/security.ts';
import type { CertifiedName } from '../../../src/net/tls/certified-name.ts';

test('N14: the clients with the most unread bytes are disconnected until the total fits the limit', () => {
  const limits = new ClientLimits(() => 1024);
  const ended: number[] = [];
  const enter = (mebibytes: number) => {
    const link = { certified: null, outboxBytes: mebibytes * 1024 * 1024, abort: () => void ended.push(mebibytes) };
    limits.enter(link, callerKey(undefined), 1);
    return link;
  };
  for (let count = 0; count < 16; count += 1) enter(32);
  limits.leave(enter(64));
  limits.sweep();
  assert.deepEqual(ended, []);
  for (const mebibytes of [1, 40, 50]) enter(mebibytes);
  limits.sweep();
  assert.deepEqual(ended, [50, 40, 32]);
});

test("N12: servers may exceed the limit on client links, but a client that uses a server's key may not", async () => {
  const limits = new ClientLimits(() => 8);
  const enter = (key: string, certified: CertifiedName | null = null): void =>
    limits.enter({ certified, outboxBytes: 0, abort: () => {} }, key, 8);
  const holder = (role: CertifiedName['role']) => ({ role, id: 'one' }) as CertifiedName;
  const own = callerKey((await openServerSecurity({ host: '127.0.0.1' })).security);
  assert.match(own, /^[\da-f]{32}$/);
  for (const certified of [null, holder('worker'), holder('scribe')]) enter(own, certified);
  assert.throws(() => enter(own, holder('client')), { code: 'OVERLOADED' });
  assert.throws(() => enter(callerKey({ ...LOOPBACK_ONLY, isApplication: true })), { code: 'OVERLOADED' });
});

test('N12: an admin is admitted when clients are refused, and evicts the oldest admin beyond the reserve', () => {
  const limits = new ClientLimits(() => 32);
  const ended: string[] = [];
  const enter = (role: CertifiedName['role'], id: string): void => {
    const link = { certified: { role, id } as CertifiedName, outboxBytes: 0, abort: () => void ended.push(id) };
    limits.enter(link, callerKey(undefined), 29);
  };
  assert.throws(() => enter('client', 'app'), { code: 'OVERLOADED' });
  for (const id of ['first', 'second', 'third', 'fourth']) enter('admin', id);
  assert.deepEqual(ended, ['first', 'second']);
});
