/**
 * Issues the certificates of a cluster, with the library @peculiar/x509. A certificate identifies its holder by a URI
 * and not by a host name, so a server can move to another host and keep its certificate.
 *
 * The library is slow to load, so other files import this file only when they need a new certificate.
 */
// @peculiar/x509 needs this polyfill, and it must be loaded first.
import 'reflect-metadata';
import { createECDH, createPrivateKey, hkdfSync, webcrypto } from 'node:crypto';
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
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { type CertifiedName, uriOf } from './certified-name.ts';
import { SECRET_AUTHORITY } from './signatures.ts';

const KEY = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' } as const;
const DAY_MILLIS = 24 * 3600 * 1000;
/** Certificates are valid from an hour ago, because clocks differ. */
const CLOCK_MILLIS = 3600 * 1000;

const P256_ORDER = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

interface Validity {
  readonly notBefore: Date;
  readonly notAfter: Date;
}

const ALWAYS: Validity = { notBefore: new Date('2000-01-01'), notAfter: new Date('2200-01-01') };

/** A certificate and its private key, both as PEM text. */
export interface CertificateWithKey {
  readonly certificate: string;
  readonly key: string;
}

export interface CertificateRequest {
  readonly name: CertifiedName;
  /** DNS names and IP addresses for clients that check them, such as browsers. */
  readonly hosts: readonly string[];
  readonly days: number;
}

/** Makes a certificate authority that signs its own certificate. */
export async function createAuthority(clusterId: string, days: number): Promise<CertificateWithKey> {
  const keys = await webcrypto.subtle.generateKey(KEY, true, ['sign', 'verify']);
  return await selfSigned(`CN=Scriptorium cluster ${clusterId.slice(0, 8)}`, keys, validFor(days));
}

/**
 * Derives a certificate authority from a cluster's shared secret. Every holder of the secret gets the same key and
 * name, and so accepts the certificates that the others issue. The derivation must never change, or servers of
 * different versions would refuse each other.
 */
export async function deriveAuthority(secret: Uint8Array): Promise<CertificateWithKey> {
  // Derive 384 bits for a 256-bit key, so that the reduction modulo the curve's order is unbiased (FIPS 186-5, A.2.1).
  const bits = Buffer.from(hkdfSync('sha256', secret, '', 'scriptorium: certificate authority 1', 48)).toString('hex');
  const scalar = Buffer.from(((BigInt(`0x${bits}`) % (P256_ORDER - 1n)) + 1n).toString(16).padStart(64, '0'), 'hex');
  const curve = createECDH('prime256v1');
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  const open = { kty: 'EC', crv: 'P-256', x: point.toString('base64url', 1, 33), y: point.toString('base64url', 33) };
  const keys = {
    publicKey: await webcrypto.subtle.importKey('jwk', open, KEY, true, ['verify']),
    privateKey: await webcrypto.subtle.importKey('jwk', { ...open, d: scalar.toString('base64url') }, KEY, true, [
      'sign',
    ]),
  };
  return await selfSigned(SECRET_AUTHORITY, keys, ALWAYS);
}

/**
 * Returns a certificate, as PEM, in which the authority `previous` vouches for the authority `next`. Whoever trusts
 * only `previous` then accepts a certificate from `next` that is shown together with this cross-certificate.
 *
 * Both authorities must have the same name. Our authorities allow no intermediate authority below them, but a
 * certificate whose subject and issuer have the same name does not count as one (RFC 5280, section 4.2.1.9).
 */
export async function crossCertify(previous: CertificateWithKey, next: CertificateWithKey): Promise<string> {
  const issuer = new X509Certificate(previous.certificate);
  const { subjectName, publicKey, extensions } = new X509Certificate(next.certificate);
  const certificate = await X509CertificateGenerator.create({
    subject: subjectName,
    issuer: issuer.subjectName,
    publicKey,
    signingKey: await signingKeyOf(previous),
    signingAlgorithm: KEY,
    ...ALWAYS,
    extensions: [...extensions, await AuthorityKeyIdentifierExtension.create(issuer.publicKey)],
  });
  return `${certificate.toString('pem')}\n`;
}

async function selfSigned(
  name: string,
  keys: webcrypto.CryptoKeyPair,
  validity: Validity,
): Promise<CertificateWithKey> {
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name,
    keys,
    signingAlgorithm: KEY,
    ...validity,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { certificate: `${certificate.toString('pem')}\n`, key: await keyText(keys.privateKey) };
}

/** Generates a new key, and a certificate for that key that `authority` has signed. */
export async function issueCertificate(
  authority: CertificateWithKey,
  { name, hosts, days }: CertificateRequest,
): Promise<CertificateWithKey> {
  const issuer = new X509Certificate(authority.certificate);
  const keys = await webcrypto.subtle.generateKey(KEY, true, ['sign', 'verify']);
  const certificate = await X509CertificateGenerator.create({
    subject: [{ CN: [name.id] }, { OU: [name.role] }],
    issuer: issuer.subjectName,
    publicKey: keys.publicKey,
    signingKey: await signingKeyOf(authority),
    signingAlgorithm: KEY,
    ...validFor(days),
    extensions: await extensionsOf(name, hosts, issuer, keys.publicKey),
  });
  return { certificate: `${certificate.toString('pem')}\n`, key: await keyText(keys.privateKey) };
}

/**
 * Imports the authority's key for signing. The key is parsed with `createPrivateKey`, which accepts every form of PEM,
 * because an operator may have made the key with other tools.
 */
async function signingKeyOf(authority: CertificateWithKey): Promise<webcrypto.CryptoKey> {
  const key = createPrivateKey(authority.key);
  if (key.asymmetricKeyType !== 'ec')
    throw new ScriptoriumError('BAD_CERTIFICATE', "the authority's key is not an ECDSA key");
  const jwk = key.export({ format: 'jwk' });
  return await webcrypto.subtle.importKey('jwk', jwk, { ...KEY, namedCurve: String(jwk.crv) }, false, ['sign']);
}

async function extensionsOf(
  name: CertifiedName,
  hosts: readonly string[],
  issuer: X509Certificate,
  publicKey: webcrypto.CryptoKey,
): Promise<Extension[]> {
  const isServer = name.role === 'scribe' || name.role === 'worker';
  return [
    new BasicConstraintsExtension(false, undefined, true),
    new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
    new ExtendedKeyUsageExtension([ExtendedKeyUsage.clientAuth, ...(isServer ? [ExtendedKeyUsage.serverAuth] : [])]),
    new SubjectAlternativeNameExtension([{ type: 'url', value: uriOf(name) }, ...hosts.map(generalNameOf)]),
    await SubjectKeyIdentifierExtension.create(publicKey),
    await AuthorityKeyIdentifierExtension.create(issuer.publicKey),
  ];
}

function generalNameOf(host: string): JsonGeneralName {
  if (isIP(host) === 0) return { type: 'dns', value: host };
  // The library would cut off the dotted part of an address like `::ffff:10.0.0.7`. `URL` rewrites that part in hex.
  const isMixed = isIP(host) === 6 && /\.\d+$/.test(host) && !host.includes('%');
  return { type: 'ip', value: isMixed ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host };
}

function validFor(days: number): Validity {
  const now = systemClock.wallMillis();
  return { notBefore: new Date(now - CLOCK_MILLIS), notAfter: new Date(now + days * DAY_MILLIS) };
}

const keyText = async (key: webcrypto.CryptoKey): Promise<string> =>
  `${PemConverter.encode(await webcrypto.subtle.exportKey('pkcs8', key), 'PRIVATE KEY')}\n`;
