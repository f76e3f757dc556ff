/**
 * The query by which a server finds out whether a peer is blank or belongs to a cluster. The caller needs no cluster
 * id.
 *
 * A query is a connection, and the answer depends on the peer:
 * - A blank scribe sends its state, or its reason for refusing the caller's certificate, as one line of JSON.
 * - A formatted scribe with a secret presents a certificate that names its cluster. That is the whole answer.
 * - Any other formatted scribe is asked for its status, over a second connection.
 *
 * A voter names its own address in the query. So a blank scribe hears of a cluster that is on none of its lists.
 */
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { shown } from '../../base/alarms/alarms.ts';
import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { openStream } from '../../net/links/transport/open-stream.ts';
import { openPort, type Port, type PortOptions } from '../../net/port.ts';
import { connectTo, firstCluster, isScribe, statusOver } from '../../net/rpc/status-queries.ts';
import type { Security } from '../../net/security.ts';
import type { PortShare } from '../../net/shared-port.ts';
import { nameIn } from '../../net/tls/certified-name.ts';
import { explainTls, isAboutCertificates } from '../../net/tls/explain.ts';
import { ADDRESS_PATTERN, HEX_128, ID_PATTERN } from '../../wire/fields.ts';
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
/** Makes a formatted scribe reply and close the connection, where it would otherwise wait for a request. */
const promptOf = (voter: string | undefined): string =>
  `GET / HTTP/1.0\r\n${voter === undefined ? '' : `Voter: ${voter}\r\n`}\r\n`;

/** A peer's answer. `localHost` is this machine's IP address on the connection. It is absent if no answer came. */
export type ReceivedAnswer = Answer & { readonly localHost?: string | undefined };

/**
 * Opens a port that answers each query with the current result of `answer`. A blank scribe uses it until formatted.
 * `calledBy` gets the address of each caller that claims to be a voter.
 */
export const answerPeers = (
  at: Pick<PortOptions, 'host' | 'port' | 'security' | 'log' | 'refused'> & { readonly share?: PortShare | undefined },
  answer: () => Answer,
  calledBy?: (address: string) => void,
): Promise<Port> =>
  openPort({
    ...at,
    admitsScribes: true,
    capacity: MAX_CONNECTIONS,
    hasLoginTimeout: true,
    refusal: (refusal) => `${JSON.stringify({ schema: SCHEMA, refusal })}\n`,
    connected(socket) {
      // A prompt is written at once. One that arrives in pieces is missed, and the voter soon calls again.
      socket.once('data', (prompt: Buffer) => {
        const [, voter = ''] = /^Voter: (.*)\r$/m.exec(prompt.toString('latin1', 0, MAX_ANSWER_BYTES)) ?? [];
        if (ADDRESS_PATTERN.test(voter)) calledBy?.(voter);
      });
      socket.resume().end(`${encodeAnswer(answer())}\n`);
    },
  });

/**
 * Queries one peer. It never rejects: a peer that fails to answer or to authenticate itself is reported as `silent`.
 *
 * A formatted scribe may answer with an id other than `peer.scribeId`. That expected id is derived from the address,
 * but a scribe keeps its original id when it moves to a new address.
 *
 * @param voter The caller's own address, if the caller is a voter that wants a blank peer to know of its cluster.
 */
export async function ask(
  peer: Peer,
  security: Security,
  signal?: AbortSignal,
  voter?: string,
): Promise<ReceivedAnswer> {
  if (signal?.aborted) return { ...peer, kind: 'silent', why: 'it was not asked' };
  const { answer, localHost, mayRun } = await listenTo(peer, security, signal, voter);
  const final = answer.kind === 'silent' && mayRun ? await askRunning(peer, security, signal) : answer;
  return { ...final, localHost: final.kind === 'silent' ? undefined : localHost };
}

/** Asks a running scribe for its status, and returns the answer that follows from the status. */
async function askRunning(peer: Peer, security: Security, signal?: AbortSignal): Promise<Answer> {
  try {
    const access = firstCluster(security);
    const connection = await connectTo(peer.address, access, signal && { signal });
    const status = await statusOver(connection).finally(() => connection.close());
    if (!isScribe(status)) return { ...peer, kind: 'silent', why: 'no scribe is there' };
    return { ...peer, scribeId: status.scribeId, kind: 'formatted', clusterId: access.clusterId };
  } catch (error) {
    const { code, message: why } = error as NodeJS.ErrnoException;
    return { ...peer, kind: 'silent', why, isUntrusted: code === 'BAD_CERTIFICATE' };
  }
}

