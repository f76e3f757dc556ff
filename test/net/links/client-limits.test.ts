/** The limit on what waits to be sent to all clients together. Those on the number of links are tried in certificates.test.ts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClientLimits, callerKey } from '../../../src/net/links/client-limits.ts';
import { openServerSecurity } from '../../../src/net/rpc/server-options.ts';
import { LOOPBACK_ONLY } from '../../../src/net/security.ts';
import type { CertifiedName } from '../../../src/net/tls/certified-name.ts';

test('N14: of many clients that do not read, those with most unread bytes are let go until the rest fits', () => {
  const limits = new ClientLimits(1024);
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

test('N12: when clients have all their places, servers still call as clients, and a client cannot pose as one', async () => {
  const limits = new ClientLimits(8);
  const enter = (key: string, certified: CertifiedName | null = null): void =>
    limits.enter({ certified, outboxBytes: 0, abort: () => {} }, key, 8);
  const holder = (role: CertifiedName['role']) => ({ role, id: 'one' }) as CertifiedName;
  const own = callerKey((await openServerSecurity({ host: '127.0.0.1' })).security);
  assert.match(own, /^[\da-f]{32}$/);
  for (const certified of [null, holder('worker'), holder('scribe')]) enter(own, certified);
  assert.throws(() => enter(own, holder('client')), { code: 'OVERLOADED' });
  assert.throws(() => enter(callerKey({ ...LOOPBACK_ONLY, isApplication: true })), { code: 'OVERLOADED' });
});

test("N12: an operator always finds a place, but not with a client's certificate, and leaves the servers theirs", () => {
  const limits = new ClientLimits(32);
  const ended: string[] = [];
  const enter = (role: CertifiedName['role'], id: string): void => {
    const link = { certified: { role, id } as CertifiedName, outboxBytes: 0, abort: () => void ended.push(id) };
    limits.enter(link, callerKey(undefined), 29);
  };
  assert.throws(() => enter('client', 'app'), { code: 'OVERLOADED' });
  for (const id of ['first', 'second', 'third', 'fourth']) enter('admin', id);
  assert.deepEqual(ended, ['first', 'second']);
});
