/** A fixed sample of every frame. The golden vectors are their bytes, so never change a value here. Add new ones. */

import type { MembershipChange } from '../../src/core/membership.ts';
import type { Message, ProbeReply } from '../../src/core/messages.ts';
import type { Batch } from '../../src/core/types.ts';
import { BodyWriter } from '../../src/node/worker/proposals/body-writer.ts';
import {
  type BatchPlace,
  BULK_HEADROOM_BYTES,
  encodeBatch,
  encodeBulkInPlace,
  encodeCodeUpgradeBatch,
  encodeConfigurationBatch,
  encodeNoopBatch,
  encodeNoteBatch,
  encodeRestoreMark,
  encodeSkipBatch,
} from '../../src/wire/batch/batch.ts';
import { EntryWriter } from '../../src/wire/batch/entries.ts';
import { encodePieces, pieceIn, toggleSaltOfParts } from '../../src/wire/blob.ts';
import {
  type ClientReply,
  type ClientRequest,
  decodeReply,
  decodeRequest,
  encodeReply,
  encodeRequest,
} from '../../src/wire/client-protocol.ts';
import { decodeHandshake, encodeHandshake, type Hello, type Refusal, type Welcome } from '../../src/wire/handshake.ts';
import { decodeMessage, encodeMessage } from '../../src/wire/message.ts';
import { type Descriptor, idOfSnapshot } from '../../src/wire/objects.ts';
import { encodeResults } from '../../src/wire/results.ts';
import type { Snapshot } from '../../src/wire/snapshot.ts';
import { chunkedOf } from './pieces.ts';

const CLUSTER = '00112233445566778899aabbccddeeff';
const UUIDS = ['a1', 'b2', 'c3'].map((pair) => pair.repeat(16));
const INCARNATION = '0f1e2d3c4b5a69788796a5b4c3d2e1f0';
const configuration = {
  scribes: UUIDS.map((storageUuid, place) => ({
    scribeId: `scribe-${place + 1}`,
    storageUuid,
    address: `127.0.0.1:${7101 + place}`,
  })),
};
const nonVoter = { scribeId: 'scribe-3', storageUuid: 'd4'.repeat(16), address: '127.0.0.1:7104' };
const quorums = { commit: 1, vote: 3 };
const changed = [...configuration.scribes.slice(0, 2), nonVoter];
const leader = { workerId: 'worker-1', incarnation: INCARNATION, address: '[::1]:7201' };

function entries(...texts: string[]): { count: number; section: Uint8Array } {
  const writer = new EntryWriter();
  for (const text of texts) writer.append(Buffer.from(text));
  return writer.take();
}

const place = (term: number, firstIndex: number) => ({ term, firstIndex, timestampMillis: 1_700_000_000_123 });
const commands = entries('SET a 1', '', 'INCR a');

const SHOP = { file: 'shop-2.js', hash: '00112233445566778899aabbccddeeff' };

const archive = { url: 's3://bucket/prefix', keyId: '0123456789abcdef', retentionDays: 30 };

/** Golden vectors keep their names, so the vectors of synthetic load have older names. */
const SYNTHETIC_NAMES = { batch: 'filler', request: 'fill' } as const;

function bulk(length: number, content: Uint8Array) {
  const withHeadroom = Buffer.concat([Buffer.alloc(BULK_HEADROOM_BYTES), content]).subarray(BULK_HEADROOM_BYTES);
  toggleSaltOfParts(pieceIn(withHeadroom).sums, { dataBlob: 42, offset: 0 });
  return encodeBulkInPlace(place(7, 42), { dataBlob: 42, offset: 0, length }, withHeadroom);
}

const OUT_OF_LINE_VALUE = bulk(4096, [...encodePieces([Buffer.from('a photo')])][0]!);
const head = new EntryWriter();
head.append(Buffer.from('PUT a'));
head.addPlace(0)({ dataBlob: 42, offset: 0, length: 7 });

/** Builds a batch as a leader does, with one command for each of `values`. The body begins at `offset`. */
export function batchWithBody(at: BatchPlace, dataBlob: number, offset: number, ...values: Uint8Array[]): Batch {
  const entries = new EntryWriter();
  const body = new BodyWriter(undefined, 4, 0, 0);
  for (const value of values) {
    const start = entries.byteLength;
    entries.append(Buffer.from('PUT a'));
    body.add(value, entries.addPlace(start));
  }
  return body.finish(entries, at, { dataBlob, offset, length: body.byteLength });
}

