/**
 * The requests that clients send to servers, and their replies. Each request has a number, which its reply repeats.
 * Scribes answer requests for blobs (blob-protocol.ts), for their status and for measurements. Workers
 * answer all requests except those for blobs and for measurements of a disk.
 *
 * A client sends commands already encoded as log entries, so the leader need not encode them.
 */

import { ScriptoriumError } from '../base/errors.ts';
import { MAX_SETTINGS_BYTES } from '../base/machine-settings.ts';
import { MAX_FRAME_BYTES, MAX_OUT_OF_LINE_BYTES } from '../core/limits.ts';
import type { Index } from '../core/types.ts';
import { MAX_SECTION_BYTES } from './batch/batch.ts';
import { OUT_OF_LINE_PIECE_BYTES } from './batch/bulk.ts';
import { countEntries } from './batch/entries.ts';
import { encodePieces } from './blob.ts';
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
import { CHANGE, MEMBER } from './configuration.ts';
import { ENTRY_ID, ERROR_CODE, MACHINE_CODE, SERVER_ADDRESS } from './fields.ts';
import {
  FRAME_HEADER_BYTES,
  FRAME_TYPES,
  finishFrame,
  finishFrameBefore,
  openFrame,
  readHead,
  startFrame,
} from './frame.ts';
import { PROTOCOL_WITH_BODIES } from './handshake.ts';
import { MANIFEST } from './snapshot.ts';
import { MAX_CODE_BYTES, parseCode } from './thrown-error.ts';

const MAX_MESSAGE_BYTES = 1024;
const MAX_STATUS_BYTES = 256 * 1024;
const HEAD_CAPACITY = 64;
/** Maximum number of addresses in a `workers` reply. More would be useless, as clients remember only this many. */
export const MAX_WORKERS_REPORTED = 32;

export const MAX_QUERY_BYTES = MAX_FRAME_BYTES / 2;
export const MAX_RESULTS_BYTES = MAX_FRAME_BYTES - HEAD_CAPACITY;

/** Where the entries begin in the frame of a proposal. */
export const PROPOSAL_HEAD_BYTES = FRAME_HEADER_BYTES + 17;

/** Client request: append `count` entries to the log, without other entries between them. */
export interface ProposeRequest {
  readonly kind: 'propose';
  readonly request: number;
  /** How many more milliseconds the client will wait for the reply. It is a duration, because clocks may differ. */
  readonly deadlineMillis: number;
  /** True if the leader is to append the entries even if the state machine's memory is full. */
  readonly evenIfFull: boolean;
  readonly count: number;
  /** The proposed entries in the format of entries.ts, at most MAX_SECTION_BYTES. */
  readonly section: Uint8Array;
}

/**
 * Proposes benchmark load, which no state machine sees. Only a snapshot can remove this load from the log. So the
 * leader refuses the request if snapshots are off or keep failing. `evenIfFull` overrides this refusal.
 */
interface SyntheticRequest extends Omit<ProposeRequest, 'kind'> {
  readonly kind: 'proposeSynthetic';
}

