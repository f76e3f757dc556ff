/**
 * Messages between clients and servers. Commands are sent as log entries, so the leader need not encode them. Scribes
 * serve only the status and blobs (blob-protocol.ts); workers serve everything except blobs.
 */

import { MAX_SETTINGS_BYTES } from '../base/machine-settings.ts';
import { MAX_FRAME_BYTES, MAX_OUT_OF_LINE_BYTES } from '../core/limits.ts';
import type { Index } from '../core/types.ts';
import { MAX_SECTION_BYTES } from './batch/batch.ts';
import type { OutOfLineValue } from './batch/bulk.ts';
import { countEntries } from './batch/entries.ts';
import { BLOB_ANSWERS, BLOB_CALLS, PIECE } from './blob-protocol.ts';
import { type ByteReader, badFrame } from './byte-reader.ts';
import {
  bytes,
  type Codec,
  choice,
  flag,
  list,
  nullable,
  prose,
  rest,
  struct,
  trailing,
  type UnionOf,
  u8,
  u16,
  u32,
  u64,
  unlessZero,
  type ValueOf,
} from './codec.ts';
import { CHANGE } from './configuration.ts';
import { ERROR_CODE, MACHINE_CODE, SERVER_ADDRESS } from './fields.ts';
import {
  FRAME_HEADER_BYTES,
  FRAME_TYPES,
  finishFrame,
  finishFrameBefore,
  openFrame,
  readHead,
  startFrame,
} from './frame.ts';
import { MANIFEST } from './snapshot.ts';
import { MAX_CODE_BYTES, parseCode } from './thrown-error.ts';

const MAX_MESSAGE_BYTES = 1024;
const MAX_STATUS_BYTES = 256 * 1024;
const HEAD_CAPACITY = 64;
/** Maximum number of addresses in a `workers` reply. More would be useless, as clients remember only this many. */
export const MAX_WORKERS_TOLD = 32;

export const MAX_QUERY_BYTES = MAX_FRAME_BYTES / 2;
export const MAX_RESULTS_BYTES = MAX_FRAME_BYTES - HEAD_CAPACITY;

/** Where the entries begin in the frame of a proposal. */
export const PROPOSAL_HEAD_BYTES = FRAME_HEADER_BYTES + 17;

/** Client request: append `count` entries to the log, without other entries between them. */
export interface ProposeRequest {
  readonly kind: 'propose';
  readonly request: number;
  /** Milliseconds that the client still waits for the reply. A duration is sent, because the clocks may differ. */
  readonly deadlineMillis: number;
  /** True if the leader is to append the entries even if its memory is full. */
  readonly evenIfFull: boolean;
  readonly count: number;
  /** The proposed entries in the format of entries.ts, at most MAX_SECTION_BYTES. */
  readonly section: Uint8Array;
}

/** Proposes entries that no state machine sees. With `evenIfFull`, also if the log cannot be compacted. */
interface SyntheticRequest extends Omit<ProposeRequest, 'kind'> {
  readonly kind: 'proposeSynthetic';
}

/** Reply to a proposal after all its entries are committed and applied. `results` has the format of results.ts. */
interface ProposeReply {
  readonly kind: 'proposed';
  readonly request: number;
  readonly firstIndex: Index;
  readonly count: number;
  readonly results: Uint8Array;
}

interface QueryRequest {
  readonly kind: 'query';
  readonly request: number;
  readonly deadlineMillis: number;
  readonly query: Uint8Array;
}

interface QueryReply {
  readonly kind: 'queryReply';
  readonly request: number;
  readonly result: Uint8Array;
}

/** Limits that `tune` changes on running servers. Workers have the first two (`BatchLimits`), scribes the others (`WriteOptions`). */
export interface Settings {
  /** Absent while the leader chooses the size by the load. */
  readonly maxBatchBytes?: number;
  /** How many batches the leader sends before the first of them is committed. */
  readonly maxBatchesInFlight?: number;
  /** The size up to which a scribe gathers records for one group commit. */
  readonly maxBlockBytes?: number;
  /** Always 1 without io_uring. */
  readonly blocksInFlight?: number;
}