const WITH_BODY = batchWithBody(place(7, 44), 42, 4103, Buffer.alloc(4090, 'a photo'), Buffer.alloc(20, 'another'));

/** One batch of each kind. */
export const BATCHES = {
  'command-with-body': WITH_BODY,
  head: WITH_BODY.stub!,
  outOfLineValue: OUT_OF_LINE_VALUE,
  stub: OUT_OF_LINE_VALUE.stub!,
  'command-with-out-of-line-value': encodeBatch({
    ...place(7, 43),
    kind: 'command',
    count: 1,
    section: head.take().section,
  }),
  noop: encodeNoopBatch(place(7, 41)),
  [SYNTHETIC_NAMES.batch]: encodeBatch({
    ...place(7, 42),
    kind: 'synthetic',
    count: commands.count,
    section: commands.section,
  }),
  command: encodeBatch({ ...place(7, 42), kind: 'command', count: commands.count, section: commands.section }),
  configuration: encodeConfigurationBatch(place(8, 45), configuration),
  restoreMark: encodeRestoreMark(place(8, 2 ** 33), { lastIndex: 45, holds: true }),
  'note-mark': encodeNoteBatch(place(8, 46), { kind: 'mark', nodeMajor: 24 }),
  'note-engine': encodeNoteBatch(place(8, 48), { kind: 'engine', hashes: Buffer.from('hashes') }),
  'note-state-hash': encodeNoteBatch(place(8, 47), { kind: 'stateHash', index: 46, results: 7, digest: 'a\ud83d' }),
  'note-snapshot': encodeNoteBatch(place(8, 48), { kind: 'snapshot', index: 47 }),
  skip: encodeSkipBatch(place(8, 46), 42),
  codeUpgrade: encodeCodeUpgradeBatch(place(8, 46), { from: { file: 'shop-1.js', hash: INCARNATION }, to: SHOP }),
  'configuration-target': encodeConfigurationBatch(place(9, 46), { ...configuration, target: { scribes: changed } }),
  'configuration-joint': encodeConfigurationBatch(place(9, 47), { scribes: changed, outgoing: configuration }),
  'configuration-quorums': encodeConfigurationBatch(place(9, 48), { ...configuration, quorums }),
  'configuration-archive': encodeConfigurationBatch(place(9, 51), { ...configuration, archive }),
  'configuration-archive-joint': encodeConfigurationBatch(place(9, 52), {
    scribes: changed,
    outgoing: { ...configuration, quorums },
    archive: { url: '/var/archive' },
  }),
  'configuration-archive-cold': encodeConfigurationBatch(place(9, 54), {
    ...configuration,
    archive: { ...archive, tiering: true },
    coldThrough: 41,
  }),
  'configuration-archive-workers': encodeConfigurationBatch(place(9, 55), {
    ...configuration,
    archive: { ...archive, tiering: true },
    archiveWorkers: [
      { workerId: 'w1', incarnation: '1f'.repeat(16), host: 7 },
      { workerId: 'w2', incarnation: '2e'.repeat(16), host: 0xffff_fffe },
    ],
  }),
  'configuration-machines': encodeConfigurationBatch(place(9, 56), {
    ...configuration,
    archive,
    machines: [
      { name: 'billing', firstShard: 1, shards: 1, firstVoters: configuration },
      { name: 'seats', firstShard: 4, shards: 8, firstVoters: { ...configuration, quorums }, quotaBytes: 2 ** 33 },
    ],
    nextShard: 12,
  }),
  'configuration-machines-deleted': encodeConfigurationBatch(place(9, 57), {
    ...configuration,
    deletedNames: ['billing', 'seats'],
    nextShard: 12,
  }),
  'configuration-following': encodeConfigurationBatch(place(9, 58), {
    ...configuration,
    target: { scribes: changed },
    followedIndex: 77,
  }),
  'configuration-restored': encodeConfigurationBatch(place(9, 53), { ...configuration, wasRestored: true }),
  'configuration-archive-off': encodeConfigurationBatch(place(9, 53), { ...configuration, hadArchive: true }),
  'configuration-quorums-joint': encodeConfigurationBatch(place(9, 49), {
    scribes: changed,
    outgoing: { ...configuration, quorums },
  }),
  'configuration-quorums-target': encodeConfigurationBatch(place(9, 50), {
    ...configuration,
    target: { scribes: changed, quorums },
  }),
};

