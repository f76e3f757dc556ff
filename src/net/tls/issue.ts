/**
 * Issues the certificates of a cluster, with the library @peculiar/asn1-x509. A certificate identifies its holder by a
 * URI and not by a host name, so a server can move to another host and keep its certificate.
 *
 * The library is slow to load, so other files import this file only when they need a new certificate.
 */
import {
  createECDH,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  hkdfSync,
  type KeyObject,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { type CertifiedName, uriOf } from './certified-name.ts';
import { SECRET_AUTHORITY } from './signatures.ts';

const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const NAME_PARTS = { CN: '2.5.4.3', OU: '2.5.4.11' };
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

/** Who signs a certificate. */
interface Issuer {
  readonly name: x509.Name;
  readonly key: KeyObject;
}

/** Makes a certificate authority that signs its own certificate. */
export async function createAuthority(clusterId: string, days: number): Promise<CertificateWithKey> {
  return selfSigned(`Scriptorium cluster ${clusterId.slice(0, 8)}`, newKey(), validFor(days));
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
  const key = createPrivateKey({ format: 'jwk', key: { ...open, d: scalar.toString('base64url') } });
  return selfSigned(SECRET_AUTHORITY.replace('CN=', ''), key, ALWAYS);
}

/**
 * Returns a certificate, as PEM, in which the authority `previous` vouches for the authority `next`. Whoever trusts
 * only `previous` then accepts a certificate from `next` that is shown together with this cross-certificate.
 *
 * Both authorities must have the same name. Our authorities allow no intermediate authority below them, but a
 * certificate whose subject and issuer have the same name does not count as one (RFC 5280, section 4.2.1.9).
 */
export async function crossCertify(previous: CertificateWithKey, next: CertificateWithKey): Promise<string> {
  const issuer = issuerOf(previous);
  const { subject, subjectPublicKeyInfo, extensions = [] } = contentOf(next.certificate);
  return signed(issuer, subject, subjectPublicKeyInfo, ALWAYS, [...extensions, authorityKeyIdOf(issuer)]);
}

function selfSigned(commonName: string, key: KeyObject, validity: Validity): CertificateWithKey {
  const name = nameOf({ CN: commonName });
  const publicKey = publicKeyOf(key);
  const certificate = signed({ name, key }, name, publicKey, validity, [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true, pathLenConstraint: 0 }), true),
    extension(
      x509.id_ce_keyUsage,
      new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign),
      true,
    ),
    subjectKeyIdOf(publicKey),
  ]);
  return { certificate, key: keyText(key) };
}

/** Generates a new key, and a certificate for that key that `authority` has signed. */
export async function issueCertificate(
  authority: CertificateWithKey,
  { name, hosts, days }: CertificateRequest,
): Promise<CertificateWithKey> {
  const issuer = issuerOf(authority);
  const key = newKey();
  const publicKey = publicKeyOf(key);
  const isServer = name.role === 'scribe' || name.role === 'worker';
  const usages = [x509.id_kp_clientAuth, ...(isServer ? [x509.id_kp_serverAuth] : [])];
  const names = [new x509.GeneralName({ uniformResourceIdentifier: uriOf(name) }), ...hosts.map(generalNameOf)];
  const certificate = signed(issuer, nameOf({ CN: name.id, OU: name.role }), publicKey, validFor(days), [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: false }), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.digitalSignature), true),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(usages)),
    extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names)),
    subjectKeyIdOf(publicKey),
    authorityKeyIdOf(issuer),
  ]);
  return { certificate, key: keyText(key) };
}

/** Returns a new certificate as PEM. */
function signed(
  issuer: Issuer,
  subject: x509.Name,
  subjectPublicKeyInfo: x509.SubjectPublicKeyInfo,
  validity: Validity,
  extensions: readonly x509.Extension[],
): string {
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first byte keeps the number positive, and free of the leading zeros that DER forbids.
    serialNumber: bufferOf(Buffer.from(`01${randomHex(16)}`, 'hex')),
    signature: signatureAlgorithm,
    issuer: issuer.name,
    validity: new x509.Validity(validity),
    subject,
    subjectPublicKeyInfo,
    extensions: new x509.Extensions([...extensions]),
  });
  const signatureValue = bufferOf(sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), issuer.key));
  const certificate = new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue });
  return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString();
}

const contentOf = (pem: string): x509.TBSCertificate =>
  AsnConvert.parse(new X509Certificate(pem).raw, x509.Certificate).tbsCertificate;

/** `createPrivateKey` accepts every form of PEM, which matters because an operator may have made the key with other tools. */
function issuerOf(authority: CertificateWithKey): Issuer {
  const key = createPrivateKey(authority.key);
  if (key.asymmetricKeyType !== 'ec')
    throw new ScriptoriumError('BAD_CERTIFICATE', "the authority's key is not an ECDSA key");
  return { name: contentOf(authority.certificate).subject, key };
}

const newKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
const keyText = (key: KeyObject): string => key.export({ format: 'pem', type: 'pkcs8' }).toString();
const bufferOf = (bytes: Uint8Array): ArrayBuffer => Uint8Array.from(bytes).buffer;

const publicKeyOf = (key: KeyObject): x509.SubjectPublicKeyInfo =>
  AsnConvert.parse(createPublicKey(key).export({ format: 'der', type: 'spki' }), x509.SubjectPublicKeyInfo);

function nameOf(parts: Partial<Record<keyof typeof NAME_PARTS, string>>): x509.Name {
  const attributes = Object.entries(parts).map(([part, text]) => {
    const value = new x509.AttributeValue(
      /^[a-z\d .-]*$/i.test(text) ? { printableString: text } : { utf8String: text },
    );
    return new x509.AttributeTypeAndValue({ type: NAME_PARTS[part as keyof typeof NAME_PARTS], value });
  });
  return new x509.Name(attributes.map((attribute) => new x509.RelativeDistinguishedName([attribute])));
}

const extension = (extnID: string, value: object, critical = false): x509.Extension =>
  new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });

/** The first method of RFC 5280, section 4.2.1.2. */
const keyIdOf = ({ subjectPublicKey }: x509.SubjectPublicKeyInfo): Buffer =>
  createHash('sha1').update(Buffer.from(subjectPublicKey)).digest();

const subjectKeyIdOf = (publicKey: x509.SubjectPublicKeyInfo): x509.Extension =>
  extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(publicKey)));

function authorityKeyIdOf({ key }: Issuer): x509.Extension {
  const keyIdentifier = new x509.KeyIdentifier(keyIdOf(publicKeyOf(key)));
  return extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier }));
}

function generalNameOf(host: string): x509.GeneralName {
  if (isIP(host) === 0) return new x509.GeneralName({ dNSName: host });
  // The library would cut off the dotted part of an address like `::ffff:10.0.0.7`. `URL` rewrites that part in hex.
  const isMixed = isIP(host) === 6 && /\.\d+$/.test(host) && !host.includes('%');
  return new x509.GeneralName({ iPAddress: isMixed ? new URL(`http://[${host}]`).hostname.slice(1, -1) : host });
}

function validFor(days: number): Validity {
  const now = systemClock.wallMillis();
  return { notBefore: new Date(now - CLOCK_MILLIS), notAfter: new Date(now + days * DAY_MILLIS) };
}
