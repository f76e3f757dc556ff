/**
 * A worker's side of the client protocol, with one instance per client link. It answers each request exactly once. It
 * does not use the bytes of a request after the message handler has returned, so the link may reuse their buffer.
 */

import { errorAimedAt } from '../../base/alarms/shard-advice.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { isEncodedSettings } from '../../base/machine-settings.ts';
import { MAX_FRAME_BYTES } from '../../core/limits.ts';
import type { MembershipChange } from '../../core/membership.ts';
import type { Index } from '../../core/types.ts';
import type { Link, LinkHandlers } from '../../net/links/transport/transport.ts';
import type { JoinRequest } from '../../net/rpc/ask-to-join.ts';
import type { Connection } from '../../net/rpc/connection.ts';
import type { Usage } from '../../net/rpc/probes.ts';
import { answerRequests } from '../../net/rpc/serve.ts';
import type { EntryWriter } from '../../wire/batch/entries.ts';
import {
  type ClientReply,
  type ClientRequest,
  type CodeUpgradeStep,
  type DryRunResult,
  encodeReply,
  encodeRequest,
  encodeWithOutOfLineValue,
  MAX_RESULTS_BYTES,
  settingsAreFixed,
} from '../../wire/client-protocol.ts';
import { fitResults } from '../../wire/results.ts';
import type { Snapshot } from '../../wire/snapshot.ts';
import { codeOfThrown } from '../../wire/thrown-error.ts';
import type { OfferedCode } from '../machine/code.ts';
import { OutOfLineReceiver } from './proposals/out-of-line-receiver.ts';
import type { Proposal, Settlement } from './proposals/proposals.ts';

/**
 * Maximum number of unanswered requests on a link. The limit applies separately to queries and to all other requests,
 * so that slow queries cannot block the others.
 */
const MAX_OUTSTANDING = 4096;
/**
 * While more than this many bytes wait to be sent to a client, the client gets no large answers. This keeps the send
 * queue from filling up, which would close the link.
 */
const MAX_ANSWERS_BYTES = 4 * MAX_FRAME_BYTES;
/** Results up to this size are sent even if more than MAX_ANSWERS_BYTES wait to be sent to the client. */
const SMALL_RESULTS_BYTES = 64 * 1024;

/** The requests that a worker relays for a client that cannot reach the leader. Reads need no relay. */
const RELAYED: ReadonlySet<ClientRequest['kind']> = new Set([
  'propose',
  'proposeWithBody',
  'proposeOutOfLine',
  'proposeSynthetic',
  'changeMembers',
]);

/** The operations of the worker that a client connection calls to serve requests. */
export interface ClientBackend {
  /** The name of the worker's shard, such as `seats/3`; undefined for shard 0. */
  readonly shardLabel?: string | undefined;
  leaderAddress(): string | null;
  /** Returns an open connection to the leader at this address; null if there is none, or if this worker leads. */
  relayTo?(leader: string): Connection | null;
  propose(proposal: Proposal): void;
  /** `closed` is aborted when the link has closed. */
  read(query: Uint8Array, timeoutMillis: number, closed: AbortSignal): Promise<Uint8Array>;
  /** Reads from the scribes the ranges of data blobs that `readToken` names, on behalf of a client. */
  readWithToken(readToken: Uint8Array, isWanted: () => boolean): Promise<Uint8Array>;
  /** Resolves when the membership change is committed and complete. */
  changeMembers(change: MembershipChange): Promise<void>;
  /** Resolves with the leader's answer to a scribe that asks about its membership. See `ReconcilerDriver`. */
  askToJoin(request: JoinRequest): Promise<object>;
  /** Resolves when the order to skip a log entry is committed. */
  skip(index: Index): Promise<void>;
  /**
   * Carries out one step of a deploy:
   * - `try` tests the new code on a copy of the state.
   * - `order` appends the code upgrade to the log, and resolves once this worker runs the new code.
   * - `replay` is like `order`, but the new code rebuilds the state by replaying the log.
   * @param condition For `order`: a query that the new code must first answer without an error, on a copy of the state.
   */
  upgradeCode(to: OfferedCode, step: CodeUpgradeStep, condition?: Uint8Array): Promise<void>;
  /** Tests new code on a copy of the state. Runs `query` on that copy before and after the upgrade. */
  dryRun(to: OfferedCode, query: Uint8Array): Promise<DryRunResult>;
  /**
   * Takes a snapshot, and resolves when it is verified. If the leader has delegated the snapshot to this worker,
   * `queries` are the leader's queries for the verification.
   */
  takeSnapshot(queries?: readonly Uint8Array[]): Promise<Snapshot>;
  status(): object;
  usage(): Usage;
  /** Measures this worker's network links to the scribes. Never rejects. */
  measureLinks(): Promise<object>;
  /**
   * Calls `listener` with the other workers' addresses, now and whenever a worker connects. Returns a function that
   * stops the calls.
   */
  watchWorkers(listener: (addresses: readonly string[]) => void): () => void;
}

