/** Tests how the operator's tools issue, renew and revoke certificates in directories, and replace the authority. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, describe, test } from 'node:test';
import { silentLogger } from '../../../src/base/log.ts';
import type { CertifiedRole } from '../../../src/net/tls/certified-name.ts';
import { hostsIn } from '../../../src/net/tls/certified-name.ts';
import { certificatesIn, isSignedBy, serialOf, serialsIn } from '../../../src/net/tls/signatures.ts';
import { type Authority, createAuthorityDirectory } from '../../../src/ops/operator/pki/authority.ts';
import {
  certificateAt,
  certificatesBelow,
  certify,
  distribute,
  isDue,
  renew,
} from '../../../src/ops/operator/pki/certificates.ts';
import { keepOwnCertificate } from '../../../src/ops/operator/pki/own-certificate.ts';
import { ManualClock } from '../../harness/manual-clock.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';

const CLUSTER = 'c'.repeat(32);
/** A lifetime in days. Certificates are valid from an hour ago, so less than a third is left and renewal is due. */
const FEW_MINUTES = 0.01;

describe('certificates in directories', () => {
  const folder = temporaryDirectory();
  let root = '';
  let authority: Authority;
  beforeEach(async () => {
    root = mkdtempSync(join(folder, 'cluster-'));
    authority = await createAuthorityDirectory(join(root, 'ca'), CLUSTER, false);
  });

  const order = (role: CertifiedRole, id: string, days = 90, hosts: readonly string[] = []) => ({
    name: { clusterId: CLUSTER, role, id },
    hosts,
    days,
  });
  const read = (...path: string[]): string => readFileSync(join(root, ...path), 'utf8');
  const fits = (directory: string): boolean =>
    new X509Certificate(read(directory, 'tls.crt')).checkPrivateKey(createPrivateKey(read(directory, 'tls.key')));
  /** Fails if OpenSSL rejects the certificate in `directory` with the bundle of `server`. Passes without OpenSSL. */
  const verify = (server: string, directory: string): void => {
    const files = ['-CAfile', join(root, server, 'ca.crt'), join(root, directory, 'tls.crt')];
    try {
      execFileSync('openssl', ['verify', '-x509_strict', '-purpose', 'sslserver', ...files], { stdio: 'pipe' });
    } catch (error) {
      assert.equal((error as NodeJS.ErrnoException).code, 'ENOENT', String(error));
    }
  };
  /** Whether a server with the files of one directory accepts a certificate. */
  const accepts = (server: string, certificate: X509Certificate): boolean =>
    certificatesIn(read(server, 'ca.crt')).some((known) => isSignedBy(certificate, known)) &&
    !serialsIn(read(server, 'revoked')).has(serialOf(certificate));
  const renewDue = async (): Promise<readonly string[]> => {
    const renewed = [];
    for (const known of await certificatesBelow(root, authority))
      if ((await isDue(known)) && (await renew(authority, known))) renewed.push(known.name.id);
    return renewed.sort();
  };

  test('a new directory has all files, and only its owner can read the key', async () => {
    const { certificate } = await certify(authority, join(root, 'a'), order('scribe', 'a', 30, ['db-1.example']));
    assert.deepEqual(readdirSync(join(root, 'a')).sort(), ['ca.crt', 'revoked', 'tls.crt', 'tls.key']);
    for (const key of [join('a', 'tls.key'), join('ca', 'ca.key')])
      assert.equal(statSync(join(root, key)).mode & 0o777, 0o600);
    assert.ok(fits('a') && accepts('a', certificate) && certificate.checkHost('db-1.example'));
    verify('a', 'a');
  });

  test('no certificate is issued into a directory that has other contents', async () => {
    mkdirSync(join(root, 'a'));
    writeFileSync(join(root, 'a', 'thesis.txt'), 'two years');
    await assert.rejects(certify(authority, join(root, 'a'), order('scribe', 'a')), { code: 'NOT_EMPTY' });
    await certify(authority, join(root, 'b'), order('scribe', 'b'));
    await assert.rejects(certify(authority, join(root, 'b'), order('client', 'b')), { code: 'NOT_EMPTY' });
    assert.deepEqual(readdirSync(root).sort(), ['a', 'b', 'ca']);
    assert.equal((await authority.issued()).length, 1);
  });

  test('a certificate that expires soon gets a new key, and keeps its holder, hosts and permissions', async () => {
    const hosts = ['db-1.example', '10.0.0.7'];
    await certify(authority, join(root, 'old'), order('scribe', 'old', FEW_MINUTES, hosts));
    await certify(authority, join(root, 'fresh'), order('scribe', 'fresh'));
    chmodSync(join(root, 'old', 'tls.key'), 0o640);
    const before = read('old', 'tls.key');
    assert.deepEqual(await renewDue(), ['old']);
    const renewed = (await certificateAt(join(root, 'old')))!;
    assert.deepEqual([renewed.name.id, hostsIn(renewed.certificate)], ['old', hosts]);
    assert.ok(fits('old') && read('old', 'tls.key') !== before);
    assert.equal(statSync(join(root, 'old', 'tls.key')).mode & 0o777, 0o640);
    assert.deepEqual(await renewDue(), []);
  });

  test('a certificate is renewed if a crash has left a key that does not match it', async () => {
    await certify(authority, join(root, 'a'), order('scribe', 'a'));
    await certify(authority, join(root, 'b'), order('scribe', 'b'));
    writeFileSync(join(root, 'a', 'tls.key'), read('b', 'tls.key'));
    assert.deepEqual(await renewDue(), ['a']);
    assert.ok(fits('a'));
  });

  test('a certificate of another authority is not touched', async () => {
    const other = await createAuthorityDirectory(join(root, 'other-ca'), CLUSTER, false);
    await certify(other, join(root, 'a'), order('scribe', 'a', FEW_MINUTES));
    const before = read('a', 'ca.crt');
    assert.deepEqual(await renewDue(), []);
    assert.equal(await renew(authority, (await certificateAt(join(root, 'a')))!), null);
    assert.equal(read('a', 'ca.crt'), before);
  });

  test('a revoked holder has no valid certificate until a new one is issued explicitly', async () => {
    await certify(authority, join(root, 'a'), order('scribe', 'a'));
    const first = await certify(authority, join(root, 'app'), order('client', 'app'));
    const second = await certify(authority, join(root, 'app'), order('client', 'app', FEW_MINUTES));
    assert.equal(await authority.revoke('client/app'), 2);
    await distribute(authority, root);
    assert.ok(!accepts('a', first.certificate) && !accepts('a', second.certificate));
    assert.deepEqual(await renewDue(), []);
    const third = await certify(authority, join(root, 'app'), order('client', 'app'));
    assert.ok(accepts('a', third.certificate));
    await assert.rejects(authority.revoke('client/nobody'), { code: 'BAD_OPTION' });
  });

  test('a holder that is revoked after its certificate has expired is not renewed', async () => {
    await certify(authority, join(root, 'late'), order('client', 'late', -FEW_MINUTES));
    assert.equal(await authority.revoke('client/late'), 1);
    assert.ok(!(await renewDue()).includes('late'));
  });

  test('while the authority is replaced, every server accepts every other at each step', async () => {
    const old = await certify(authority, join(root, 'a'), order('scribe', 'a'));
    await certify(authority, join(root, 'b'), order('scribe', 'b'));
    const both = await authority.replace(CLUSTER);
    await assert.rejects(both.replace(CLUSTER), { code: 'CHANGE_REFUSED' });
    await distribute(both, root);
    await assert.rejects(both.dropFormer(), { code: 'CHANGE_REFUSED', message: /scribe\/a, scribe\/b/ });

    const renewed = (await renew(both, old))!;
    assert.ok(accepts('b', renewed.certificate) && accepts('a', (await certificateAt(join(root, 'b')))!.certificate));
    verify('a', 'b');
    verify('b', 'a');
    await renew(both, (await certificateAt(join(root, 'b')))!);

    const last = await both.dropFormer();
    await distribute(last, root);
    assert.ok(accepts('b', renewed.certificate) && !accepts('b', old.certificate));
  });

  test('a server renews its own certificate at start and later, or warns once if it has no authority', async () => {
    const clock = new ManualClock();
    const directory = join(root, 'a');
    let renewed = (): void => {};
    const warnings: string[] = [];
    const log = {
      ...silentLogger,
      info: () => renewed(),
      warn: (_: object, message: string) => warnings.push(message),
    };
    const serial = async (): Promise<string> => serialOf((await certificateAt(directory))!.certificate);
    await certify(authority, directory, order('scribe', 'a', FEW_MINUTES));

    const first = await serial();
    const stopWithout = await keepOwnCertificate({ directory, authority: join(root, 'elsewhere'), log, clock });
    stopWithout();
    assert.deepEqual([await serial(), warnings.length, clock.pending.length], [first, 1, 0]);

    const stop = await keepOwnCertificate({ directory, authority: join(root, 'ca'), log, clock });
    const second = await serial();
    assert.notEqual(second, first);
    await certify(authority, directory, order('scribe', 'a', FEW_MINUTES));
    const third = await serial();
    const again = new Promise<void>((resolve) => (renewed = resolve));
    clock.advance(3600 * 1000);
    await again;
    assert.notEqual(await serial(), third);
    stop();
    assert.equal(warnings.length, 1);
  });
});
