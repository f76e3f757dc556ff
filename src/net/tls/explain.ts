/** Explains in plain words why a TLS connection failed. OpenSSL's own messages mostly point into its source code. */

/**
 * The explanation for each error code. "Its certificate" means the peer's certificate.
 *
 * Do not reword "of an unknown authority": by-secret.ts and peer-query.ts search for that phrase.
 */
const REASONS: ReadonlyMap<string | undefined, string> = new Map([
  ['ERR_SSL_HTTP_REQUEST', 'the caller connected without TLS'],
  ['ERR_SSL_WRONG_VERSION_NUMBER', 'the server has no certificates, and does not use TLS'],
  ['ERR_SSL_PEER_DID_NOT_RETURN_A_CERTIFICATE', 'the caller has no certificate'],
  ['ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED', 'the server requires a certificate'],
  ['ERR_SSL_TLSV1_ALERT_UNKNOWN_CA', 'the other side does not know the authority of this certificate'],
  ['ERR_SSL_SSLV3_ALERT_CERTIFICATE_EXPIRED', 'the other side says that this certificate has expired'],
  ['DEPTH_ZERO_SELF_SIGNED_CERT', 'its certificate is of an unknown authority'],
  ['SELF_SIGNED_CERT_IN_CHAIN', 'its certificate is of an unknown authority'],
  ['UNABLE_TO_VERIFY_LEAF_SIGNATURE', 'its certificate is of an unknown authority'],
  ['UNABLE_TO_GET_ISSUER_CERT_LOCALLY', 'its certificate is of an unknown authority'],
  ['UNABLE_TO_GET_ISSUER_CERT', 'its certificate is of an unknown authority'],
  ['CERT_SIGNATURE_FAILURE', 'its certificate is of an unknown authority'],
  ['CERT_HAS_EXPIRED', 'its certificate, or an authority in its chain, has expired'],
  ['CERT_NOT_YET_VALID', 'its certificate, or an authority in its chain, is not valid yet; check the clocks'],
  ['INVALID_PURPOSE', 'its certificate lacks the extended key usage serverAuth or clientAuth'],
]);

type TlsError = Pick<NodeJS.ErrnoException, 'code' | 'message'>;

/** Returns the error's code. Node.js reports some OpenSSL errors only as EPROTO, so their message is checked too. */
const codeOf = ({ code, message }: TlsError): string | undefined =>
  code === 'EPROTO' && message.includes('wrong version number') ? 'ERR_SSL_WRONG_VERSION_NUMBER' : code;

export const explainTls = (error: TlsError): string => REASONS.get(codeOf(error)) ?? error.message;

/** Whether the failure is due to certificates, or to one side not using TLS. If so, the other side did answer. */
export const isAboutCertificates = (error: TlsError): boolean => REASONS.has(codeOf(error));

/**
 * If `error` says that a server's certificate belongs to another cluster, returns that cluster's id; otherwise null.
 */
export const foreignClusterIn = ({ message }: Error): string | null =>
  /^the certificate of (?:scribe|worker) \S+ is for the cluster (\w+)$/.exec(message)?.[1] ?? null;
