/** Explains in plain words why a TLS connection failed. OpenSSL's own messages mostly point into its source code. */

const UNKNOWN_AUTHORITY = 'its certificate is of an unknown authority';
const OTHER_SECRET = 'its certificate is not of this secret';
/** What to do if one side has dropped the previous secret too early, or was never given the new secret. */
const BOTH_SECRETS = 'if you are changing the secret, give the old one as the previous secret';

/** The explanation for each error code that concerns certificates. "Its certificate" means the peer's certificate. */
const REASONS: ReadonlyMap<string | undefined, string> = new Map([
  ['ERR_SSL_HTTP_REQUEST', 'the caller connected without TLS'],
  ['ERR_SSL_WRONG_VERSION_NUMBER', 'the server has no certificates, and does not use TLS'],
  ['ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE', 'the caller has no certificate'],
  ['ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED', 'the server requires a certificate'],
  ['ERR_SSL_TLSV1_ALERT_UNKNOWN_CA', 'the other side does not know the authority of this certificate'],
  ['ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED', 'the other side says that this certificate has expired'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', UNKNOWN_AUTHORITY],
  ['SELF_SIGNED_CERT_IN_CHAIN', UNKNOWN_AUTHORITY],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', UNKNOWN_AUTHORITY],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', UNKNOWN_AUTHORITY],
  ['UNABLE_TO_GET_ISSUER_CERT', UNKNOWN_AUTHORITY],
  ['CERT_SIGNATURE_FAILURE', UNKNOWN_AUTHORITY],
  ['CERT_HAS_EXPIRED', 'its certificate, or an authority in its chain, has expired'],
  ['CERT_NOT_YET_VALID', 'its certificate, or an authority in its chain, is not valid yet; check the clocks'],
  ['INVALID_PURPOSE', 'its certificate lacks the extended key usage serverAuth or clientAuth'],
]);

type TlsError = Pick<NodeJS.ErrnoException, 'code' | 'message'>;

const HANDSHAKE_FAILED = 'the TLS handshake failed';
const NEEDS_TLS_13 = 'TLS 1.3, which is required; look for a limit in openssl.cnf, or for the flag --tls-max-v1.2';

/** The explanations for failures that do not concern certificates. Other such failures keep OpenSSL's words. */
const HANDSHAKE_REASONS: ReadonlyMap<string | undefined, string> = new Map([
  ['ERR_SSL_NO_PROTOCOLS_AVAILABLE', `the OpenSSL of the side that reports this does not allow ${NEEDS_TLS_13}`],
  ['ERR_SSL_UNSUPPORTED_PROTOCOL', `the other side does not offer ${NEEDS_TLS_13}`],
  ['ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION', `the other side does not allow ${NEEDS_TLS_13}`],
  // A dialler that cannot begin a handshake sends only an alert. OpenSSL does not expect an alert as the first message.
  ['ERR_SSL_UNEXPECTED_MESSAGE', `the other side sent an unexpected message, and may not allow ${NEEDS_TLS_13}`],
]);

/** Returns Node's error code for a reason that OpenSSL gives in words, such as `wrong version number`. */
export const codeOfReason = (reason: string): string => `ERR_SSL_${reason.toUpperCase().replace(/\W/g, '_')}`;

/** Returns the error's code. Node.js reports some OpenSSL errors only as EPROTO, so their message is checked too. */
function codeOf({ code, message }: TlsError): string | undefined {
  const reason = code === 'EPROTO' ? /:SSL routines:[^:]*:([^:]+)/.exec(message)?.[1] : undefined;
  return reason === undefined ? code : codeOfReason(reason);
}

/**
 * Returns the reason for an error of a connection. An error that does not come from TLS keeps its message.
 * @param own This side's credentials. If they come from a secret, the reason speaks of secrets and not of authorities.
 */
export function explainTls(error: TlsError, own?: { readonly secretIds: readonly string[] } | null): string {
  const code = codeOf(error);
  const reason = REASONS.get(code);
  if (reason === UNKNOWN_AUTHORITY && own?.secretIds.length) return `${OTHER_SECRET}; ${BOTH_SECRETS}`;
  if (reason !== undefined || !code?.startsWith('ERR_SSL_')) return reason ?? error.message;
  const words = code.slice('ERR_SSL_'.length).toLowerCase().replaceAll('_', ' ');
  return `${HANDSHAKE_FAILED}: ${HANDSHAKE_REASONS.get(code) ?? `OpenSSL reports "${words}"`}`;
}

/** Whether a text from `explainTls` says that the handshake has failed for another reason than a certificate. */
export const isFailedHandshake = (text: string | null | undefined): boolean =>
  text?.includes(HANDSHAKE_FAILED) === true;

/** Whether a text from `explainTls` says that the two sides have no secret in common. */
export const isOtherSecret = (text: string | null | undefined): boolean => text?.includes(OTHER_SECRET) === true;

/** Whether the failure is due to certificates, or to one side not using TLS. If so, the other side did answer. */
export const isAboutCertificates = (error: TlsError): boolean => REASONS.has(codeOf(error));

/**
 * If `error` says that a server's certificate belongs to another cluster, returns that cluster's id; otherwise null.
 */
export const foreignClusterIn = ({ message }: Error): string | null =>
  /^the certificate of (?:scribe|worker) \S+ is for the cluster (\w+)$/.exec(message)?.[1] ?? null;
