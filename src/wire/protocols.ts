/**
 * Which protocols this build speaks, and since which of them each thing exists. A link has one protocol, the newest that both
 * sides speak. Nothing newer is sent on it or accepted from it. CONTRIBUTING.md says how to add a protocol.
 */

import { type ErrorCode, ScriptoriumError } from '../base/errors.ts';
import { type MembershipChange, withoutArchive } from '../core/membership.ts';
import type { Message, ReadReply } from '../core/messages.ts';
import type { Batch, Configuration } from '../core/types.ts';
import { encodeConfigurationBatch, encodeNoopBatch } from './batch/batch.ts';
import type { ClientReply, ClientRequest } from './client-protocol.ts';
import { configurationVersion } from './configuration.ts';
import type { FRAME_TYPES } from './frame.ts';
import { manifestOf } from './objects.ts';
import type { Snapshot } from './snapshot.ts';
import { withWireStatusNames } from './status-names.ts';

/** A build speaks its own protocol and that of its predecessor. Builds without a common one refuse each other. */
export const PROTOCOL_MIN = 18;
export const PROTOCOL_MAX = 19;

type Since<Key extends PropertyKey> = Readonly<Partial<Record<Key, number>>>;

/** Whatever has no row here is as old as PROTOCOL_MIN. */
export const SINCE: {
  readonly frames: Since<keyof typeof FRAME_TYPES>;
  readonly changes: Since<MembershipChange['kind']>;
  readonly configurationVersions: Since<number>;
  readonly errors: Since<ErrorCode>;
  readonly restoreMarks: number;
  /** Also of the settings in a code upgrade, which always follow a query. */
  readonly dryRunQueries: number;
  /** Of a bundle with settings. An older worker finds its hash wrong, and does not run it. */
  readonly machineSettings: number;
} = {
  frames: { time: 19, padding: 19, measureLinks: 19, usage: 19, archived: 19, releaseDataBlobs: 19, keepSettings: 19 },
  changes: { archive: 19 },
  configurationVersions: { 4: 19 },
  errors: { STORE_FAILED: 19, WRONG_KEY: 19 },
  restoreMarks: 19,
  dryRunQueries: 19,
  machineSettings: 19,
};

/** The oldest protocol with which a server can take part in a cluster that has this configuration. */
export const protocolOfConfiguration = (configuration: Configuration): number =>
  SINCE.configurationVersions[configurationVersion(configuration)] ?? PROTOCOL_MIN;

/** The oldest protocol that has this message, with all that is in it. */
export function protocolOf(message: Message | ClientRequest | ClientReply): number {
  return configurationsIn(message).reduce(
    (newest, configuration) => Math.max(newest, protocolOfConfiguration(configuration)),
    Math.max(
      SINCE.frames[message.kind] ?? PROTOCOL_MIN,
      (message.kind === 'changeMembers' && SINCE.changes[message.change.kind]) || PROTOCOL_MIN,
      (message.kind === 'failure' && SINCE.errors[message.code]) || PROTOCOL_MIN,
      message.kind === 'codeUpgrade' && message.query !== undefined ? SINCE.dryRunQueries : PROTOCOL_MIN,
      'dryRunResult' in message && message.dryRunResult !== undefined ? SINCE.dryRunQueries : PROTOCOL_MIN,
      'batches' in message && message.batches.some(({ restored }) => restored) ? SINCE.restoreMarks : PROTOCOL_MIN,
    ),
  );
}

function configurationsIn(message: Message | ClientRequest | ClientReply): readonly Configuration[] {
  switch (message.kind) {
    case 'append':
    case 'readReply':
      return message.batches.flatMap(({ configuration }) => configuration ?? []);
    case 'probeReply':
    case 'configurationNotice':
      return [message.configuration.configuration];
    case 'snapshotDescription':
      return ofSnapshot(message.snapshot);
    case 'completeBlob':
    case 'objectDescription':
      return ofSnapshot(message.descriptor && manifestOf(message.descriptor));
    case 'objectList':
      return message.objects.flatMap(({ verified }) => ofSnapshot(verified?.snapshot ?? null));
    default:
      return [];
  }
}

const ofSnapshot = (snapshot: Snapshot | null): readonly Configuration[] =>
  snapshot === null ? [] : [snapshot.configuration.configuration];

/** WRONG_PROTOCOL if a link of this protocol cannot carry the message; otherwise null. */
export function whyTooNew(protocol: number, message: Message | ClientRequest | ClientReply): ScriptoriumError | null {
  if (protocol >= PROTOCOL_MAX) return null;
  const needed = protocolOf(message);
  if (needed <= protocol) return null;
  const why = `this ${message.kind} needs protocol ${needed}, the link has ${protocol}: upgrade the older side`;
  return new ScriptoriumError('WRONG_PROTOCOL', why);
}

/**
 * The entries as a reader of the log gets them, such as a change feed. It wants only the members of a configuration, so an older
 * one gets them without the rest. Never for a server: its log must be the same as that of the others.
 */
export function entriesIn(protocol: number, reply: ReadReply): ReadReply {
  if (whyTooNew(protocol, reply) === null) return reply;
  const batches = reply.batches.map((batch) => (batch.restored ? encodeNoopBatch(batch) : inOldestProtocol(batch)));
  return { ...reply, batches };
}

/** The same entries, without what a configuration has gained since the oldest protocol. */
export function inOldestProtocol(batch: Batch): Batch {
  const { term, firstIndex, timestampMillis, configuration } = batch;
  if (configuration === undefined) return batch;
  return encodeConfigurationBatch({ term, firstIndex, timestampMillis }, withoutArchive(configuration));
}

/** The reply, or a failure that a client of this protocol can read in its place. Either tells the true outcome. */
export function replyIn(protocol: number, reply: ClientReply): ClientReply {
  const tooNew = whyTooNew(protocol, reply);
  if (tooNew === null) return withWireStatusNames(reply);
  if (reply.kind === 'failure') return { ...reply, code: 'IO_ERROR', message: `${reply.code}: ${reply.message}` };
  // Of the replies that can be too new, only this one follows a request that changes anything.
  const outcome = reply.kind === 'snapshotDescription' ? 'executed' : 'not-executed';
  return { kind: 'failure', request: reply.request, code: tooNew.code, outcome, message: tooNew.message, leader: null };
}
