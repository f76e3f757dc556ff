/**
 * Makes the certificates of a cluster. A certificate names whom it is for as a URI, so a server may move to another host
 * and keep it.
 */
import 'reflect-metadata';
import { webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  type Extension,
  type JsonGeneralName,
  KeyUsageFlags,
  KeyUsagesExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509Certificate,
  X509CertificateGenerator,
} from '@peculiar/x509';
import { systemClock } from '../base/clock.ts';
import { type CertifiedName, uriOf } from './certified-name.ts';

const KEY = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const DAY_MILLIS = 24 * 3600 * 1000;
/** Certificates are valid from an hour ago, because clocks differ. */
const CLOCK_MILLIS = 3600 * 1000;

/** A certificate and its private key, both as PEM text. */
export interface CertificateWithKey {
  readonly certificate: string;
  readonly key: string;
}

export interface CertificateRequest {
  readonly name: CertifiedName;
  /** DNS names and IP addresses for clients that check them, such as browsers and Redis clients. */
  readonly hosts: readonly string[];
  readonly days: number;
}

/** Makes a certificate authority that signs its own certificate. */
export async function createAuthority(clusterId: string, days: number): Promise<CertificateWithKey> {
  const keys = await webcrypto.subtle.generateKey(KEY, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: `CN=Scriptorium cluster ${clusterId.slice(0, 8)}`,
    keys,
    signingAlgorithm: KEY,
    ...validFor(days),
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { certificate: `${certificate.toString('pem')}\n`, key: await keyText(keys.privateKey) };
}

/** Signs a certificate for a new key. */
export async function issueCertificate(
  authority: CertificateWithKey,
  { name, hosts, days }: CertificateRequest,
): Promise<CertificateWithKey> {
  const issuer = new X509Certificate(authority.certificate);
  const keys = await webcrypto.subtle.generateKey(KEY, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.create({
    subject: [{ CN: [name.id] }, { OU: [name.role] }],
    issuer: issuer.subject,
    publicKey: keys.publicKey,
    signingKey: await webcrypto.subtle.importKey('pkcs8', PemConverter.decodeFirst(authority.key), KEY, false, [
      'sign',
    ]),
    signingAlgorithm: KEY,
    ...validFor(days),
    extensions: await extensionsOf(name, hosts, issuer, keys.publicKey),
  });
  return { certificate: `${certificate.toString('pem')}\n`, key: await keyText(keys.privateKey) };
}

async function extensionsOf(
  name: CertifiedName,
  hosts: readonly string[],
  issuer: X509Certificate,
  publicKey: webcrypto.CryptoKey,
): Promise<Extension[]> {
  const isServer = name.role === 'scribe' || name.role === 'worker';
  const names: JsonGeneralName[] = hosts.map((host) => ({ type: isIP(host) === 0 ? 'dns' : 'ip', value: host }));
  return [
    new BasicConstraintsExtension(false, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    new ExtendedKeyUsageExtension([ExtendedKeyUsage.clientAuth, ...(isServer ? [ExtendedKeyUsage.serverAuth] : [])]),
    new SubjectAlternativeNameExtension([{ type: 'url', value: uriOf(name) }, ...names]),
    await SubjectKeyIdentifierExtension.create(publicKey),
    await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
  ];
}

function validFor(days: number): { readonly notBefore: Date; readonly notAfter: Date } {
  const now = systemClock.wallMillis();
  return { notBefore: new Date(now - CLOCK_MILLIS), notAfter: new Date(now + days * DAY_MILLIS) };
}

const keyText = async (key: webcrypto.CryptoKey): Promise<string> =>
  `${PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', key), 'PRIVATE KEY')}\n`;
