/** Tests which requests and which identities the certificate of each role allows. */
import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import type { ScribeMember } from '../../../src/core/types.ts';
import { checkCaller, checkServer, LOG_READER, whyForbidden } from '../../../src/net/links/permission.ts';
import { selectTransport } from '../../../src/net/links/transport/select.ts';
import type { CertifiedName, CertifiedRole } from '../../../src/net/tls/certified-name.ts';
import { Credentials } from '../../../src/net/tls/credentials.ts';
import type { CertificateWithKey } from '../../../src/net/tls/issue.ts';
import type { ClientRequest } from '../../../src/wire/client-protocol.ts';
import { certified, newAuthority } from '../tls/certified.ts';
import { CLUSTER, LinkNode, type NodeOptions } from './link-nodes.ts';

const ROLES: readonly CertifiedRole[] = ['scribe', 'worker', 'client', 'admin'];
const holder = (role: CertifiedRole, id: string): CertifiedName => ({ clusterId: CLUSTER, role, id });
const member = (key: string): ScribeMember => ({
  scribeId: `node-${key}`,
  storageUuid: key.repeat(16),
  address: 'a:1',
});
const forbidden = { code: 'FORBIDDEN' };

let authority: CertificateWithKey;
const closings: (() => unknown)[] = [];
before(async () => {
  authority = await newAuthority();
});
after(() => Promise.all(closings.map((close) => close())));

async function node(key: string, more: Partial<NodeOptions> = {}): Promise<LinkNode> {
  const directory = await certified(authority, { role: 'scribe', id: `node-${key}` });
  const credentials = await Credentials.open(directory, silentLogger);
  const transport = await selectTransport('auto', { credentials, insecure: false });
  const made = new LinkNode({ transport, role: 'scribe', key, ...more });
  closings.push(() => made.links.close().then(() => credentials.close()));
  return made;
}

/** Lists the roles that may send a request of this kind. */
const allowed = (kind: ClientRequest['kind']): string =>
  ROLES.filter((role) => whyForbidden(holder(role, 'x'), { kind, request: 1 } as ClientRequest) === null).join();

test('N09: a status request is allowed for every role', () => {
  assert.equal(allowed('status'), 'scribe,worker,client,admin');
});

test("N09: an application's requests are allowed for every role except scribes", () => {
  for (const kind of ['propose', 'query', 'watchWorkers', 'relay'] as const)
    assert.equal(allowed(kind), 'worker,client,admin');
});

test('N09: administrative requests are allowed only for workers and admins', () => {
  for (const kind of [
    'changeMembers',
    'skip',
    'codeUpgrade',
    'takeSnapshot',
    'proposeSynthetic',
    'override',
    'keepSettings',
    'probeDisk',
    'padding',
    'measureLinks',
    'usage',
  ] as const)
    assert.equal(allowed(kind), 'worker,admin');
});

test("N09: a scribe's certificate cannot be used to pose as another scribe or as a log reader", () => {
  const members = [member('a1'), member('a2')];
  const own = { role: 'scribe', id: 'node-a1', key: 'a1'.repeat(16), address: null } as const;
  const certificate = holder('scribe', 'node-a1');
  checkCaller(certificate, own, members);
  assert.throws(() => checkCaller(certificate, { ...own, key: 'a2'.repeat(16) }, members), forbidden);
  assert.throws(() => checkServer(certificate, { ...own, key: 'a2'.repeat(16) }, members), forbidden);
  assert.throws(() => checkCaller(certificate, { ...own, role: 'worker', id: LOG_READER }, members), forbidden);
  assert.throws(
    () => checkCaller(holder('scribe', 'gone'), { ...own, id: 'gone', key: 'a3'.repeat(16) }, members),
    forbidden,
  );
});

test('N09: a scribe that is no member may ask for the status, and for nothing else', () => {
  const refusal = (kind: ClientRequest['kind']) =>
    whyForbidden(holder('scribe', 'gone'), { kind, request: 1 } as ClientRequest, true)?.message;
  assert.equal(refusal('status'), undefined);
  for (const kind of ['listObjects', 'describeObject', 'readBlob', 'listDataBlobs'] as const)
    assert.equal(refusal(kind), 'scribe gone is not a member of this cluster');
});

test('N09: a removed scribe loses its link and cannot reconnect', async () => {
  let members = [member('a1'), member('a2')];
  const stays = await node('a1', { members: () => members });
  const leaves = await node('a2');
  leaves.want(await stays.listen());
  await stays.untilCount('up', 1);
  members = [member('a1')];
  await stays.untilCount('down', 1);
  await stays.until(() => stays.logged.some((line) => line.includes('node-a2 is not a member')));
  assert.equal(stays.count('up'), 1);
});

test('N09: a scribe that is no member may ask for its own admission, but not for that of another scribe', () => {
  const certified = { clusterId: '0'.repeat(32), role: 'scribe', id: 'd' } as const;
  const codeFor = (scribeId: string) => {
    const member = { scribeId, storageUuid: '1'.repeat(32), address: 'd:1' };
    return whyForbidden(
      certified,
      { kind: 'askToJoin', request: 1, member, isNewcomer: true, committed: { index: 0, term: 0 } },
      true,
    )?.code;
  };
  assert.deepEqual([codeFor('d'), codeFor('e')], [undefined, 'FORBIDDEN']);
});