interface Heard {
  readonly answer: Answer;
  readonly localHost: string | undefined;
  /** True if a server is there, which may be a formatted scribe that answers only with its status. */
  readonly mayRun: boolean;
}

/** Connects to the peer, and returns what its certificate and its first line say. */
function listenTo(peer: Peer, { credentials }: Security, signal?: AbortSignal, voter?: string): Promise<Heard> {
  const hasSecret = credentials?.name.clusterId === NO_CLUSTER;
  return new Promise((resolve) => {
    const socket = openStream(peer.address, credentials, false) as Socket;
    let localHost: string | undefined;
    const settle = (answer: Answer, mayRun = false): void => {
      cancel();
      signal?.removeEventListener('abort', giveUp);
      resolve({ answer, localHost, mayRun });
      socket.destroy();
    };
    const silent = (why: string, mayRun = false): void => settle({ ...peer, kind: 'silent', why }, mayRun);
    const giveUp = (): void => silent('it did not answer in time');
    const cancel = setStallAwareTimeout(systemClock, ANSWER_MILLIS, giveUp);
    const readLine = (scribeId: string): void => {
      let text = '';
      if (!hasSecret || voter !== undefined) socket.write(promptOf(voter));
      socket.setEncoding('latin1').on('data', (chunk: string) => {
        text += chunk;
        if (!text.startsWith('{')) silent('it is not blank', !hasSecret);
        else if (text.endsWith('\n') || text.length > MAX_ANSWER_BYTES)
          settle(parseAnswer({ ...peer, scribeId }, text));
      });
    };
    signal?.addEventListener('abort', giveUp);
    socket.on('error', (error) => {
      const why = explainTls(error, credentials);
      // While a cluster changes over to certificates, a peer may still run without TLS.
      settle({ ...peer, kind: 'silent', why, isUntrusted: isAboutCertificates(error) }, credentials?.isOptional);
    });
    socket.on('close', () => silent('it closed the connection', !hasSecret));
    socket.once('connect', () => {
      localHost = socket.localAddress;
      if (credentials === null) readLine(peer.scribeId);
    });
    socket.once('secureConnect', () => {
      const certificate = (socket as TLSSocket).getPeerX509Certificate();
      const name = certificate === undefined ? null : nameIn(certificate);
      const isStranger = name?.clusterId === NO_CLUSTER && name.id !== peer.scribeId;
      if (name?.role !== 'scribe' || isStranger) return silent(`${name?.role} ${name?.id} is there`);
      if (name.clusterId === credentials?.name.clusterId) return readLine(name.id);
      if (hasSecret) return settle({ ...peer, scribeId: name.id, kind: 'formatted', clusterId: name.clusterId });
      silent(`its certificate is for the cluster ${name.clusterId}`);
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
    const { schema, kind, scribeId, address, clusterId, storageUuid, sinceMillis, pledge, ban, refusal, starting } =
      JSON.parse(text);
    if (typeof refusal === 'string') return { ...unreadable, why: `it has refused this caller: ${shown(refusal)}` };
    if (schema === SCHEMA && kind === 'formatted' && isHex(clusterId)) {
      const hasDisk = isHex(starting?.storageUuid) && typeof starting.address === 'string';
      return { ...peer, kind, clusterId, ...(hasDisk && { starting }) };
    }
    if (address !== peer.address) return { ...peer, kind: 'silent', why: `the scribe there calls itself ${address}` };
    const isTime = Number.isSafeInteger(sinceMillis) && sinceMillis >= 0;
    const isSound = schema === SCHEMA && isHex(storageUuid) && isTime && (pledge === null || isHex(pledge));
    const hasId = typeof scribeId === 'string' && ID_PATTERN.test(scribeId);
    if (!isSound || !hasId || ![undefined, 'option', 'certificate'].includes(ban)) return unreadable;
    return {
      ...peer,
      scribeId,
      kind: 'blank',
      storageUuid,
      sinceMillis,
      bootstrapPromise: pledge,
      ...(ban && { ban }),
    };
  } catch {
    return unreadable;
  }
}