const SETTINGS: Codec<Settings> = struct({
  maxBatchBytes: unlessZero(u32),
  maxBatchesInFlight: unlessZero(u32),
  maxBlockBytes: unlessZero(u32),
  blocksInFlight: unlessZero(u32),
});

/** `try`: on a copy of the state, and only on the worker that is asked. `replay`: see `CodeUpgrade.replays`. */
export const CODE_UPGRADE_STEPS = ['order', 'try', 'replay'] as const;
export type CodeUpgradeStep = (typeof CODE_UPGRADE_STEPS)[number];

export const MAX_DRY_RUN_ANSWER_BYTES = 3 * 1024 * 1024;
/** What a copy of the state has answered with the old code and the new, if it came so far, and why the dry run has refused. */
const DRY_RUN_RESULT = struct({
  before: nullable(bytes(u32, MAX_DRY_RUN_ANSWER_BYTES)),
  after: nullable(bytes(u32, MAX_DRY_RUN_ANSWER_BYTES)),
  refusal: nullable(prose(MAX_MESSAGE_BYTES)),
});
export type DryRunResult = ValueOf<typeof DRY_RUN_RESULT>;

export const PADDING_BYTES = 256 * 1024;

/** What follows the number of a request. Proposals and queries are written by hand, since they are sent for every call. */
const CALLS = {
  status: struct({}),
  /** To a scribe: measure how long its disk takes for a write. The reply is a `statusReply` with `DiskTimes`. */
  measureDisk: struct({}),
  /** To a scribe: try sizes and depths of writes on its disk. The reply is a `statusReply` with a `DiskProbe`. */
  probeDisk: struct({}),
  /** To any server: bytes that only measure the link. The reply is `noted`. */
  padding: struct({ padding: bytes(u32, PADDING_BYTES) }),
  /** To a worker: measure its links to the scribes. The reply is a `statusReply` with `LinkStats` by address. */
  measureLinks: struct({}),
  /** To any server. The reply is a `statusReply` with its `Usage`. */
  usage: struct({}),
  /** To any server: use these settings for a while. The reply is a `statusReply` with the `Settings` in force. */
  override: struct({ leaseMillis: u32, settings: SETTINGS }),
  /** To any server: use these settings too, until it ends. None: drop all that were kept. The reply is that of `override`. */
  keepSettings: struct({ settings: SETTINGS }),
  changeMembers: struct({ change: CHANGE }),
  /** Report the addresses of the other workers, at once and after every change. */
  watchWorkers: struct({}),
  /** Has no reply. While this worker leads, pass on to it what only a leader can do. Null ends that. */
  relay: struct({ leader: nullable(SERVER_ADDRESS) }),
  /** Have all workers skip a log entry that ends their state machines. */
  skip: struct({ index: u64 }),
  /** Replace the state machine by the one in this module, on all workers. */
  codeUpgrade: struct({
    step: choice(CODE_UPGRADE_STEPS),
    code: MACHINE_CODE,
    /**
     * Makes `try` a dry run, which stores nothing: the reply has the answers of the copy to this query. An `order` is refused if the
     * new code throws at it on the last state; it takes the place of the runtime's `dryRunQuery`.
     */
    query: trailing(bytes(u32), undefined),
    /** The settings that the hash of `code` covers, as JSON. They need a `query` before them; an empty one then means none. */
    settings: trailing(bytes(u16, MAX_SETTINGS_BYTES), undefined),
  }),
  /** To a worker: take a snapshot and store it on the scribes. The reply is a `snapshotDescription`. */
  takeSnapshot: struct({
    /** From a leader: recent queries, for the verification. Without them, a leader may pass the request on. */
    queries: trailing(list(u8, bytes(u16)), undefined),
  }),
  /** Has no reply. The pieces of an out-of-line value but the last come just before its proposal, with the same number. */
  outOfLinePiece: struct(PIECE),
  /** Proposes one command with an out-of-line value. The reply is that to `propose`. */
  proposeOutOfLine: struct({
    deadlineMillis: u32,
    evenIfFull: flag,
    outOfLineBytes: u32.refuse(
      'an out-of-line value beyond its limits',
      (length) => length === 0 || length > MAX_OUT_OF_LINE_BYTES,
    ),
    section: rest.refuse('an out-of-line value for other than one command', (section) => countEntries(section) !== 1),
    ...PIECE,
  }),
  /** To a worker, from a client that reaches no scribe: read with this read token. The reply is the scribe's. */
  passReadToken: struct({ readToken: rest }),
  ...BLOB_CALLS,
};

