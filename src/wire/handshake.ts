/**
 * Handshake of a link: one side sends Hello, the other answers Welcome or Refusal. It checks the cluster, the identity
 * and the protocol version (N06). The layout of these three frames never changes.
 */
import { type ErrorCode, ScriptoriumError } from '../base/errors.ts';
import { type ByteReader, badFrame } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { readErrorCode } from './client-protocol.ts';
import { ADDRESS_PATTERN, ID_PATTERN, readChoice, writeChoice } from './fields.ts';
import { FRAME_TYPES, finishFrame, openFrame, startFrame } from './frame.ts';
import { PROTOCOL_MAX, PROTOCOL_MIN } from './protocols.ts';

export interface ProtocolWindow {
  readonly protocolMin: number;
  readonly protocolMax: number;
}

const WINDOW: ProtocolWindow = { protocolMin: PROTOCOL_MIN, protocolMax: PROTOCOL_MAX };

export function commonProtocol(left: ProtocolWindow, right: ProtocolWindow): number | null {
  const last = Math.min(left.protocolMax, right.protocolMax);
  return last < Math.max(left.protocolMin, right.protocolMin) ? null : last;
}

/** Cluster id that a client sends if it accepts any cluster. */
export const ANY_CLUSTER = '0'.repeat(32);

export type LinkRole = 'scribe' | 'worker' | 'client';

export interface LinkIdentity {
  readonly role: LinkRole;
  /** Readable name: the id of the scribe, worker or client. */
  readonly id: string;
  /** Unique key of 32 hex digits: the storage uuid of a scribe, or a random number of a worker or client. */
  readonly key: string;
  /** `host:port` at which this side accepts connections, or null if it accepts no connections. */
  readonly address: string | null;
}

export interface Hello extends ProtocolWindow {
  readonly kind: 'hello';
  readonly clusterId: string;
  readonly identity: LinkIdentity;
}

export interface Welcome {
  readonly kind: 'welcome';
  readonly protocol: number;
  readonly clusterId: string;
  readonly identity: LinkIdentity;
}

export interface Refusal {
  readonly kind: 'refusal';
  readonly code: ErrorCode;
  readonly message: string;
}

const MAGIC = 0x42524353;
const ROLES: readonly LinkRole[] = ['scribe', 'worker', 'client'];
const MAX_MESSAGE_BYTES = 512;
const CAPACITY = 512;

export const hello = (clusterId: string, identity: LinkIdentity, protocolMin = PROTOCOL_MIN): Hello => ({
  kind: 'hello',
  ...WINDOW,
  protocolMin,
  clusterId,
  identity,
});

export function encodeHandshake(message: Hello | Welcome | Refusal): Uint8Array {
  const writer = startFrame(FRAME_TYPES[message.kind], CAPACITY);
  writer.u32(MAGIC);
  if (message.kind === 'refusal') {
    writer.ascii(message.code);
    writer.prose(message.message, MAX_MESSAGE_BYTES);
    return finishFrame(writer);
  }
  writer.u16(message.kind === 'hello' ? message.protocolMin : message.protocol);
  writer.u16(message.kind === 'hello' ? message.protocolMax : message.protocol);
  writer.hex128(message.clusterId);
  writeIdentity(writer, message.identity);
  return finishFrame(writer);
}

/** Decodes a Hello, Welcome or Refusal. Throws BAD_FRAME for any other frame. */
export function decodeHandshake(frame: Uint8Array): Hello | Welcome | Refusal {
  const { type, head, batches } = openFrame(frame);
  if (batches.length > 0 || head.u32() !== MAGIC) throw badFrame('not a handshake');
  const message = readHandshake(type, head);
  head.end();
  return message;
}

export function answerHello(message: Hello, clusterId: string, identity: LinkIdentity): Welcome | Refusal {
  const protocol = commonProtocol(message, WINDOW);
  if (protocol === null) {
    const theirs = `${message.protocolMin} to ${message.protocolMax}`;
    return refusal('WRONG_PROTOCOL', `you speak protocol ${theirs}, this side ${PROTOCOL_MIN} to ${PROTOCOL_MAX}`);
  }
  const anyCluster = message.identity.role === 'client' && message.clusterId === ANY_CLUSTER;
  if (message.clusterId !== clusterId && !anyCluster) {
    return refusal('WRONG_CLUSTER', `you belong to cluster ${message.clusterId}, this side to ${clusterId}`);
  }
  if (message.identity.key === identity.key) return refusal('HANDSHAKE_FAILED', 'a link to oneself');
  return { kind: 'welcome', protocol, clusterId, identity };
}

export function acceptAnswer(sent: Hello, answer: Hello | Welcome | Refusal): Welcome {
  if (answer.kind === 'refusal') throw new ScriptoriumError(answer.code, `refused: ${answer.message}`);
  if (answer.kind === 'hello') throw badFrame('a Hello in answer to a Hello');
  if (answer.protocol < sent.protocolMin || answer.protocol > sent.protocolMax) {
    throw new ScriptoriumError('WRONG_PROTOCOL', `the other side chose protocol ${answer.protocol}`);
  }
  const anyCluster = sent.identity.role === 'client' && sent.clusterId === ANY_CLUSTER;
  if (answer.clusterId !== sent.clusterId && !anyCluster) {
    const message = `the other side belongs to cluster ${answer.clusterId}, this side to ${sent.clusterId}`;
    throw new ScriptoriumError('WRONG_CLUSTER', message);
  }
  if (answer.identity.key === sent.identity.key) throw new ScriptoriumError('HANDSHAKE_FAILED', 'a link to oneself');
  return answer;
}

export const refusal = (code: ErrorCode, message: string): Refusal => ({ kind: 'refusal', code, message });

function readHandshake(type: number, head: ByteReader): Hello | Welcome | Refusal {
  if (type === FRAME_TYPES.refusal) return refusal(readErrorCode(head), head.prose(MAX_MESSAGE_BYTES));
  if (type !== FRAME_TYPES.hello && type !== FRAME_TYPES.welcome) throw badFrame('not a handshake');
  const low = head.u16();
  const high = head.u16();
  if (low === 0 || low > high) throw badFrame('an empty range of protocols');
  const clusterId = head.hex128();
  const identity = readIdentity(head);
  if (type === FRAME_TYPES.hello) return { kind: 'hello', protocolMin: low, protocolMax: high, clusterId, identity };
  if (low !== high) throw badFrame('a Welcome that leaves the protocol open');
  return { kind: 'welcome', protocol: low, clusterId, identity };
}

function writeIdentity(writer: ByteWriter, identity: LinkIdentity): void {
  writeChoice(writer, ROLES, identity.role);
  writer.ascii(identity.id);
  writer.hex128(identity.key);
  writer.u8(identity.address === null ? 0 : 1);
  if (identity.address !== null) writer.ascii(identity.address);
}

const readIdentity = (head: ByteReader): LinkIdentity => ({
  role: readChoice(head, ROLES),
  id: head.ascii(ID_PATTERN),
  key: head.hex128(),
  address: head.flag() ? head.ascii(ADDRESS_PATTERN) : null,
});
