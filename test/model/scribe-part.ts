/**
 * The local state of a scribe in the model: its core, its disk with the pending writes, and the history that the
 * invariants need. The history records what the scribe has sent and accepted, and survives crashes. Each event returns
 * a new part, and leaves the old part unchanged.
 */
import type { Persist, ReadLog, ScribeEffects, Send } from '../../src/core/effects.ts';
import type { PeerKey, Read, ReadReply } from '../../src/core/messages.ts';
import type { ScribeCore } from '../../src/core/scribe/core.ts';
import { demand } from '../sim/violation.ts';
import type { Envelope } from './envelopes.ts';
import { forgetAtScribe } from './forget.ts';
import { nameOf, peerOf } from './names.ts';
import type { Setting } from './setting.ts';
import { copy, textOf } from './snapshot.ts';

export type OpenScribe = ScribeCore & {
  readonly _log: { readonly _durableWrite: number; readonly _written: number };
  readonly _currentLeader: {
    readonly _leader: { readonly key: PeerKey; lastMessageAt: number; readonly linked: boolean } | null;
    readonly _promise: { _term: number };
  };
  _savedCommit: number;
  readonly _peers: ReadonlyMap<PeerKey, unknown>;
  readonly _waitingVotes: readonly unknown[];
  readonly _hardState: { _held: { readonly write: number; readonly send: Send }[] };
  readonly _reads: {
    _nextToken: number;
    _pending: ReadonlyMap<number, { readonly to: PeerKey; readonly read: Read }>;
  };
};

interface Disk {
  term: number;
  votedFor: string | null;
  tip: number;
  /** Node of the commit hint. */
  commit: number;
}

export interface ScribePart {
  readonly kind: 'scribe';
  core: OpenScribe;
  now: number;
  disk: Disk;
  /** The writes that are not yet durable, oldest first. */
  pending: (Persist & { readonly node: number })[];
  reads: ReadLog[];
  /** The envelopes sent by the event that led to this state. */
  sent: number[];
  restarts: number;
  /** The last node of the log, including pending writes. */
  tip: number;
  /** Highest node accepted in each term: appended durably while that was the disk's term. */
  accepted: Map<number, number>;
  /** The votes that the scribe has sent, by term. */
  votes: Map<number, string>;
  /** The highest node that the scribe has acknowledged, by the leader's term. */
  acknowledged: Map<number, number>;
  /** Peers whose processes are known to be dead. */
  gone: Set<PeerKey>;
}

export const keyOf = (setting: Setting, slot: number): PeerKey => `scribe:${nameOf(setting.cast, slot)}`;

/** Creates a core that has recovered from `disk`. */
function start(setting: Setting, slot: number, disk: Disk, now: number): OpenScribe {
  const { nodes, cores, options } = setting;
  const path = nodes.path(disk.tip);
  const runs = path.filter(({ term }, at) => path[at - 1]?.term !== term);
  const configurations = path.flatMap(({ index, term, batch }) =>
    batch.configuration === undefined ? [] : [{ id: { index, term }, configuration: batch.configuration }],
  );
  const name = nameOf(setting.cast, slot);
  const recovered = {
    scribeId: name,
    storageUuid: name,
    hardState: { term: disk.term, votedFor: disk.votedFor },
    snapshot: null,
    logStart: { index: 0, term: 0 },
    tail: nodes.idOf(disk.tip),
    termRuns: runs.map(({ term, index }) => ({ term, firstIndex: index })),
    commit: nodes.idOf(disk.commit),
    configurations,
  };
  const { electionTimeoutMinMillis } = options;
  const core = new cores.ScribeCore(
    recovered,
    Object.freeze({ electionTimeoutMinMillis, maxLeaseMillis: 0, presumedLeaseMillis: 0 }),
    now,
  ) as OpenScribe;
  core._currentLeader._promise._term = 0; // the model has no leases, so this term must not distinguish states
  return core;
}

/** A scribe on the disk that formatting wrote, or on a blank one. */
export function newScribe(setting: Setting, slot: number, tip: number): ScribePart {
  const disk = { term: tip === 0 ? 0 : setting.nodes.at(tip).term, votedFor: null, tip, commit: 0 };
  const part: ScribePart = {
    kind: 'scribe',
    core: start(setting, slot, disk, 0),
    now: 0,
    disk,
    pending: [],
    reads: [],
    sent: [],
    restarts: 0,
    tip,
    accepted: new Map(),
    votes: new Map(),
    acknowledged: new Map(),
    gone: new Set(),
  };
  const { scribes, workers } = setting.cast;
  for (let worker = 0; worker < workers; worker++)
    for (const from of setting.processesOf(scribes + worker)) link(part, from);
  return part;
}

/** Links a peer. Links are up from the start, because a link only allows more messages. */
function link({ core, now }: ScribePart, from: PeerKey): void {
  core.step({ kind: 'linkUp', from, peer: peerOf(from) }, now);
}