const THROWN_CODE = prose(MAX_CODE_BYTES)
  .convert(parseCode, (code) => JSON.stringify(code))
  .refuse('no code of an error', (code) => code === undefined);

/** What follows the number of the request in a reply. Results of proposals and queries are written by hand. */
const ANSWERS = {
  failure: struct({
    code: ERROR_CODE,
    outcome: choice(['not-executed', 'executed', 'unknown']),
    leader: nullable(SERVER_ADDRESS),
    message: prose(MAX_MESSAGE_BYTES),
    /** The `code` of what the state machine threw. */
    thrownCode: trailing(THROWN_CODE, undefined),
  }),
  /** The status of a server, as JSON. net/status/status.ts describes the fields for each role. */
  statusReply: struct({ status: rest.convert(parseStatus, (status) => Buffer.from(JSON.stringify(status))) }),
  membersChanged: struct({}),
  /** Answers `watchWorkers`, and again after each change. The newest worker is last. */
  workers: struct({ addresses: list(u8, SERVER_ADDRESS, MAX_WORKERS_TOLD) }),
  /** The order to skip is committed. */
  skipped: struct({}),
  /** The new state machine has taken over the state, or its copy. */
  codeUpgraded: struct({ dryRunResult: trailing(DRY_RUN_RESULT, undefined) }),
  snapshotDescription: struct({ snapshot: MANIFEST }),
  ...BLOB_ANSWERS,
};

type Numbered<Message> = Message & { readonly request: number };
export type ClientCall = UnionOf<typeof CALLS>;
export type ClientAnswer = UnionOf<typeof ANSWERS> | ProposeReply | QueryReply;
export type ClientRequest = Numbered<ClientCall> | ProposeRequest | SyntheticRequest | QueryRequest;
export type ClientReply = Numbered<ClientAnswer>;
export type Failure = Extract<ClientReply, { kind: 'failure' }>;

/** `memory`: where to write the frame. The entries of a proposal may be in their place there already. */
export function encodeRequest(message: ClientRequest, memory?: Buffer): Uint8Array {
  switch (message.kind) {
    case 'propose':
    case 'proposeSynthetic': {
      const writer = start(FRAME_TYPES[message.kind], message.request, message.section.length, memory);
      writer.u32(message.deadlineMillis);
      writer.u8(message.evenIfFull ? 1 : 0);
      writer.u32(message.count);
      writer.raw(message.section);
      return finishFrame(writer);
    }
    case 'query': {
      const writer = start(FRAME_TYPES.query, message.request, message.query.length, memory);
      writer.u32(message.deadlineMillis);
      writer.raw(message.query);
      return finishFrame(writer);
    }
    default:
      return encodeDeclared(CALLS[message.kind], message);
  }
}

/** The frames of a proposal of one command with an out-of-line value. `hasHeadroom`: before each piece, there is room for the whole proposal. */
export function encodeWithOutOfLineValue(
  { request, deadlineMillis, evenIfFull, section }: Omit<ProposeRequest, 'kind' | 'count'>,
  { length, pieces }: OutOfLineValue,
  hasHeadroom?: true,
): Uint8Array[] {
  const last = { kind: 'proposeOutOfLine', deadlineMillis, evenIfFull, outOfLineBytes: length, section } as const;
  return pieces.map((piece, position) =>
    encodeRequest({
      request,
      piece,
      ...(position < pieces.length - 1 ? { kind: 'outOfLinePiece' } : last),
      ...(hasHeadroom && { hasHeadroom }),
    }),
  );
}