export function openClientConnection(link: Link, backend: ClientBackend): LinkHandlers {
  let outstanding = 0;
  /** How many of the unanswered requests are queries. */
  let queries = 0;
  const closing = new AbortController();
  const valueReceiver = new OutOfLineReceiver();
  let unwatch = (): void => {};
  /**
   * The address of a leader that the client has reported as unreachable. The client's writes are relayed to that
   * leader. Null if the client needs no relay.
   */
  let unreached: string | null = null;

  const isCrowded = (): boolean => link.outboxBytes > MAX_ANSWERS_BYTES;
  const answer = (reply: ClientReply): void => {
    outstanding--;
    link.send(encodeReply(reply));
  };
  const refuse = (request: number, error: unknown): void => {
    // An unexpected error does not tell whether the command took effect, so report the outcome as unknown.
    const typed = isScriptoriumError(error)
      ? error
      : new ScriptoriumError('COMMAND_FAILED', String(error), { outcome: 'unknown' });
    const { code, outcome } = typed;
    const message = errorAimedAt(backend.shardLabel, code, typed.message);
    const thrownCode = code === 'COMMAND_FAILED' ? codeOfThrown(typed.cause) : undefined;
    const leader = backend.leaderAddress();
    answer({
      kind: 'failure',
      request,
      code,
      outcome,
      message,
      leader,
      ...(thrownCode !== undefined && { thrownCode }),
    });
  };

  // Replaces each result that would make the reply too large with a failure. An oversized frame would close the link,
  // and all calls on the link would fail.
  const fitted = (results: Uint8Array, count: number): Uint8Array =>
    fitResults(results, count, isCrowded() ? SMALL_RESULTS_BYTES : MAX_RESULTS_BYTES);

  /**
   * Passes a request on to the leader, and the reply back. The leader sees only this worker's certificate. That is safe
   * because `answerRequests` has already checked the client's permissions, by the same rules as the leader would.
   */
  const relay = (leader: Connection, message: ClientRequest, outOfLineValue: Uint8Array | undefined): void => {
    const { request } = message;
    leader
      .request((number) =>
        outOfLineValue !== undefined && 'section' in message
          ? encodeWithOutOfLineValue({ ...message, request: number }, outOfLineValue, leader.protocol)
          : encodeRequest({ ...message, request: number }),
      )
      .then((reply) => (reply.kind === 'proposed' ? { ...reply, results: fitted(reply.results, reply.count) } : reply))
      .then(
        (reply) => answer({ ...reply, request }),
        (error: unknown) => refuse(request, error),
      );
  };

  const read = (request: number, query: Uint8Array, deadlineMillis: number): void => {
    queries++;
    backend.read(query, deadlineMillis, closing.signal).then(
      (result) => {
        queries--;
        if (!isCrowded()) answer({ kind: 'queryReply', request, result });
        else refuse(request, new ScriptoriumError('OVERLOADED', 'this client does not read its answers fast enough'));
      },
      (error: unknown) => {
        queries--;
        refuse(request, error);
      },
    );
  };

  const handle = (message: ClientRequest): void => {
    const { request } = message;
    if (message.kind === 'relay') {
      unreached = message.leader;
      return;
    }
    if (message.kind === 'outOfLinePiece') {
      valueReceiver.add(message.piece);
      return;
    }
    const inPieces =
      message.kind === 'proposeOutOfLine' ? valueReceiver.finish(message.outOfLineBytes, message.piece) : undefined;
    const outOfLineValue = message.kind === 'proposeWithBody' ? message.value : inPieces;
    const leader = unreached !== null && RELAYED.has(message.kind) ? (backend.relayTo?.(unreached) ?? null) : null;
    outstanding++;
    if ((message.kind === 'query' ? queries + 1 : outstanding - queries) > MAX_OUTSTANDING) {
      refuse(request, new ScriptoriumError('OVERLOADED', `${MAX_OUTSTANDING} requests are unanswered on this link`));
    } else if (outOfLineValue instanceof ScriptoriumError) {
      refuse(request, outOfLineValue);
    } else if (leader !== null) {
      relay(leader, message, outOfLineValue);
    } else if (message.kind === 'status' || message.kind === 'usage') {
      answer({ kind: 'statusReply', request, status: backend[message.kind]() });
    } else if (message.kind === 'measureLinks') {
      void backend.measureLinks().then((status) => answer({ kind: 'statusReply', request, status }));
    } else if (message.kind === 'watchWorkers') {
      outstanding--; // a subscription does not count as an unanswered request
      unwatch();
      unwatch = backend.watchWorkers((addresses) => {
        if (!isCrowded()) link.send(encodeReply({ kind: 'workers', request, addresses }));
      });
    } else if (message.kind === 'query') {
      read(request, new Uint8Array(message.query), message.deadlineMillis);
    } else if (message.kind === 'passReadToken') {
      backend
        .readWithToken(new Uint8Array(message.readToken), () => !closing.signal.aborted && !isCrowded())
        .then(
          // `piece` still lies in the buffer of the scribe's reply, behind a header that is no longer needed.
          // `hasHeadroom` lets the encoder write the new header there, so that `piece` is not copied.
          (piece) => answer({ kind: 'blobPiece', request, piece, hasHeadroom: true }),
          (error: unknown) => refuse(request, error),
        );
    } else if (message.kind === 'skip') {
      backend.skip(message.index).then(
        () => answer({ kind: 'skipped', request }),
        (error: unknown) => refuse(request, error),
      );
    } else if (message.kind === 'codeUpgrade') {
      upgradeCode(backend, message).then(
        (dryRunResult) => answer({ kind: 'codeUpgraded', request, ...(dryRunResult && { dryRunResult }) }),
        (error: unknown) => refuse(request, error),
      );
    } else if (message.kind === 'takeSnapshot') {
      backend.takeSnapshot(message.queries?.map((query) => new Uint8Array(query))).then(
        (snapshot) => answer({ kind: 'snapshotDescription', request, snapshot }),
        (error: unknown) => refuse(request, error),
      );
    } else if (message.kind === 'changeMembers') {
      backend.changeMembers(message.change).then(
        () => answer({ kind: 'membersChanged', request }),
        (error: unknown) => refuse(request, error),
      );
    } else if (message.kind === 'askToJoin') {
      backend.askToJoin(message).then(
        (status) => answer({ kind: 'statusReply', request, status }),
        (error: unknown) => refuse(request, error),
      );
    } else if (message.kind === 'override' || message.kind === 'keepSettings') {
      refuse(request, settingsAreFixed());
    } else if (message.kind === 'measureDisk' || message.kind === 'probeDisk') {
      refuse(request, new ScriptoriumError('NOT_LEADER', 'this is a worker; only scribes have a disk'));
    } else if (!('section' in message)) {
      refuse(request, new ScriptoriumError('SNAPSHOT_REFUSED', 'this is a worker; scribes store the snapshots'));
    } else {
      const { section, deadlineMillis, evenIfFull } = message;
      const count = 'count' in message ? message.count : 1;
      const settle = (settlement: Settlement): void => {
        if (settlement.kind === 'failed') refuse(request, settlement.error);
        else {
          const { firstIndex } = settlement;
          answer({ kind: 'proposed', request, firstIndex, count, results: fitted(settlement.results, count) });
        }
      };
      const write = (writer: EntryWriter): void => writer.appendSection(section, count);
      // A proposal waits for a leader for at most half of the client's deadline, so that a refusal reaches the client
      // before the deadline.
      backend.propose({
        count,
        bytes: section.length,
        outOfLineValue,
        evenIfFull,
        isSynthetic: message.kind === 'proposeSynthetic',
        timeoutMillis: deadlineMillis / 2,
        write,
        settle,
      });
    }
  };

  return answerRequests(link, handle, () => {
    unwatch();
    valueReceiver.release();
    closing.abort();
  });
}

/** Carries out one step of an operator's deploy. Only a dry run with a query resolves with a result. */
async function upgradeCode(
  backend: ClientBackend,
  message: Extract<ClientRequest, { kind: 'codeUpgrade' }>,
): Promise<DryRunResult | undefined> {
  const settings = message.settings && Buffer.from(message.settings).toString();
  if (settings !== undefined && !isEncodedSettings(settings))
    throw new ScriptoriumError('BAD_OPTION', 'the settings of a code upgrade must be a JSON object with sorted keys');
  // The wire format can carry settings only after a query. To send settings alone, the sender adds an empty query.
  const isPlaceholder = settings !== undefined && message.query?.length === 0;
  const query = message.query === undefined || isPlaceholder ? undefined : new Uint8Array(message.query);
  const code = { ...message.code, settings };
  if (message.step === 'try' && query !== undefined) return await backend.dryRun(code, query);
  await backend.upgradeCode(code, message.step, query);
  return undefined;
}