/** Tells the workers that the scribe has restarted. */
function announce(setting: Setting, slot: number, part: ScribePart): void {
  const { scribes } = setting.cast;
  for (let other = scribes; other < setting.slots; other++) {
    const to: PeerKey = `worker:${nameOf(setting.cast, other)}`;
    send(part, setting.envelopes.put(keyOf(setting, slot), to, { kind: 'up', restarts: part.restarts }));
  }
}

export function send(part: { sent: number[] }, envelope: number): void {
  part.sent.push(envelope);
}

export function textOfScribe(setting: Setting, { core, now, sent: _, ...rest }: ScribePart): string {
  const origin = { now, durableWrite: core._log._durableWrite, nameOf: setting.nameOf };
  return `${textOf(core, origin)}${textOf(rest, origin)}`;
}

/**
 * Delivers an envelope, and links the sender first if necessary. Returns null if the envelope is ignored, as when its
 * sender is known to be dead or it repeats a read that is in progress.
 */
export function receive(
  setting: Setting,
  slot: number,
  before: ScribePart,
  { from, content }: Envelope,
): ScribePart | null {
  if (content.kind === 'up') return null;
  const isLinked = before.core._peers.has(from);
  if (content.kind === 'down') {
    if (before.gone.has(from)) return null;
    const part = copy(before);
    part.gone.add(from);
    if (isLinked) carryOut(setting, slot, part, part.core.step({ kind: 'linkDown', from }, part.now));
    return part;
  }
  const { message } = content;
  if (before.gone.has(from) || (message.kind === 'read' && isReading(before, from, message))) return null;
  const part = copy(before);
  if (!isLinked) {
    const peer = peerOf(from);
    carryOut(setting, slot, part, part.core.step({ kind: 'linkUp', from, peer }, part.now));
  }
  carryOut(setting, slot, part, part.core.step({ kind: 'message', from, message }, part.now));
  return part;
}

const isReading = ({ core }: ScribePart, from: PeerKey, { request }: Read): boolean =>
  [...core._reads._pending.values()].some(({ to, read }) => to === from && read.request === request);

/** Makes all pending writes durable, and notifies the core. */
export function flush(setting: Setting, slot: number, before: ScribePart): ScribePart | null {
  if (before.pending.length === 0) return null;
  const part = copy(before);
  complete(setting, part, part.pending.length);
  const write = part.core._log._written;
  const effects = part.core.step({ kind: 'durable', write, fsyncMicros: 1 }, part.now);
  carryOut(setting, slot, part, effects);
  return part;
}

/** Advances the clock until the scribe's leader no longer counts as live. */
export function lapse(setting: Setting, slot: number, before: ScribePart): ScribePart | null {
  const leader = before.core._currentLeader._leader;
  const { electionTimeoutMinMillis } = setting.options;
  if (leader === null || !leader.linked || before.now - leader.lastMessageAt >= electionTimeoutMinMillis) return null;
  const part = copy(before);
  part.now = leader.lastMessageAt + electionTimeoutMinMillis;
  carryOut(setting, slot, part, part.core.step({ kind: 'tick' }, part.now));
  return part;
}

/** The disk answers the oldest read. */
export function readDone(setting: Setting, slot: number, before: ScribePart): ScribePart | null {
  if (before.reads.length === 0) return null;
  const part = copy(before);
  const { token, from, to } = part.reads.shift() as ReadLog;
  const batches = setting.nodes
    .path(part.disk.tip)
    .filter(({ index }) => index >= from && index <= to)
    .map(({ batch }) => batch);
  carryOut(setting, slot, part, part.core.step({ kind: 'logRead', token, batches }, part.now));
  return part;
}

/** The process dies with `surviving` of the pending records on the disk, and starts again. */
export function crashScribe(setting: Setting, slot: number, before: ScribePart, surviving: number): ScribePart {
  const part = copy(before);
  complete(setting, part, surviving);
  part.pending = [];
  part.reads = [];
  part.restarts++;
  part.tip = part.disk.tip;
  part.core = start(setting, slot, part.disk, part.now);
  for (const from of before.core._peers.keys()) link(part, from);
  announce(setting, slot, part);
  return part;
}

function complete({ nodes }: Setting, part: ScribePart, count: number): void {
  const { disk } = part;
  for (const record of part.pending.splice(0, count)) {
    if (record.kind === 'hardState') {
      disk.term = record.hardState.term;
      disk.votedFor = record.hardState.votedFor;
    } else if (record.kind === 'append') {
      disk.tip = record.node;
      const { term, index } = nodes.at(record.node);
      const max = part.accepted.get(term);
      if (term === disk.term && (max === undefined || nodes.at(max).index < index)) {
        part.accepted.set(term, record.node);
      }
    } else if (record.kind === 'truncateSuffix') disk.tip = record.node;
    else disk.commit = record.node;
  }
}

