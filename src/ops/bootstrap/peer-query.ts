/**
 * The query by which a server finds out whether a peer is blank or belongs to a cluster. The caller needs only the
 * shared secret, from which all certificates are derived, and no cluster id.
 *
 * A query is a TLS connection, and the answer depends on the peer:
 * - A formatted scribe presents a certificate that names its cluster. That certificate is the whole answer.
 * - A blank scribe presents a certificate for `NO_CLUSTER`, and then sends its state as one line of JSON.
 */
import { connect, type TLSSocket } from 'node:tls';
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { splitAddress } from '../../net/address.ts';
import { lookup } from '../../net/name-lookup.ts';
import { openPort, type Port, type PortOptions } from '../../net/port.ts';
import type { Security } from '../../net/security.ts';
import type { PortShare } from '../../net/shared-port.ts';
import { nameIn } from '../../net/tls/certified-name.ts';
import { explainTls } from '../../net/tls/explain.ts';
import { HEX_128 } from '../../wire/fields.ts';
import { ANY_CLUSTER } from '../../wire/handshake.ts';
import type { Answer, Peer } from './forming.ts';

/**
 * The cluster id in the certificate of a caller or scribe that has no cluster yet. The servers of a cluster refuse
 * connections with such a certificate.
 */
export const NO_CLUSTER = ANY_CLUSTER;

const SCHEMA = 1;
const ANSWER_MILLIS = 2000;
const MAX_ANSWER_BYTES = 4096;
const MAX_CONNECTIONS = 128;

/** A peer's answer. `localHost` is this machine's IP address on the connection. It is absent if no answer came. */
export type ReceivedAnswer = Answer & { readonly localHost?: string | undefined };

/** Opens a port that answers each query with the current result of `answer`. A blank scribe uses it until formatted. */
export const answerPeers = (
  at: Pick<PortOptions, 'host' | 'port' | 'security' | 'log' | 'refused'> & { readonly share?: PortShare | undefined },
  answer: () => Answer,
): Promise<Port> =>
  openPort({
    ...at,
    admitsScribes: true,
    capacity: MAX_CONNECTIONS,
    hasLoginTimeout: true,
    connected: (socket) => void socket.resume().end(`${encodeAnswer(answer())}\n`),
  });

/**
 * Queries one peer. It never rejects: a peer that fails to answer or to authenticate itself is reported as `silent`.
 *
 * A formatted scribe may answer with an id other than `peer.scribeId`. That expected id is derived from the address,
 * but a scribe keeps its original id when it moves to a new address.
 */
export function ask(peer: Peer, { credentials }: Security, signal?: AbortSignal): Promise<ReceivedAnswer> {
  if (credentials === null || signal?.aborted)
    return Promise.resolve({ ...peer, kind: 'silent', why: 'it was not asked' });
  return new Promise((resolve) => {
    const socket: TLSSocket = connect({
      ...splitAddress(peer.address),
      lookup,
      secureContext: credentials.context,
      checkServerIdentity: () => undefined, // the host name is irrelevant; the role and id are checked below
    });
    const settle = (answer: Answer): void => {
      cancel();
      signal?.removeEventListener('abort', giveUp);
      resolve({ ...answer, localHost: answer.kind === 'silent' ? undefined : socket.localAddress });
      socket.destroy();
    };
    const silent = (why: string): void => settle({ ...peer, kind: 'silent', why });
    const giveUp = (): void => silent('it did not answer in time');
    const cancel = setStallAwareTimeout(systemClock, ANSWER_MILLIS, giveUp);
    signal?.addEventListener('abort', giveUp);
    socket.on('error', (error) => silent(explainTls(error).replace('of an unknown authority', 'not of this secret')));
    socket.on('close', () => silent('it closed the connection'));
    socket.once('secureConnect', () => {
      const certificate = socket.getPeerX509Certificate();
      const name = certificate === undefined ? null : nameIn(certificate);
      if (name?.role === 'scribe' && name.clusterId !== NO_CLUSTER)
        return settle({ ...peer, scribeId: name.id, kind: 'formatted', clusterId: name.clusterId });
      if (name?.role !== 'scribe' || name.id !== peer.scribeId) return silent(`${name?.role} ${name?.id} is there`);
      let text = '';
      socket.setEncoding('latin1').on('data', (chunk: string) => {
        text += chunk;
        if (text.endsWith('\n') || text.length > MAX_ANSWER_BYTES) settle(parseAnswer(peer, text));
      });
    });
  });
}

/** Encodes an answer as JSON. On the wire, the field `bootstrapPromise` is spelled `pledge`; this must not change. */
function encodeAnswer(answer: Answer): string {
  if (answer.kind !== 'blank') return JSON.stringify({ schema: SCHEMA, ...answer });
  const { bootstrapPromise, ...rest } = answer;
  return JSON.stringify({ schema: SCHEMA, ...rest, pledge: bootstrapPromise });
}

const isHex = (value: unknown): value is string => typeof value === 'string' && HEX_128.test(value);

function parseAnswer(peer: Peer, text: string): Answer {
  const unreadable = { ...peer, kind: 'silent', why: 'this version cannot read its answer' } as const;
  try {
    const { schema, storageUuid, sinceMillis, pledge } = JSON.parse(text);
    const isTime = Number.isSafeInteger(sinceMillis) && sinceMillis >= 0;
    const isSound = schema === SCHEMA && isHex(storageUuid) && isTime && (pledge === null || isHex(pledge));
    return isSound ? { ...peer, kind: 'blank', storageUuid, sinceMillis, bootstrapPromise: pledge } : unreadable;
  } catch {
    return unreadable;
  }
}