export function encodeReply(message: ClientReply): Uint8Array {
  switch (message.kind) {
    case 'proposed': {
      const writer = start(FRAME_TYPES.proposed, message.request, message.results.length);
      writer.u64(message.firstIndex);
      writer.u32(message.count);
      writer.raw(message.results);
      return finishFrame(writer);
    }
    case 'queryReply': {
      const writer = start(FRAME_TYPES.queryReply, message.request, message.result.length);
      writer.raw(message.result);
      return finishFrame(writer);
    }
    default:
      return encodeDeclared(ANSWERS[message.kind], message);
  }
}

function encodeDeclared(codec: Codec<unknown>, message: ClientRequest | ClientReply): Uint8Array {
  const writer = start(FRAME_TYPES[message.kind], message.request, 0);
  codec.write(writer, message);
  return 'piece' in message ? finishFrameBefore(writer, message.piece, message.hasHeadroom) : finishFrame(writer);
}

/** Decodes a request into views of `frame`. Throws BAD_FRAME for bad bytes, a wrong count or a large entry (N05). */
export function decodeRequest(frame: Uint8Array): ClientRequest {
  const { type, head, after } = openClientFrame(frame);
  const request = head.u64();
  switch (type) {
    case FRAME_TYPES.propose:
    case FRAME_TYPES.proposeSynthetic: {
      const deadlineMillis = head.u32();
      const evenIfFull = head.flag();
      const count = head.u32();
      const section = head.rest();
      if (count === 0 || section.length > MAX_SECTION_BYTES) throw badFrame('a proposal of nothing, or of too much');
      if (countEntries(section) !== count) throw badFrame('entries that are not what the proposal counts');
      return {
        kind: type === FRAME_TYPES.proposeSynthetic ? 'proposeSynthetic' : 'propose',
        request,
        deadlineMillis,
        evenIfFull,
        count,
        section,
      };
    }
    case FRAME_TYPES.query:
      return { kind: 'query', request, deadlineMillis: head.u32(), query: head.rest() };
    default:
      return { request, ...readHead(CALLS, "client's request", type, head), ...after };
  }
}

/** Decodes a reply into views of the frame. Throws BAD_FRAME for malformed bytes. */
export function decodeReply(frame: Uint8Array): ClientReply {
  const { type, head, after } = openClientFrame(frame);
  const request = head.u64();
  switch (type) {
    case FRAME_TYPES.proposed:
      return { kind: 'proposed', request, firstIndex: head.u64(), count: head.u32(), results: head.rest() };
    case FRAME_TYPES.queryReply:
      return { kind: 'queryReply', request, result: head.rest() };
    default:
      return { request, ...readHead(ANSWERS, 'answer to a client', type, head), ...after };
  }
}

function start(type: number, request: number, payloadBytes: number, memory?: Buffer) {
  const writer = startFrame(type, HEAD_CAPACITY, payloadBytes, memory);
  writer.u64(request);
  return writer;
}

const { outOfLinePiece, proposeOutOfLine, writeBlob, blobPiece } = FRAME_TYPES;
const WITH_PIECE: readonly number[] = [outOfLinePiece, proposeOutOfLine, writeBlob, blobPiece];

/** `after` has the piece that follows the head, if any. Whoever takes it must check it. */
function openClientFrame(frame: Uint8Array): { type: number; head: ByteReader; after: object | null } {
  const { type, head, batches: piece } = openFrame(frame);
  if (piece.length > 0 !== WITH_PIECE.includes(type))
    throw badFrame('a piece where none belongs, or none where one does');
  return { type, head, after: piece.length > 0 ? { piece } : null };
}

function parseStatus(bytes: Uint8Array): unknown {
  if (bytes.length > MAX_STATUS_BYTES) throw badFrame('a status beyond its limit');
  try {
    return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8'));
  } catch (cause) {
    throw badFrame(`a status that is not JSON: ${cause instanceof Error ? cause.message : String(cause)}`);
  }
}
