/**
 * Makes the certificates of a cluster. A certificate names whom it is for as a URI, so a server may move to another host
 * and keep it.
 */
import {
  createECDH,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPair,
  hkdfSync,
  type KeyObject,
  sign,
  X509Certificate,
} from 'node:crypto';
import { isIP } from 'node:net';
import { promisify } from 'node:util';
import { AsnConvert, OctetString } from '@peculiar/asn1-schema';
import * as x509 from '@peculiar/asn1-x509';
import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { randomHex } from '../../base/random.ts';
import { type CertifiedName, uriOf } from './certified-name.ts';

const CURVE = 'prime256v1';
const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2';
const COMMON_NAME = '2.5.4.3';
const ORGANIZATIONAL_UNIT = '2.5.4.11';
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
  return selfSigned(`Scriptorium cluster ${clusterId.slice(0, 8)}`, await newKey(), validFor(days));
}

/**
 * Makes the authority that a secret stands for. All holders come to the same key and name, so each accepts what the others
 * sign. This derivation must never change: servers of two versions would refuse each other.
 */
export async function deriveAuthority(secret: Uint8Array): Promise<CertificateWithKey> {
  // 128 bits more than the order has, so that the remainder is uniform (FIPS 186-5, A.2.1).
  const bits = Buffer.from(hkdfSync('sha256', secret, '', 'scriptorium: certificate authority 1', 48)).toString('hex');
  const scalar = Buffer.from(((BigInt(`0x${bits}`) % (P256_ORDER - 1n)) + 1n).toString(16).padStart(64, '0'), 'hex');
  const curve = createECDH(CURVE);
  curve.setPrivateKey(scalar);
  const point = curve.getPublicKey();
  const open = { kty: 'EC', crv: 'P-256', x: point.toString('base64url', 1, 33), y: point.toString('base64url', 33) };
  const key = createPrivateKey({ format: 'jwk', key: { ...open, d: scalar.toString('base64url') } });
  return selfSigned('Scriptorium shared secret', key, ALWAYS);
}

/** Whom a certificate is for, or who signs it. The key is the private one. */
interface Party {
  readonly name: x509.Name;
  readonly key: KeyObject;
}

function selfSigned(commonName: string, key: KeyObject, validity: Validity): CertificateWithKey {
  const self = { name: new x509.Name([attribute(COMMON_NAME, commonName)]), key };
  return certify(self, self, validity, [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints({ cA: true, pathLenConstraint: 0 }), true),
    extension(
      x509.id_ce_keyUsage,
      new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign),
      true,
    ),
  ]);
}

/** Signs a certificate for a new key. */
export async function issueCertificate(
  authority: CertificateWithKey,
  { name, hosts, days }: CertificateRequest,
): Promise<CertificateWithKey> {
  const { tbsCertificate } = AsnConvert.parse(new X509Certificate(authority.certificate).raw, x509.Certificate);
  const issuer = { name: tbsCertificate.subject, key: createPrivateKey(authority.key) };
  if (issuer.key.asymmetricKeyType !== 'ec')
    throw new ScriptoriumError('BAD_CERTIFICATE', "the authority's key is no ECDSA key");
  const subject = new x509.Name([attribute(COMMON_NAME, name.id), attribute(ORGANIZATIONAL_UNIT, name.role)]);
  const isServer = name.role === 'scribe' || name.role === 'worker';
  const usages = [x509.id_kp_clientAuth, ...(isServer ? [x509.id_kp_serverAuth] : [])];
  const names = [
    new x509.GeneralName({ uniformResourceIdentifier: uriOf(name) }),
    ...hosts.map((host) => new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: host })),
  ];
  return certify({ name: subject, key: await newKey() }, issuer, validFor(days), [
    extension(x509.id_ce_basicConstraints, new x509.BasicConstraints(), true),
    extension(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.digitalSignature), true),
    extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage(usages)),
    extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names)),
    extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier: idOf(issuer.key) })),
  ]);
}

function certify(
  subject: Party,
  issuer: Party,
  validity: Validity,
  extensions: readonly x509.Extension[],
): CertificateWithKey {
  const signatureAlgorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 });
  const tbsCertificate = new x509.TBSCertificate({
    version: x509.Version.v3,
    // The first digit keeps the number positive, and its encoding without a leading zero.
    serialNumber: Uint8Array.from(Buffer.from(`4${randomHex(16).slice(1)}`, 'hex')).buffer,
    signature: signatureAlgorithm,
    issuer: issuer.name,
    validity: new x509.Validity(validity),
    subject: subject.name,
    subjectPublicKeyInfo: publicPartOf(subject.key),
    extensions: new x509.Extensions([...extensions, extension(x509.id_ce_subjectKeyIdentifier, idOf(subject.key))]),
  });
  const signatureValue = Uint8Array.from(sign('sha256', encode(tbsCertificate), issuer.key)).buffer;
  const signed = encode(new x509.Certificate({ tbsCertificate, signatureAlgorithm, signatureValue }));
  return {
    certificate: new X509Certificate(signed).toString(),
    key: subject.key.export({ type: 'pkcs8', format: 'pem' }).toString(),
  };
}

const encode = (value: object): Buffer => Buffer.from(AsnConvert.serialize(value));

const newKey = async (): Promise<KeyObject> =>
  (await promisify(generateKeyPair)('ec', { namedCurve: CURVE })).privateKey;

const publicPartOf = (key: KeyObject): x509.SubjectPublicKeyInfo =>
  AsnConvert.parse(createPublicKey(key).export({ type: 'spki', format: 'der' }), x509.SubjectPublicKeyInfo);

/** The first method of RFC 5280, 4.2.1.2. A certificate names its authority by this, so it must never change either. */
const idOf = (key: KeyObject): x509.KeyIdentifier =>
  new x509.KeyIdentifier(
    createHash('sha1')
      .update(Buffer.from(publicPartOf(key).subjectPublicKey))
      .digest(),
  );

const extension = (extnID: string, value: object, critical = false): x509.Extension =>
  new x509.Extension({ extnID, critical, extnValue: new OctetString(AsnConvert.serialize(value)) });

/** Some clients compare names byte by byte, so the type of string belongs to an authority's name. */
function attribute(type: string, text: string): x509.RelativeDistinguishedName {
  const value = new x509.AttributeValue(/^[a-z\d .-]*$/i.test(text) ? { printableString: text } : { utf8String: text });
  return new x509.RelativeDistinguishedName([new x509.AttributeTypeAndValue({ type, value })]);
}

function validFor(days: number): Validity {
  const now = systemClock.wallMillis();
  // X.509 allows no fractions of a second.
  const at = (millis: number): Date => new Date(millis - (millis % 1000));
  return { notBefore: at(now - CLOCK_MILLIS), notAfter: at(now + days * DAY_MILLIS) };
}