/** Proposes one command, whose out-of-line value has at most OUT_OF_LINE_PIECE_BYTES. Since protocol 21. */
interface BodyRequest extends Omit<ProposeRequest, 'kind' | 'count'> {
  readonly kind: 'proposeWithBody';
  readonly value: Uint8Array;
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

/** The answer to `override` and `keepSettings`. */
export const settingsAreFixed = (): ScriptoriumError =>
  new ScriptoriumError('BAD_OPTION', 'a server keeps the settings of its start; use `tune` of the same version');

const SETTINGS = struct({
  maxBatchBytes: unlessZero(u32),
  maxBatchesInFlight: unlessZero(u32),
  maxBlockBytes: unlessZero(u32),
  blocksInFlight: unlessZero(u32),
});

/**
 * What a `codeUpgrade` request asks for:
 * - `order`: append the upgrade to the log, for all workers.
 * - `try`: test the new code on a copy of the state, only on the worker that receives the request.
 * - `replay`: like `order`, but the new code rebuilds the state by replaying the log, instead of loading the state
 *   that the old code has built (`CodeUpgrade.replays`).
 */
export const CODE_UPGRADE_STEPS = ['order', 'try', 'replay'] as const;
export type CodeUpgradeStep = (typeof CODE_UPGRADE_STEPS)[number];

export const MAX_DRY_RUN_ANSWER_BYTES = 3 * 1024 * 1024;
/**
 * The result of a dry run. `before` and `after` are the answers to the request's query from the old and the new code,
 * or null if the dry run did not get that far. `refusal` says why the new code was refused, or is null.
 */
const DRY_RUN_RESULT = struct({
  before: nullable(bytes(u32, MAX_DRY_RUN_ANSWER_BYTES)),
  after: nullable(bytes(u32, MAX_DRY_RUN_ANSWER_BYTES)),
  refusal: nullable(prose(MAX_MESSAGE_BYTES)),
});
export type DryRunResult = ValueOf<typeof DRY_RUN_RESULT>;

export const PADDING_BYTES = 256 * 1024;

/**
 * The fields of each request, which follow the request's number. Proposals and queries are missing here: they are on
 * the hot path, so `encodeRequest` encodes them by hand.
 */
const CALLS = {
  status: struct({}),
  /** To a scribe: measure how long its disk takes for a write. The reply is a `statusReply` with `DiskTimes`. */
  measureDisk: struct({}),
  /**
   * To a scribe: test its disk with various sizes and numbers of parallel writes. The reply is a `statusReply` with a
   * `DiskProbe`.
   */
  probeDisk: struct({}),
  /** To any server: filler bytes, for measuring the link's throughput. The reply is `noted`. */
  padding: struct({ padding: bytes(u32, PADDING_BYTES) }),
  /** To a worker: measure its links to the scribes. The reply is a `statusReply` with `LinkStats` by address. */
  measureLinks: struct({}),
  /** To any server. The reply is a `statusReply` with its `Usage`. */
  usage: struct({}),
  /** With these two requests, `tune` of version 0.3.0 changed the settings of a running server. They are refused. */
  override: struct({ leaseMillis: u32, settings: SETTINGS }),
  keepSettings: struct({ settings: SETTINGS }),
  changeMembers: struct({ change: CHANGE }),
  /**
   * From a scribe to the leader: say whether this scribe is a member, and admit it if it `isNewcomer`. `committed` is
   * the last entry that the scribe knows to be committed. The reply is a `statusReply` with a `JoinAnswer`.
   */
  askToJoin: struct({ member: MEMBER, isNewcomer: flag, committed: ENTRY_ID }),
  /** To a worker: report the addresses of the other workers, immediately and again after every change. */
  watchWorkers: struct({}),
  /**
   * To a worker: forward this link's requests to the address `leader`, if only a leader can serve them. Forwarding ends
   * when the worker at that address no longer leads, or with a `relay` request with null. There is no reply.
   */
  relay: struct({ leader: nullable(SERVER_ADDRESS) }),
  /** Makes all workers skip a poison entry, which is a log entry that crashes their state machines. */
  skip: struct({ index: u64 }),
  /** Replaces the code of the state machine, or tests the replacement. See CODE_UPGRADE_STEPS. */
  codeUpgrade: struct({
    step: choice(CODE_UPGRADE_STEPS),
    code: MACHINE_CODE,
    /**
     * A query with which to test the new code. Its use depends on `step`:
     * - `try`: the old and the new code both run the query, and the reply has both answers. Nothing is stored.
     * - `order`: the new code runs the query against the latest state, and the upgrade is refused if the query throws.
     *   The default for `order` is the new code's `MachineRuntime.dryRunQuery`.
     */
    query: trailing(bytes(u32), undefined),
    /**
     * The state machine's settings as JSON. The hash in `code` covers them too. This field can be encoded only if
     * `query` is present, so to send settings without a query, send an empty query.
     */
    settings: trailing(bytes(u16, MAX_SETTINGS_BYTES), undefined),
  }),
  /** To a worker: take a snapshot and store it on the scribes. The reply is a `snapshotDescription`. */
  takeSnapshot: struct({
    /**
     * Recent queries with which to verify the snapshot. A leader sets this field when it delegates the snapshot to a
     * learner. Without the field, a leader that receives this request is free to delegate it.
     */
    queries: trailing(list(u8, bytes(u16)), undefined),
  }),
  /**
   * Carries one piece of an out-of-line value, and has no reply. A value is sent as a run of these requests, followed
   * by a `proposeOutOfLine` that carries the last piece. All have the same request number.
   */
  outOfLinePiece: struct(PIECE),
  /** Proposes one command with an out-of-line value that `proposeWithBody` cannot carry. The reply is `proposed`. */
  proposeOutOfLine: struct({
    deadlineMillis: u32,
    evenIfFull: flag,
    outOfLineBytes: u32.refuse(
      'an out-of-line value that is empty or too large',
      (length) => length === 0 || length > MAX_OUT_OF_LINE_BYTES,
    ),
    section: rest.refuse('an out-of-line value without exactly one command', (section) => countEntries(section) !== 1),
    ...PIECE,
  }),
  /**
   * Asks a worker to read from a scribe with this read token, for a client that cannot reach any scribe itself. The
   * worker forwards the scribe's reply.
   */
  passReadToken: struct({ readToken: rest }),
  ...BLOB_CALLS,
};

const THROWN_CODE = prose(MAX_CODE_BYTES)
  .convert(parseCode, (code) => JSON.stringify(code))
  .refuse('an invalid error code', (code) => code === undefined);

/**
 * The fields of each reply, which follow the request's number. The replies to proposals and queries are missing here:
 * they are on the hot path, so `encodeReply` encodes them by hand.
 */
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
  /** Answers `watchWorkers`, and is sent again after each change. The newest worker is last. */
  workers: struct({ addresses: list(u8, SERVER_ADDRESS, MAX_WORKERS_REPORTED) }),
  /** Answers `skip`, once the entry that orders the skip is committed. */
  skipped: struct({}),
  /** Answers `codeUpgrade` once the new code is running on the state. For `try`, that state is a temporary copy. */
  codeUpgraded: struct({ dryRunResult: trailing(DRY_RUN_RESULT, undefined) }),
  snapshotDescription: struct({ snapshot: MANIFEST }),
  ...BLOB_ANSWERS,
};