function carryOut(setting: Setting, slot: number, part: ScribePart, { persists, sends, reads }: ScribeEffects): void {
  // A commit index that came with a request for an immediate reply is never saved here. That later write would
  // quadruple the states, and writes of commit hints are explored anyway. The simulator has it.
  part.core._savedCommit = part.core.commit.index;
  for (const persist of persists) part.pending.push({ ...persist, node: writing(setting, part, persist) });
  for (const { to, message } of sends) {
    if (message.kind === 'voteReply' && message.reason === 'granted') granting(part, to, message.requestTerm);
    if (message.kind === 'appendReply') acknowledging(setting, part, message);
    if (message.kind === 'probeReply')
      demand(holds(setting, part.disk.tip, message.tail), 'tail-not-durable', () => `${slot}`);
    if (message.kind === 'readReply') serving(setting, part, message);
    send(part, setting.envelopes.put(keyOf(setting, slot), to, { kind: 'message', message }));
  }
  part.reads.push(...reads);
  forgetAtScribe(setting, slot, part);
  const { core, tip } = part;
  const { index, term } = setting.nodes.idOf(tip);
  demand(core.tail.index === index && core.tail.term === term, 'state-not-written', () => `scribe ${slot}`);
}

const holds = ({ nodes }: Setting, tip: number, { index, term }: { index: number; term: number }): boolean => {
  const number = nodes.covering(tip, index);
  return number === 0 ? index === 0 : nodes.at(number).term === term;
};

/** Returns the node that a write concerns: the appended node, the tip after a truncation, or the committed node. */
function writing({ nodes, bounds }: Setting, part: ScribePart, persist: Persist): number {
  switch (persist.kind) {
    case 'append': {
      const node = nodes.of(persist.batch);
      demand(node !== undefined, 'invented-batch', () => `at ${persist.batch.firstIndex}`);
      demand(node.parent === part.tip, 'log-matching', () => `${node.index}@${node.term}`);
      part.tip = node.number;
      return node.number;
    }
    case 'truncateSuffix':
      if (bounds.covering === 'more')
        throw new Error('a log is cut, perhaps while it was being read: reads must take time');
      part.tip = nodes.covering(part.tip, persist.from - 1);
      return part.tip;
    case 'commitHint': {
      const number = nodes.covering(part.tip, persist.commit.index);
      const held = number !== 0 && nodes.at(number).term === persist.commit.term;
      demand(held, 'commit-hint-not-held', () => `${persist.commit.index}@${persist.commit.term}`);
      return number;
    }
    case 'hardState':
      return 0;
    case 'truncatePrefix':
      throw new Error('the model takes no snapshots');
  }
}

/** Checks and records a granted vote: one vote per term, durable before it is sent (R1, R3). */
function granting(part: ScribePart, to: PeerKey, term: number): void {
  const incarnation = to.slice('worker:'.length);
  const { disk, votes } = part;
  const before = votes.get(term);
  demand(before === undefined || before === incarnation, 'two-votes-in-a-term', () => `${before} and ${incarnation}`);
  const durable = disk.term > term || (disk.term === term && disk.votedFor === incarnation);
  demand(durable, 'said-before-durable', () => `vote of term ${term}, disk ${disk.term} ${disk.votedFor}`);
  votes.set(term, incarnation);
}

/**
 * Checks and records an acknowledgement. Its entry and term must be durable, and its term must not be below the
 * scribe's current term (R3, R4, R14).
 */
function acknowledging(
  setting: Setting,
  part: ScribePart,
  { term, durable }: { term: number; durable: { index: number; term: number } },
): void {
  demand(part.disk.term >= term, 'said-before-durable', () => `term ${term}, disk ${part.disk.term}`);
  if (durable.index === 0) return;
  const describe = (): string => `${durable.index}@${durable.term} in term ${term}`;
  demand(holds(setting, part.disk.tip, durable), 'acknowledged-before-durable', describe);
  demand(term >= part.core.hardState.term, 'acknowledged-after-vote', describe);
  const node = setting.nodes.covering(part.disk.tip, durable.index);
  const max = part.acknowledged.get(term);
  if (max === undefined || setting.nodes.at(max).index < durable.index) part.acknowledged.set(term, node);
}

/** Checks that a read returns only durable batches, each of which follows the one before (R6). */
function serving(setting: Setting, part: ScribePart, { batches }: ReadReply): void {
  for (const [at, batch] of batches.entries()) {
    const node = setting.nodes.of(batch);
    const before = at === 0 ? undefined : setting.nodes.of(batches[at - 1] as never);
    const chained = node !== undefined && (before === undefined || node.parent === before.number);
    demand(chained, 'read-not-chained', () => `at ${batch.firstIndex}`);
    demand(setting.nodes.contains(part.disk.tip, node.number), 'read-not-durable', () => `at ${batch.firstIndex}`);
  }
}
