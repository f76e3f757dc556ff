/**
 * The handshake that opens a link: the dialler sends a Hello, and the acceptor answers with a Welcome or a Refusal. The
 * handshake checks the cluster id, the shard, the identity and the protocol version (N06). These three frames are sent
 * before a version is agreed on, so their layout must never change.
 *
 * A link belongs to one shard, and no later frame names that shard. The Hello and the Welcome carry the shard in the
 * header's field `sublog`.
 */

import { type ErrorCode, ScriptoriumError } from '../base/errors.ts';
import { OLDEST_RELEASE } from '../base/releases.ts';
import { badFrame } from './byte-reader.ts';
import { type Codec, choice, nullable, prose, struct, type UnionOf, u16, type ValueOf } from './codec.ts';
import { ERROR_CODE, ID, SERVER_ADDRESS, UUID } from './fields.ts';
import { FRAME_TYPES, finishFrame, nameShard, openFrame, readHead, shardIn, startFrame } from './frame.ts';

/**
 * A build speaks these protocol versions and all between them. A link uses the newest version that both sides speak, and
 * builds without a common version refuse each other. CONTRIBUTING.md says how to add a version.
 */
export const PROTOCOL_MIN = 20;
export const PROTOCOL_MAX = 21;
/** The first protocol with bodies (batch/body.ts), and with data blobs that end inside a block. */
export const PROTOCOL_WITH_BODIES = 21;

/** The range of protocol versions that one side speaks, inclusive. */
export interface ProtocolWindow {
  readonly protocolMin: number;
  readonly protocolMax: number;
}

const WINDOW: ProtocolWindow = { protocolMin: PROTOCOL_MIN, protocolMax: PROTOCOL_MAX };

/** Returns the newest protocol version that both sides speak, or null if there is none. */
export function commonProtocol(left: ProtocolWindow, right: ProtocolWindow): number | null {
  const last = Math.min(left.protocolMax, right.protocolMax);
  return last < Math.max(left.protocolMin, right.protocolMin) ? null : last;
}

/** Cluster id that a client sends if it accepts any cluster. */
export const ANY_CLUSTER = '0'.repeat(32);

const MAGIC = 0x42524353;
const MAX_MESSAGE_BYTES = 512;
const CAPACITY = 512;

const IDENTITY = struct({
  role: choice(['scribe', 'worker', 'client']),
  /** Readable name: the id of the scribe, worker or client. */
  id: ID,
  /** Unique key of 32 hex digits. A scribe uses its storage uuid, and a worker or client uses a random number. */
  key: UUID,
  /** `host:port` at which this side accepts connections, or null if it accepts no connections. */
  address: nullable(SERVER_ADDRESS),
});

const GREETING = struct({ protocolMin: u16, protocolMax: u16, clusterId: UUID, identity: IDENTITY }).refuse(
  'an empty range of protocols',
  ({ protocolMin, protocolMax }) => protocolMin === 0 || protocolMin > protocolMax,
);

/** The fields of each handshake frame, which follow the magic number. */
const HANDSHAKE = {
  hello: GREETING,
  welcome: GREETING.refuse('a Welcome that leaves the protocol open', (it) => it.protocolMin < it.protocolMax).convert(
    ({ protocolMin, clusterId, identity }) => ({ protocol: protocolMin, clusterId, identity }),
    ({ protocol, clusterId, identity }) => ({ protocolMin: protocol, protocolMax: protocol, clusterId, identity }),
  ),
  refusal: struct({ code: ERROR_CODE, message: prose(MAX_MESSAGE_BYTES) }),
};

export type LinkIdentity = ValueOf<typeof IDENTITY>;
export type LinkRole = LinkIdentity['role'];
/** The shard of the link. Absent for shard 0. */
type OfShard = { readonly shard?: number };
export type Hello = UnionOf<Pick<typeof HANDSHAKE, 'hello'>> & OfShard;
export type Welcome = UnionOf<Pick<typeof HANDSHAKE, 'welcome'>> & OfShard;
export type Refusal = UnionOf<Pick<typeof HANDSHAKE, 'refusal'>>;