const CHUNKS = [
  { digest: 'c4'.repeat(32), bytes: 4_200_000 },
  { digest: 'c5'.repeat(32), bytes: 1_100_000 },
];

export const SNAPSHOT: Snapshot = {
  id: { index: 44, term: 7 },
  timestampMillis: 1_700_000_000_123,
  configuration: { id: { index: 1, term: 1 }, configuration },
  machine: 'shop-2.js',
  code: SHOP,
  blocks: 2,
  bytes: 262_145,
  digest: '0123456789abcdef'.repeat(4),
};

const probeReply: ProbeReply = {
  kind: 'probeReply',
  round: 3,
  term: 8,
  tail: { index: 45, term: 8 },
  logStart: { index: 0, term: 0 },
  commit: { index: 41, term: 7 },
  configuration: { id: { index: 1, term: 1 }, configuration },
  leader: { identity: leader, term: 7, silentMillis: 120 },
  leaderLive: true,
  storage: 'ok',
};

export const MESSAGES: { readonly [K in Message['kind']]: Extract<Message, { kind: K }> } = {
  probe: { kind: 'probe', round: 3 },
  probeReply,
  vote: { kind: 'vote', term: 9, incarnation: INCARNATION, tail: { index: 45, term: 8 } },
  transferVote: { kind: 'transferVote', askedIn: 8, term: 9, incarnation: INCARNATION, tail: { index: 45, term: 8 } },
  takeOver: { kind: 'takeOver', term: 8, incarnation: INCARNATION, tail: { index: 45, term: 8 } },
  voteReply: { kind: 'voteReply', requestTerm: 9, term: 9, reason: 'granted', tail: { index: 45, term: 8 } },
  append: {
    kind: 'append',
    leaseMillis: 0,
    leaderTimeoutMillis: 300,
    term: 8,
    incarnation: INCARNATION,
    prev: { index: 40, term: 6 },
    batches: [BATCHES.noop, BATCHES.command, BATCHES.configuration],
    commit: 40,
    round: 2 ** 33,
    echo: true,
  },
  appendReply: {
    kind: 'appendReply',
    leaseMillis: 0,
    term: 8,
    incarnation: INCARNATION,
    durable: { index: 44, term: 7 },
    conflict: { index: 12, term: 3 },
    round: 17,
    fsyncMicros: 412,
  },
  read: { kind: 'read', request: 5, prev: { index: 40, term: 6 }, asOf: { index: 45, term: 8 }, maxBytes: 1_048_576 },
  readReply: {
    kind: 'readReply',
    request: 5,
    outcome: 'entries',
    batches: [BATCHES.noop, BATCHES.command],
    hint: { index: 0, term: 0 },
    commit: { index: 41, term: 7 },
  },
  fetch: {
    kind: 'fetch',
    term: 8,
    incarnation: INCARNATION,
    source: 'b2'.repeat(16),
    upTo: { index: 44, term: 7 },
    leaderTimeoutMillis: 300,
  },
  configurationNotice: {
    kind: 'configurationNotice',
    term: 9,
    configuration: { id: { index: 47, term: 9 }, configuration: { scribes: changed, outgoing: configuration } },
    committed: true,
  },
  follow: { kind: 'follow', tail: { index: 12, term: 3 } },
  leaderNotice: { kind: 'leaderNotice', term: 8, leader },
  leaderGone: { kind: 'leaderGone', turn: 1, answer: probeReply },
  commitConflict: { kind: 'commitConflict', term: 8, incarnation: INCARNATION, committed: { index: 44, term: 7 } },
  time: { kind: 'time', wallMillis: 1_700_000_000_000 },
  indexRequest: { kind: 'indexRequest', request: 99 },
  indexReply: { kind: 'indexReply', request: 99, index: 2 ** 53 - 1 },
};

