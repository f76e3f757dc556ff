/**
 * Peer discovery: how a peer tells what it is, to somebody who knows the secret but no cluster id. A formatted scribe does
 * nothing for it: its certificate names its cluster. A blank one has a certificate for no cluster, and sends one line of
 * JSON.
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

/** The cluster id in the certificates of those who have no cluster yet. No server of a cluster lets them in. */
export const NO_CLUSTER = ANY_CLUSTER;

const SCHEMA = 1;
const ANSWER_MILLIS = 2000;
const MAX_ANSWER_BYTES = 4096;
const MAX_CONNECTIONS = 128;

/** `localHost`: the address of this machine on the way to a peer that has answered. */
export type ReceivedAnswer = Answer & { readonly localHost?: string | undefined };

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

/** Never rejects: a peer that does not authenticate itself counts as silent. A formatted scribe answers under its own id, since it may have moved. */
export function ask(peer: Peer, { credentials }: Security, signal?: AbortSignal): Promise<ReceivedAnswer> {
  if (credentials === null || signal?.aborted)
    return Promise.resolve({ ...peer, kind: 'silent', why: 'it was not asked' });
  return new Promise((resolve) => {
    const socket: TLSSocket = connect({
      ...splitAddress(peer.address),
      lookup,
      secureContext: credentials.context,
      checkServerIdentity: () => undefined, // the name that counts is checked below
    });
    const settle = (answer: Answer): void => {
      cancel();
      signal?.removeEventListener('abort', giveUp);
      resolve({ ...answer, localHost: answer.kind === 'silent' ? undefined : socket.localAddress });
      socket.destroy();
    };
    const silent = (why: string): void => settle({ ...peer, kind: 'silent', why });
    const giveUp = (): void => silent('not in time');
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
      socket.setEncoding('latin1').on('data', (more: string) => {
        text += more;
        if (text.endsWith('\n') || text.length > MAX_ANSWER_BYTES) settle(parseAnswer(peer, text));
      });
    });
  });
}

/** Between peers, the key of `bootstrapPromise` is `pledge`. That spelling is part of the wire format. */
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
