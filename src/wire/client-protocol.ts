/**
 * Messages between clients and servers. Commands are sent as log entries, so the leader need not encode them. Scribes
 * serve only the status and objects (object-protocol.ts); workers serve everything except objects.
 */

import { ERRORS, type ErrorCode, type Outcome } from '../base/errors.ts';
import { MAX_FRAME_BYTES } from '../core/limits.ts';
import type { MembershipChange } from '../core/membership.ts';
import type { Index, MachineCode } from '../core/types.ts';
import { MAX_BODY_BYTES } from './batch/batch.ts';
import { countEntries } from './batch/entries.ts';
import { readCode, readSwapStep, SWAP_STEPS, type SwapStep, writeCode } from './batch/machine-code.ts';
import { readSettings, type Settings, writeSettings } from './batch/settings.ts';
import { ByteReader, badFrame } from './byte-reader.ts';
import type { ByteWriter } from './byte-writer.ts';
import { readChange, writeChange } from './configuration.ts';
import { ADDRESS_PATTERN, readChoice, writeChoice } from './fields.ts';
import { FRAME_HEADER_BYTES, FRAME_TYPES, finishFrame, openFrame, startFrame } from './frame.ts';
import {
  decodeObjectReply,
  decodeObjectRequest,
  encodeObjectMessage,
  isAboutObjects,
  type ObjectReply,
  type ObjectRequest,
} from './object-protocol.ts';
import { decodeSnapshot, encodeSnapshot, type Snapshot } from './snapshot.ts';
import { MAX_CODE_BYTES, parseCode, type ThrownCode } from './thrown-error.ts';

/** Client request: append `count` entries to the log, without other entries between them. */
export interface ProposeRequest {
  readonly kind: 'propose';
  readonly request: number;
  /** Milliseconds that the client still waits for the reply. A duration is sent, because the clocks may differ. */
  readonly deadlineMillis: number;
  /** True if the leader is to append the entries even if its memory is full. */
  readonly evenIfFull: boolean;
  readonly count: number;
  /** The proposed entries in the format of entries.ts, at most MAX_BODY_BYTES. */
  readonly section: Uint8Array;
}