const OBJECT_ID = '0123456789abcdef'.repeat(4);
const BUNDLE: Descriptor = {
  kind: 'bundle',
  blocks: 2,
  bytes: 300_000,
  digest: OBJECT_ID,
  meta: Uint8Array.of(1, 2, 3),
};
const VERIFICATION = { verifiedMillis: 1_700_000_000_000, retention: { bytes: 1024, millis: 60_000 } };

/** The frame codec does not check the content of a piece. */
const PIECE = Buffer.from('blocks and sums');
const CATALOG = { index: 90, through: 77, live: [41, 80], open: [80] };

export const REQUESTS: { readonly [K in ClientRequest['kind']]: Extract<ClientRequest, { kind: K }> } = {
  propose: { kind: 'propose', request: 1, deadlineMillis: 5000, evenIfFull: true, ...entries('SET a 1', 'SET b 2') },
  query: { kind: 'query', request: 2, deadlineMillis: 250, query: Buffer.from('GET a') },
  status: { kind: 'status', request: 3 },
  proposeSynthetic: {
    kind: 'proposeSynthetic',
    request: 31,
    deadlineMillis: 5000,
    evenIfFull: false,
    ...entries('any', 'bytes'),
  },
  probeDisk: { kind: 'probeDisk', request: 32 },
  padding: { kind: 'padding', request: 32, padding: Buffer.alloc(3) },
  measureLinks: { kind: 'measureLinks', request: 32 },
  usage: { kind: 'usage', request: 32 },
  override: {
    kind: 'override',
    request: 33,
    leaseMillis: 10_000,
    settings: { maxBatchesInFlight: 8, maxBlockBytes: 65_536 },
  },
  askToJoin: { kind: 'askToJoin', request: 35, member: nonVoter, isNewcomer: true, committed: { index: 9, term: 2 } },
  keepSettings: { kind: 'keepSettings', request: 34, settings: { maxBatchBytes: 16_384 } },
  measureDisk: { kind: 'measureDisk', request: 12 },
  changeMembers: {
    kind: 'changeMembers',
    request: 4,
    change: { kind: 'replace', scribeId: 'scribe-3', member: nonVoter },
  },
  relay: { kind: 'relay', request: 0, leader: '10.0.0.11:7120' },
  watchWorkers: { kind: 'watchWorkers', request: 5 },
  beginBlob: { kind: 'beginBlob', request: 6, upload: 3, blob: { kind: 'dataBlob', id: 41, size: 7 } },
  writeBlob: { kind: 'writeBlob', request: 6, upload: 3, block: 1, piece: PIECE },
  completeBlob: { kind: 'completeBlob', request: 7, upload: 3, descriptor: BUNDLE },
  outOfLinePiece: { kind: 'outOfLinePiece', request: 1, piece: PIECE },
  proposeWithBody: {
    kind: 'proposeWithBody',
    request: 1,
    deadlineMillis: 5000,
    evenIfFull: false,
    section: entries('PUT a').section,
    value: Buffer.from('a photo'),
  },
  proposeOutOfLine: {
    kind: 'proposeOutOfLine',
    request: 1,
    deadlineMillis: 5000,
    evenIfFull: false,
    outOfLineBytes: 7,
    section: entries('PUT a').section,
    piece: PIECE,
  },
  // The golden file has the bytes of this text.
  passReadToken: { kind: 'passReadToken', request: 6, readToken: Buffer.from('a ticket') },
  keepOutOfLineValues: { kind: 'keepOutOfLineValues', request: 6, through: { index: 77, term: 7 } },
  askSpace: { kind: 'askSpace', request: 6, bytes: 70_000 },
  markObjectVerified: { kind: 'markObjectVerified', request: 7, id: OBJECT_ID, verification: VERIFICATION },
  discardObject: { kind: 'discardObject', request: 7, id: OBJECT_ID },
  listObjects: { kind: 'listObjects', request: 8 },
  describeObject: { kind: 'describeObject', request: 8, id: OBJECT_ID },
  retainDataBlobs: { kind: 'retainDataBlobs', request: 6, catalog: CATALOG },
  archived: { kind: 'archived', request: 6, report: { url: archive.url, index: 77 } },
  listDataBlobs: { kind: 'listDataBlobs', request: 6 },
  askReadTokenKey: { kind: 'askReadTokenKey', request: 6 },
  readRanges: {
    kind: 'readRanges',
    request: 6,
    ranges: [
      { dataBlob: 41, offset: 5, length: 70_000 },
      { dataBlob: 80, offset: 0, length: 1 },
    ],
    mac: Buffer.alloc(32, 0xab),
  },
  releaseDataBlobs: { kind: 'releaseDataBlobs', request: 6, ids: [7, 41] },
  useReserve: { kind: 'useReserve', request: 6, dataBlob: 41 },
  pinChunks: { kind: 'pinChunks', request: 6, chunks: CHUNKS },
  holdDataBlobs: { kind: 'holdDataBlobs', request: 6 },
  takeSnapshot: { kind: 'takeSnapshot', request: 9 },
  skip: { kind: 'skip', request: 10, index: 77 },
  codeUpgrade: { kind: 'codeUpgrade', request: 11, step: 'try', code: SHOP },
  readBlob: { kind: 'readBlob', request: 9, id: OBJECT_ID, block: 1, blocks: 64 },
};

