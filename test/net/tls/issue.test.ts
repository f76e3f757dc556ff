/** Tests the certificates that the project issues, by parsing and verifying them with `node:crypto`. */
import assert from 'node:assert/strict';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { test } from 'node:test';
import { nameIn } from '../../../src/net/tls/certified-name.ts';
import { createAuthority, deriveAuthority, issueCertificate } from '../../../src/net/tls/issue.ts';

const CLUSTER = 'c'.repeat(32);

async function issueForScribe() {
  const authority = await createAuthority(CLUSTER, 30);
  const name = { clusterId: CLUSTER, role: 'scribe', id: 'a' } as const;
  const issued = await issueCertificate(authority, { name, hosts: ['db-1.example', '::1', '10.0.0.7'], days: 30 });
  return { authority, name, key: issued.key, certificate: new X509Certificate(issued.certificate) };
}

test('a certificate has the name, the hosts and the key of its holder', async () => {
  const { name, key, certificate } = await issueForScribe();
  assert.deepEqual(nameIn(certificate), name);
  assert.ok(certificate.checkHost('db-1.example') && certificate.checkIP('10.0.0.7') && certificate.checkIP('::1'));
  assert.ok(certificate.checkPrivateKey(createPrivateKey(key)));
});

test('a certificate verifies only against the authority that issued it', async () => {
  const { authority, certificate } = await issueForScribe();
  const signedBy = (other: { certificate: string }): boolean => {
    const issuer = new X509Certificate(other.certificate);
    return certificate.checkIssued(issuer) && certificate.verify(issuer.publicKey);
  };
  assert.ok(signedBy(authority));
  assert.equal(signedBy(await createAuthority(CLUSTER, 30)), false);
});

test('a certificate for an IPv6 address that ends in dotted form names that address', async () => {
  const name = { clusterId: CLUSTER, role: 'scribe', id: 'a' } as const;
  const request = { name, hosts: ['::ffff:10.0.0.7'], days: 30 };
  const issued = await issueCertificate(await createAuthority(CLUSTER, 30), request);
  assert.ok(new X509Certificate(issued.certificate).checkIP('::ffff:a00:7'));
});

test('nameIn returns null unless a certificate has exactly one well-formed name', async () => {
  const authority = await createAuthority(CLUSTER, 30);
  const named = async (uri: string, hosts: string[] = []): Promise<unknown> => {
    const [, , clusterId = '', role = '', ...id] = uri.split('/');
    const name = { clusterId, role: role as 'client', id: id.join('/') };
    return nameIn(new X509Certificate((await issueCertificate(authority, { name, hosts, days: 30 })).certificate));
  };
  assert.deepEqual(await named(`x://${CLUSTER}/client/app`), { clusterId: CLUSTER, role: 'client', id: 'app' });
  assert.equal(await named(`x://${CLUSTER}/root/app`), null);
  assert.equal(await named(`x://${CLUSTER}/client/`), null);
  assert.equal(await named(`x://${CLUSTER}/client/a/b`), null);
  assert.equal(await named(`x://${CLUSTER}/client/a,URI:scriptorium://${CLUSTER}/admin/b`), null);
  assert.equal(nameIn(new X509Certificate(authority.certificate)), null);
});

/** Made by an earlier version, with another library, from 32 bytes of the value 7. */
const EARLIER_AUTHORITY = `-----BEGIN CERTIFICATE-----
MIIBjzCCATSgAwIBAgIRAO3RkQMdOykC/WGkDhsHEacwCgYIKoZIzj0EAwIwJDEi
MCAGA1UEAxMZU2NyaXB0b3JpdW0gc2hhcmVkIHNlY3JldDAgFw0wMDAxMDEwMDAw
MDBaGA8yMjAwMDEwMTAwMDAwMFowJDEiMCAGA1UEAxMZU2NyaXB0b3JpdW0gc2hh
cmVkIHNlY3JldDBZMBMGByqGSM49AgEGCCqGSM49AwEHA0IABHTWwwtGKLy4e+x3
DRQNkLMgJ670R85i0G2PQ+mCtdpV6pbovJf4Fb5BrlxlneSF7WDNDzmM6dGcD5cI
qPcUgYejRTBDMBIGA1UdEwEB/wQIMAYBAf8CAQAwDgYDVR0PAQH/BAQDAgEGMB0G
A1UdDgQWBBThGZoXyqH5jMTCxz2l17KMCw0ORjAKBggqhkjOPQQDAgNJADBGAiEA
i6QBWdyaUe6QhQpB0jDJ5sXw7PL+8oQl1htX2/b0IfsCIQD+MsJd4uGvaY3U3ZGR
AaQyVFuuyrPPPV31y9bW8lp7sA==
-----END CERTIFICATE-----`;

test('a certificate derived from a secret verifies against the authority that an earlier version derived', async () => {
  const earlier = new X509Certificate(EARLIER_AUTHORITY);
  const name = { clusterId: CLUSTER, role: 'worker', id: 'w1' } as const;
  const issued = await issueCertificate(await deriveAuthority(Buffer.alloc(32, 7)), { name, hosts: [], days: 1 });
  const certificate = new X509Certificate(issued.certificate);
  assert.ok(certificate.checkIssued(earlier) && certificate.verify(earlier.publicKey));
});