/** Like a proposal, for entries that no state machine sees. With `evenIfFull`, also if the log cannot be compacted. */
interface FillRequest extends Omit<ProposeRequest, 'kind'> {
  readonly kind: 'fill';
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

export interface Failure {
  readonly kind: 'failure';
  readonly request: number;
  readonly code: ErrorCode;
  readonly outcome: Outcome;
  readonly message: string;
  readonly leader: string | null;
  /** The `code` of what the state machine threw. */
  readonly thrownCode?: ThrownCode;
}

interface StatusRequest {
  readonly kind: 'status';
  readonly request: number;
}

/** Request to a scribe: measure how long its disk takes for a write. The reply is a `statusReply` with `DiskTimes`. */
interface MeasureDiskRequest {
  readonly kind: 'measureDisk';
  readonly request: number;
}

/** Request to a scribe: try sizes and depths of writes on its disk. The reply is a `statusReply` with a `DiskProbe`. */
interface ProbeDiskRequest {
  readonly kind: 'probeDisk';
  readonly request: number;
}

/** Request to any server: use these settings for a while. The reply is a `statusReply` with the `Settings` in force. */
interface OverrideRequest {
  readonly kind: 'override';
  readonly request: number;
  readonly leaseMillis: number;
  readonly settings: Settings;
}

/** Reply with the status of a server, as JSON. net/status/status.ts describes the fields for each role. */
interface StatusReply {
  readonly kind: 'statusReply';
  readonly request: number;
  readonly status: unknown;
}

interface ChangeMembersRequest {
  readonly kind: 'changeMembers';
  readonly request: number;
  readonly change: MembershipChange;
}

interface MembersChanged {
  readonly kind: 'membersChanged';
  readonly request: number;
}

/** Client request: have all workers skip a log entry that ends their state machines. */
interface SkipRequest {
  readonly kind: 'skip';
  readonly request: number;
  readonly index: Index;
}

/** Reply to `skip` when the order is committed. */
interface SkipReply {
  readonly kind: 'skipped';
  readonly request: number;
}

/** Client request: replace the state machine by the one in this module, on all workers. */
interface SwapRequest {
  readonly kind: 'swap';
  readonly request: number;
  readonly step: SwapStep;
  readonly code: MachineCode;
}

/** Reply to `swap` when the new state machine has taken over the state, or its copy. */
interface SwapReply {
  readonly kind: 'swapped';
  readonly request: number;
}

/** Client request: report the addresses of the other workers, at once and after every change. */
interface WatchWorkersRequest {
  readonly kind: 'watchWorkers';
  readonly request: number;
}

/** Client request without a reply: while this worker leads, pass on to it what only a leader can do. Null ends that. */
interface RelayRequest {
  readonly kind: 'relay';
  readonly request: number;
  readonly leader: string | null;
}

/** Reply to `watchWorkers`, sent again after each change: at most MAX_WORKERS_TOLD worker addresses, newest last. */
interface WorkersReply {
  readonly kind: 'workers';
  readonly request: number;
  readonly addresses: readonly string[];
}

/** Reply to `takeSnapshot` with the manifest. */
interface SnapshotDescription {
  readonly kind: 'snapshotDescription';
  readonly request: number;
  readonly snapshot: Snapshot;
}

/** Client request to a worker: take a snapshot and store it on the scribes. The reply is a `snapshotDescription`. */
interface TakeSnapshotRequest {
  readonly kind: 'takeSnapshot';
  readonly request: number;
  /** From a leader: at most 255 recent queries, for the proof. Without them, a leader may pass the request on. */
  readonly queries?: readonly Uint8Array[];
}

export type ClientRequest =
  | ProposeRequest
  | FillRequest
  | QueryRequest
  | StatusRequest
  | MeasureDiskRequest
  | ProbeDiskRequest
  | OverrideRequest
  | ChangeMembersRequest
  | WatchWorkersRequest
  | RelayRequest
  | SkipRequest
  | SwapRequest
  | TakeSnapshotRequest
  | ObjectRequest;
export type ClientReply =
  | ProposeReply
  | QueryReply
  | Failure
  | StatusReply
  | MembersChanged
  | WorkersReply
  | SkipReply
  | SwapReply
  | SnapshotDescription
  | ObjectReply;

type Unnumbered<Message> = Message extends unknown ? Omit<Message, 'request'> : never;
export type ClientCall = Unnumbered<ClientRequest>;
export type ClientAnswer = Unnumbered<ClientReply>;

const OUTCOMES: readonly Outcome[] = ['not-executed', 'executed', 'unknown'];
const CODE_PATTERN = /^[A-Z_]{1,40}$/;
const MAX_MESSAGE_BYTES = 1024;
const MAX_STATUS_BYTES = 256 * 1024;
const HEAD_CAPACITY = 64;
const NO_BYTES = new Uint8Array(0);
/** Maximum number of addresses in a `workers` reply. More would be useless, as clients remember only this many. */
export const MAX_WORKERS_TOLD = 32;

export const MAX_QUERY_BYTES = MAX_FRAME_BYTES / 2;
export const MAX_RESULTS_BYTES = MAX_FRAME_BYTES - HEAD_CAPACITY;

/** Where the entries begin in the frame of a proposal. */
export const PROPOSAL_HEAD_BYTES = FRAME_HEADER_BYTES + 17;

/** `memory`: where to write the frame. The entries of a proposal may be in their place there already. */
export function encodeRequest(message: ClientRequest, memory?: Buffer): Uint8Array {
  if (isAboutObjects(message)) return encodeObjectMessage(message);
  const payload = payloadOf(message);
  const writer = start(FRAME_TYPES[message.kind], message.request, payload.length, memory);
  switch (message.kind) {
    case 'propose':
    case 'fill':
      writer.u32(message.deadlineMillis);
      writer.u8(message.evenIfFull ? 1 : 0);
      writer.u32(message.count);
      break;
    case 'query':
      writer.u32(message.deadlineMillis);
      break;
    case 'override':
      writer.u32(message.leaseMillis);
      writeSettings(writer, message.settings);
      break;
    case 'changeMembers':
      writeChange(writer, message.change);
      break;
    case 'relay':
      writeLeader(writer, message.leader);
      break;
    case 'skip':
      writer.u64(message.index);
      break;
    case 'swap':
      writer.u8(SWAP_STEPS.indexOf(message.step));
      writeCode(writer, message.code);
      break;
    case 'takeSnapshot':
      if (message.queries !== undefined) writer.u8(message.queries.length);
      for (const query of message.queries ?? []) {
        writer.u16(query.length);
        writer.raw(query);
      }
      break;
  }
  writer.raw(payload);
  return finishFrame(writer);
}

/** The bytes at the end of a request, after the fields. */
function payloadOf(message: ClientRequest): Uint8Array {
  switch (message.kind) {
    case 'propose':
    case 'fill':
      return message.section;
    case 'query':
      return message.query;
    default:
      return NO_BYTES;
  }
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
    case 'membersChanged':
    case 'skipped':
    case 'swapped':
      return finishFrame(start(FRAME_TYPES[message.kind], message.request, 0));
    case 'snapshotDescription': {
      const payload = encodeSnapshot(message.snapshot);
      const writer = start(FRAME_TYPES[message.kind], message.request, payload.length);
      writer.raw(payload);
      return finishFrame(writer);
    }
    case 'workers': {
      const writer = start(FRAME_TYPES.workers, message.request, 0);
      writer.u8(message.addresses.length);
      for (const address of message.addresses) writer.ascii(address);
      return finishFrame(writer);
    }
    case 'failure':
      return encodeFailure(message);
    case 'statusReply': {
      const text = Buffer.from(JSON.stringify(message.status), 'utf8');
      const writer = start(FRAME_TYPES.statusReply, message.request, text.length);
      writer.raw(text);
      return finishFrame(writer);
    }
    default:
      return encodeObjectMessage(message);
  }
}