type Numbered<Message> = Message & { readonly request: number };
export type ClientCall = UnionOf<typeof CALLS>;
export type ClientAnswer = UnionOf<typeof ANSWERS> | ProposeReply | QueryReply;
export type ClientRequest = Numbered<ClientCall> | ProposeRequest | BodyRequest | SyntheticRequest | QueryRequest;
export type ClientReply = Numbered<ClientAnswer>;
export type Failure = Extract<ClientReply, { kind: 'failure' }>;

/**
 * Encodes a request as a frame. If `memory` is given, a proposal or query is encoded into it. The caller may already
 * have written a proposal's entries into `memory`, at the offset PROPOSAL_HEAD_BYTES.
 */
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
    case 'proposeWithBody': {
      const { request, section, value } = message;
      const writer = start(FRAME_TYPES.proposeWithBody, request, section.length + value.length, memory);
      writer.u32(message.deadlineMillis);
      writer.u8(message.evenIfFull ? 1 : 0);
      writer.u32(section.length);
      writer.raw(section);
      writer.raw(value);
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

/**
 * Encodes the proposal of one command with an out-of-line value, for a link with the given `protocol`. That takes one
 * frame, or else one for each piece of the value.
 * @param memory See `encodeRequest`. It is used if the proposal takes one frame, and must have room for the value too.
 */
export function encodeWithOutOfLineValue(
  { request, deadlineMillis, evenIfFull, section }: Omit<ProposeRequest, 'kind' | 'count'>,
  value: Uint8Array,
  protocol: number,
  memory?: Buffer,
): Uint8Array[] {
  if (protocol >= PROTOCOL_WITH_BODIES && value.length <= OUT_OF_LINE_PIECE_BYTES)
    return [encodeRequest({ kind: 'proposeWithBody', request, deadlineMillis, evenIfFull, section, value }, memory)];
  const last = { kind: 'proposeOutOfLine', deadlineMillis, evenIfFull, outOfLineBytes: value.length, section } as const;
  const headroom = PROPOSAL_HEAD_BYTES + section.length;
  const withHeadroom = (bytes: number): Uint8Array => Buffer.allocUnsafe(headroom + bytes).subarray(headroom);
  return [...encodePieces([value], OUT_OF_LINE_PIECE_BYTES, withHeadroom)].map((piece, position, { length }) =>
    encodeRequest({
      request,
      piece,
      hasHeadroom: true,
      ...(position < length - 1 ? { kind: 'outOfLinePiece' } : last),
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

/**
 * Decodes a request. Its byte fields are views of `frame`. Throws BAD_FRAME for malformed bytes, a wrong entry count,
 * or an entry that is too large (N05).
 */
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
      if (count === 0 || section.length > MAX_SECTION_BYTES) throw badFrame('a proposal that is empty or too large');
      if (countEntries(section) !== count) throw badFrame("entries that do not match the proposal's count");
      return {
        kind: type === FRAME_TYPES.proposeSynthetic ? 'proposeSynthetic' : 'propose',
        request,
        deadlineMillis,
        evenIfFull,
        count,
        section,
      };
    }
    case FRAME_TYPES.proposeWithBody: {
      const deadlineMillis = head.u32();
      const evenIfFull = head.flag();
      const section = head.raw(head.u32());
      const value = head.rest();
      if (countEntries(section) !== 1) throw badFrame('an out-of-line value without exactly one command');
      if (value.length === 0 || value.length > OUT_OF_LINE_PIECE_BYTES)
        throw badFrame('a body that is empty or too large');
      return { kind: 'proposeWithBody', request, deadlineMillis, evenIfFull, section, value };
    }
    case FRAME_TYPES.query:
      return { kind: 'query', request, deadlineMillis: head.u32(), query: head.rest() };
    default:
      return { request, ...readHead(CALLS, "client's request", type, head), ...after };
  }
}

/** Decodes a reply. Its byte fields are views of `frame`. Throws BAD_FRAME for malformed bytes. */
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

/**
 * Splits a frame into its type, its head, and the piece of a blob that follows the head. `after` is `{ piece }`, or
 * null if the frame has no piece. The piece's checksums are not verified.
 */
function openClientFrame(frame: Uint8Array): { type: number; head: ByteReader; after: object | null } {
  const { type, head, batches: piece } = openFrame(frame);
  if (piece.length > 0 !== WITH_PIECE.includes(type)) throw badFrame('a missing or unexpected piece of a blob');
  return { type, head, after: piece.length > 0 ? { piece } : null };
}

function parseStatus(bytes: Uint8Array): unknown {
  if (bytes.length > MAX_STATUS_BYTES) throw badFrame('a status that is too large');
  try {
    return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8'));
  } catch (cause) {
    throw badFrame(`a status that is not JSON: ${cause instanceof Error ? cause.message : String(cause)}`);
  }
}