const OLD_PIECE = Buffer.from('old');
const NEW_PIECE = Buffer.from('new');
export const CHUNKED_SAMPLE = chunkedOf(
  SNAPSHOT,
  [NEW_PIECE, Buffer.from('inline'), OLD_PIECE],
  [[Buffer.from('dead'), OLD_PIECE], [NEW_PIECE]],
);

/** Further samples of the membership request: one for each kind of change that the sample above does not cover. */
const CHANGES: Readonly<Record<string, MembershipChange>> = {
  'changeMembers-add': { kind: 'add', member: nonVoter },
  'changeMembers-add-quorums': { kind: 'add', member: nonVoter, quorums: { commit: 2, vote: 3 } },
  'changeMembers-remove': { kind: 'remove', scribeId: 'scribe-3', quorums: 'majority' },
  'changeMembers-archive': { kind: 'archive', archive },
  'changeMembers-archive-off': { kind: 'archive', archive: null },
  'changeMembers-create-machine': { kind: 'createMachine', name: 'seats', shards: 8, quotaBytes: 2 ** 33 },
  'changeMembers-delete-machine': { kind: 'deleteMachine', name: 'seats' },
  'changeMembers-machine-quota': { kind: 'machineQuota', name: 'seats', quotaBytes: null },
  'changeMembers-quorums': { kind: 'quorums', quorums },
};

export const REPLIES: { readonly [K in ClientReply['kind']]: Extract<ClientReply, { kind: K }> } = {
  readTokenKey: { kind: 'readTokenKey', request: 6, key: Buffer.alloc(32, 0xcd) },
  noted: { kind: 'noted', request: 6 },
  pinnedChunks: { kind: 'pinnedChunks', request: 6, areWhole: [true, false] },
  dataBlobList: {
    kind: 'dataBlobList',
    request: 6,
    catalog: CATALOG,
    dataBlobs: [{ id: 41, size: 7, isWhole: true, lastIndex: 45 }],
  },
  proposed: {
    kind: 'proposed',
    request: 1,
    firstIndex: 42,
    count: 2,
    results: encodeResults([
      { failed: false, bytes: Buffer.from('OK') },
      { failed: true, bytes: Buffer.from('no such key') },
    ]),
  },
  queryReply: { kind: 'queryReply', request: 2, result: Buffer.from('1') },
  failure: {
    kind: 'failure',
    request: 2,
    code: 'NOT_LEADER',
    outcome: 'not-executed',
    message: 'worker-1 leads – ask there',
    leader: '127.0.0.1:7201',
  },
  membersChanged: { kind: 'membersChanged', request: 4 },
  workers: { kind: 'workers', request: 5, addresses: ['127.0.0.1:7201', '[::1]:7202'] },
  statusReply: { kind: 'statusReply', request: 3, status: { role: 'leader', term: 8 } },
  objectDescription: { kind: 'objectDescription', request: 8, descriptor: BUNDLE },
  objectList: {
    kind: 'objectList',
    request: 8,
    objects: [
      { id: OBJECT_ID, isWhole: false, codeHash: INCARNATION, verified: null },
      {
        id: idOfSnapshot(SNAPSHOT),
        isWhole: true,
        codeHash: null,
        verified: { snapshot: SNAPSHOT, verification: VERIFICATION },
      },
    ],
  },
  skipped: { kind: 'skipped', request: 10 },
  codeUpgraded: { kind: 'codeUpgraded', request: 11 },
  snapshotDescription: { kind: 'snapshotDescription', request: 8, snapshot: SNAPSHOT },
  blobPiece: { kind: 'blobPiece', request: 9, piece: PIECE },
  space: { kind: 'space', request: 6, bytes: 2 ** 33 },
};