/** Decodes a request into views of `frame`. Throws BAD_FRAME for bad bytes, a wrong count or a large entry (N05). */
export function decodeRequest(frame: Uint8Array): ClientRequest {
  const { type, head } = openClientFrame(frame);
  const request = head.u64();
  switch (type) {
    case FRAME_TYPES.propose:
    case FRAME_TYPES.fill: {
      const deadlineMillis = head.u32();
      const evenIfFull = head.flag();
      const count = head.u32();
      const section = head.rest();
      if (count === 0 || section.length > MAX_BODY_BYTES) throw badFrame('a proposal of nothing, or of too much');
      if (countEntries(section) !== count) throw badFrame('entries that are not what the proposal counts');
      return {
        kind: type === FRAME_TYPES.fill ? 'fill' : 'propose',
        request,
        deadlineMillis,
        evenIfFull,
        count,
        section,
      };
    }
    case FRAME_TYPES.query:
      return { kind: 'query', request, deadlineMillis: head.u32(), query: head.rest() };
    case FRAME_TYPES.status:
      head.end();
      return { kind: 'status', request };
    case FRAME_TYPES.measureDisk:
      head.end();
      return { kind: 'measureDisk', request };
    case FRAME_TYPES.probeDisk:
      head.end();
      return { kind: 'probeDisk', request };
    case FRAME_TYPES.override: {
      const message = { kind: 'override', request, leaseMillis: head.u32(), settings: readSettings(head) } as const;
      head.end();
      return message;
    }
    case FRAME_TYPES.watchWorkers:
      head.end();
      return { kind: 'watchWorkers', request };
    case FRAME_TYPES.relay: {
      const leader = readLeader(head);
      head.end();
      return { kind: 'relay', request, leader };
    }
    case FRAME_TYPES.changeMembers: {
      const change = readChange(head);
      head.end();
      return { kind: 'changeMembers', request, change };
    }
    case FRAME_TYPES.skip: {
      const index = head.u64();
      head.end();
      return { kind: 'skip', request, index };
    }
    case FRAME_TYPES.swap: {
      const step = readSwapStep(head);
      const code = readCode(head);
      head.end();
      return { kind: 'swap', request, step, code };
    }
    case FRAME_TYPES.takeSnapshot: {
      const rest = head.rest();
      if (rest.length === 0) return { kind: 'takeSnapshot', request };
      const list = new ByteReader(rest);
      const queries = Array.from({ length: list.u8() }, () => list.raw(list.u16()));
      list.end();
      return { kind: 'takeSnapshot', request, queries };
    }
    default:
      return decodeObjectRequest(type, request, head);
  }
}