const ofShard = (shard: number): OfShard => (shard === 0 ? {} : { shard });

export const hello = (clusterId: string, identity: LinkIdentity, shard = 0): Hello => ({
  kind: 'hello',
  ...WINDOW,
  clusterId,
  identity,
  ...ofShard(shard),
});

export function encodeHandshake(message: Hello | Welcome | Refusal): Uint8Array {
  const writer = startFrame(FRAME_TYPES[message.kind], CAPACITY);
  if (message.kind !== 'refusal') nameShard(writer, message.shard ?? 0);
  writer.u32(MAGIC);
  (HANDSHAKE[message.kind] as Codec<unknown>).write(writer, message);
  return finishFrame(writer);
}

/** Decodes a Hello, Welcome or Refusal. Throws BAD_FRAME for any other frame. */
export function decodeHandshake(frame: Uint8Array): Hello | Welcome | Refusal {
  const { type, head, batches } = openFrame(frame);
  if (batches.length > 0 || head.u32() !== MAGIC) throw badFrame('not a handshake');
  return { ...readHead(HANDSHAKE, 'handshake', type, head), ...ofShard(shardIn(frame)) };
}

/** Decides how the accepting side answers a Hello. `clusterId`, `identity` and `shard` are that side's own. */
export function answerHello(message: Hello, clusterId: string, identity: LinkIdentity, shard = 0): Welcome | Refusal {
  const protocol = commonProtocol(message, WINDOW);
  if (protocol === null) {
    const theirs = `${message.protocolMin} to ${message.protocolMax}`;
    const remedy = message.protocolMax < PROTOCOL_MIN ? `; upgrade to release ${OLDEST_RELEASE} first` : '';
    return refusal(
      'WRONG_PROTOCOL',
      `you speak protocol ${theirs}, but this side speaks ${PROTOCOL_MIN} to ${PROTOCOL_MAX}${remedy}`,
    );
  }
  const anyCluster = message.identity.role === 'client' && message.clusterId === ANY_CLUSTER;
  if (message.clusterId !== clusterId && !anyCluster) {
    return refusal(
      'WRONG_CLUSTER',
      `you belong to cluster ${message.clusterId}, but this side belongs to ${clusterId}`,
    );
  }
  const wanted = message.shard ?? 0;
  if (wanted !== shard) return refusal('WRONG_SHARD', `${identity.role} ${identity.id} does not serve shard ${wanted}`);
  if (message.identity.key === identity.key) return refusal('HANDSHAKE_FAILED', 'a link to oneself');
  return { kind: 'welcome', protocol, clusterId, identity, ...ofShard(shard) };
}

/** Checks the answer to the Hello `sent`. Returns the Welcome, or throws if the link must not be used. */
export function acceptAnswer(sent: Hello, answer: Hello | Welcome | Refusal): Welcome {
  if (answer.kind === 'refusal') throw new ScriptoriumError(answer.code, `refused: ${answer.message}`);
  if (answer.kind === 'hello') throw badFrame('a Hello in answer to a Hello');
  if (answer.protocol < sent.protocolMin || answer.protocol > sent.protocolMax) {
    throw new ScriptoriumError('WRONG_PROTOCOL', `the other side chose the unsupported protocol ${answer.protocol}`);
  }
  const anyCluster = sent.identity.role === 'client' && sent.clusterId === ANY_CLUSTER;
  if (answer.clusterId !== sent.clusterId && !anyCluster) {
    const message = `the other side belongs to cluster ${answer.clusterId}, but this side belongs to ${sent.clusterId}`;
    throw new ScriptoriumError('WRONG_CLUSTER', message);
  }
  if ((answer.shard ?? 0) !== (sent.shard ?? 0)) {
    const message = `the other side serves shard ${answer.shard ?? 0}, but this side asked for shard ${sent.shard ?? 0}`;
    throw new ScriptoriumError('WRONG_SHARD', message);
  }
  if (answer.identity.key === sent.identity.key) throw new ScriptoriumError('HANDSHAKE_FAILED', 'a link to oneself');
  return answer;
}

export const refusal = (code: ErrorCode, message: string): Refusal => ({ kind: 'refusal', code, message });