export const HANDSHAKES: { readonly hello: Hello; readonly welcome: Welcome; readonly refusal: Refusal } = {
  hello: {
    kind: 'hello',
    protocolMin: 1,
    protocolMax: 1,
    clusterId: CLUSTER,
    identity: { role: 'worker', id: 'worker-1', key: INCARNATION, address: '127.0.0.1:7201' },
  },
  welcome: {
    kind: 'welcome',
    protocol: 1,
    clusterId: CLUSTER,
    identity: { role: 'scribe', id: 'scribe-1', key: 'a1'.repeat(16), address: null },
  },
  refusal: { kind: 'refusal', code: 'WRONG_CLUSTER', message: 'you belong elsewhere' },
};

export interface Sample {
  readonly name: string;
  readonly value: unknown;
  readonly frame: Uint8Array;
  decode(frame: Uint8Array): unknown;
}

const sample = <T extends { readonly kind: string }>(
  value: T,
  encode: (value: T) => Uint8Array,
  decode: (frame: Uint8Array) => unknown,
  name = value.kind === 'proposeSynthetic' ? SYNTHETIC_NAMES.request : value.kind,
): Sample => ({ name, value, frame: encode(value), decode });

/** Every frame of the wire format, with the decoder that reads it. */
export const SAMPLES: readonly Sample[] = [
  ...Object.values(HANDSHAKES).map((value) =>
    sample<Hello | Welcome | Refusal>(value, encodeHandshake, decodeHandshake),
  ),
  ...[HANDSHAKES.hello, HANDSHAKES.welcome].map((value) =>
    sample<Hello | Welcome | Refusal>({ ...value, shard: 7 }, encodeHandshake, decodeHandshake, `${value.kind}-shard`),
  ),
  ...Object.values(MESSAGES).map((value) => sample<Message>(value, encodeMessage, decodeMessage)),
  ...Object.values(REQUESTS).map((value) => sample<ClientRequest>(value, encodeRequest, decodeRequest)),
  ...Object.entries(CHANGES).map(([name, change]) =>
    sample<ClientRequest>({ kind: 'changeMembers', request: 4, change }, encodeRequest, decodeRequest, name),
  ),
  ...Object.values(REPLIES).map((value) => sample<ClientReply>(value, encodeReply, decodeReply)),
  sample<ClientRequest>(
    { ...REQUESTS.codeUpgrade, query: Buffer.from('?') },
    encodeRequest,
    decodeRequest,
    'codeUpgrade-query',
  ),
  sample<ClientRequest>(
    { ...REQUESTS.codeUpgrade, query: Buffer.alloc(0), settings: Buffer.from('{"a":1}') },
    encodeRequest,
    decodeRequest,
    'codeUpgrade-settings',
  ),
  sample<ClientReply>(
    { ...REPLIES.codeUpgraded, dryRunResult: { before: Buffer.from('old'), after: null, refusal: 'no' } },
    encodeReply,
    decodeReply,
    'codeUpgraded-result',
  ),
  sample<ClientRequest>(
    { ...REQUESTS.beginBlob, blob: { kind: 'chunk', ...CHUNKS[0]! } },
    encodeRequest,
    decodeRequest,
    'beginBlob-chunk',
  ),
  sample<ClientReply>(
    { ...REPLIES.snapshotDescription, snapshot: { ...SNAPSHOT, chunked: { indexBytes: 421, chunks: CHUNKS } } },
    encodeReply,
    decodeReply,
    'snapshotDescription-chunked',
  ),
];