/** Decodes a reply into views of the frame. Throws BAD_FRAME for malformed bytes. */
export function decodeReply(frame: Uint8Array): ClientReply {
  const { type, head } = openClientFrame(frame);
  const request = head.u64();
  switch (type) {
    case FRAME_TYPES.proposed:
      return { kind: 'proposed', request, firstIndex: head.u64(), count: head.u32(), results: head.rest() };
    case FRAME_TYPES.queryReply:
      return { kind: 'queryReply', request, result: head.rest() };
    case FRAME_TYPES.failure:
      return decodeFailure(request, head);
    case FRAME_TYPES.statusReply:
      return { kind: 'statusReply', request, status: parseStatus(head.rest()) };
    case FRAME_TYPES.membersChanged:
      head.end();
      return { kind: 'membersChanged', request };
    case FRAME_TYPES.skipped:
      head.end();
      return { kind: 'skipped', request };
    case FRAME_TYPES.swapped:
      head.end();
      return { kind: 'swapped', request };
    case FRAME_TYPES.snapshotDescription:
      return { kind: 'snapshotDescription', request, snapshot: decodeSnapshot(head.rest()) };
    case FRAME_TYPES.workers: {
      const count = head.u8();
      if (count > MAX_WORKERS_TOLD) throw badFrame('more workers than may be told of');
      const addresses = Array.from({ length: count }, () => head.ascii(ADDRESS_PATTERN));
      head.end();
      return { kind: 'workers', request, addresses };
    }
    default:
      return decodeObjectReply(type, request, head);
  }
}

function start(type: number, request: number, payloadBytes: number, memory?: Buffer) {
  const writer = startFrame(type, HEAD_CAPACITY, payloadBytes, memory);
  writer.u64(request);
  return writer;
}

function openClientFrame(frame: Uint8Array): { type: number; head: ByteReader } {
  const { type, head, batches } = openFrame(frame);
  if (batches.length > 0) throw badFrame('batches from or for a client');
  return { type, head };
}

function writeLeader(writer: ByteWriter, address: string | null): void {
  writer.u8(address === null ? 0 : 1);
  if (address !== null) writer.ascii(address);
}

const readLeader = (head: ByteReader): string | null => (head.flag() ? head.ascii(ADDRESS_PATTERN) : null);

function encodeFailure(message: Failure): Uint8Array {
  const writer = start(FRAME_TYPES.failure, message.request, MAX_MESSAGE_BYTES + MAX_CODE_BYTES);
  writer.ascii(message.code);
  writeChoice(writer, OUTCOMES, message.outcome);
  writeLeader(writer, message.leader);
  writer.prose(message.message, MAX_MESSAGE_BYTES);
  if (message.thrownCode !== undefined) writer.prose(JSON.stringify(message.thrownCode), MAX_CODE_BYTES);
  return finishFrame(writer);
}

function decodeFailure(request: number, head: ByteReader): Failure {
  const code = readErrorCode(head);
  const outcome = readChoice(head, OUTCOMES);
  const leader = readLeader(head);
  const message = head.prose(MAX_MESSAGE_BYTES);
  const failure = { kind: 'failure', request, code, outcome, message, leader } as const;
  if (head.isAtEnd) return failure;
  const thrownCode = parseCode(head.prose(MAX_CODE_BYTES));
  if (thrownCode === undefined) throw badFrame('no code of an error');
  head.end();
  return { ...failure, thrownCode };
}

/** Reads an error code. Throws BAD_FRAME for a code that errors.ts does not define. */
export function readErrorCode(head: ByteReader): ErrorCode {
  const code = head.ascii(CODE_PATTERN);
  if (!Object.hasOwn(ERRORS, code)) throw badFrame('an unknown error code');
  return code as ErrorCode;
}

function parseStatus(bytes: Uint8Array): unknown {
  if (bytes.length > MAX_STATUS_BYTES) throw badFrame('a status beyond its limit');
  try {
    return JSON.parse(Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('utf8'));
  } catch (cause) {
    throw badFrame(`a status that is not JSON: ${cause instanceof Error ? cause.message : String(cause)}`);
  }
}
