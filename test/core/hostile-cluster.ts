/**
 * A cluster of three scribe cores and three worker cores, with forged messages and disks that lose data.
 *
 * Purely random messages would be refused at the first check, so the cores run the real protocol, and some of their
 * messages are changed in transit. The cluster checks no invariant, because it may well lose data. The only requirement
 * is that no core throws.
 */
import { isScriptoriumError } from '../../src/base/errors.ts';
import type { Peer, Persist, ScribeEvent, Send, WorkerEvent } from '../../src/core/effects.ts';
import type { MembershipChange } from '../../src/core/membership.ts';
import { type Message, type PeerKey, scribeKey, workerKey } from '../../src/core/messages.ts';
import { ScribeCore } from '../../src/core/scribe/core.ts';
import {
  type Batch,
  type EntryId,
  type HardState,
  isStub,
  lastIndex,
  ORIGIN,
  type SnapshotBase,
} from '../../src/core/types.ts';
import { WorkerCore } from '../../src/core/worker/core.ts';
import { kindsBetween } from '../../src/net/links/permission.ts';
import { Random } from '../../src/tools/stress/random.ts';
import {
  type BatchPlace,
  encodeBulkInPlace,
  encodeConfigurationBatch,
  encodeNoopBatch,
} from '../../src/wire/batch/batch.ts';
import { decodeMessage, encodeMessage } from '../../src/wire/message.ts';
import { WORKER_OPTIONS } from './worker/bench.ts';

const MEMBERS = ['a', 'b', 'c'].map((id) => ({ scribeId: id, storageUuid: id.repeat(32), address: `${id}:1` }));
const FIRST = { id: { index: 1, term: 1 }, configuration: { scribes: MEMBERS } };
const ALTERNATIVES = [
  ['granted', 'stale-term', 'already-voted', 'log-behind', 'leader-live', 'storage'],
  ['entries', 'conflict', 'gone', 'unable', 'unknown'],
  ['ok', 'not-member', 'repairing'],
  MEMBERS.map(({ storageUuid }) => storageUuid),
];

/** What a scribe has written. It is never changed in place, so an old value serves as an old copy of the disk. */
interface Disk {
  readonly hardState: HardState;
  readonly snapshot: SnapshotBase | null;
  readonly logStart: EntryId;
  readonly commit: EntryId;
  readonly batches: readonly Batch[];
}

interface Scribe {
  readonly key: PeerKey;
  readonly peer: Peer & { role: 'scribe' };
  core: ScribeCore;
  disk: Disk;
  backup: Disk;
  written: number;
  durable: number;
}

interface Worker {
  readonly key: PeerKey;
  readonly peer: Peer & { role: 'worker' };
  readonly core: WorkerCore;
}

type Server = Scribe | Worker;
type Envelope = Send & { readonly from: PeerKey };

const isScribe = (server: Server): server is Scribe => server.peer.role === 'scribe';
const endOf = (batch: Batch): EntryId => ({ index: lastIndex(batch), term: batch.term });

/** Returns the disk after the write. Null if the write would split a batch, which the journal refuses. */
function afterWrite(disk: Disk, persist: Persist): Disk | null {
  if (persist.kind === 'hardState') return { ...disk, hardState: persist.hardState };
  if (persist.kind === 'commitHint') return { ...disk, commit: persist.commit };
  if (persist.kind === 'append') return { ...disk, batches: [...disk.batches, persist.batch] };
  const cut = persist.kind === 'truncateSuffix' ? persist.from : persist.through.index + 1;
  if (disk.batches.some((batch) => batch.firstIndex < cut && cut <= lastIndex(batch))) return null;
  return persist.kind === 'truncateSuffix'
    ? { ...disk, batches: disk.batches.filter(({ firstIndex }) => firstIndex < cut) }
    : { ...disk, logStart: persist.through, batches: disk.batches.filter(({ firstIndex }) => firstIndex >= cut) };
}

export class HostileCluster {
  /** Each kind of forged message that a core has received, as "role: kind". */
  readonly forgeries = new Set<string>();
  readonly #random: Random;
  readonly #forgedShare: number;
  readonly #leaseMillis: number;
  readonly #scribes: Scribe[] = [];
  readonly #workers: Worker[] = [];
  readonly #envelopes: Envelope[] = [];
  readonly #delivered = new Map<Message['kind'], Envelope>();
  #requests = 0;
  #now = 0;

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.#forgedShare = this.#random.pick([0.01, 0.05, 0.2]);
    this.#leaseMillis = this.#random.pick([0, 100]);
    const first = encodeConfigurationBatch({ term: 1, firstIndex: 1, timestampMillis: 0 }, FIRST.configuration);
    const hardState = { term: 1, votedFor: null };
    const disk = { hardState, snapshot: null, logStart: ORIGIN, commit: ORIGIN, batches: [first] };
    for (const { scribeId, storageUuid } of MEMBERS) {
      const peer = { role: 'scribe', scribeId, storageUuid } as const;
      const core = this.#recover(peer, disk);
      this.#scribes.push({ key: scribeKey(storageUuid), peer, core, disk, backup: disk, written: 0, durable: 0 });
    }
    for (const scribe of this.#scribes) this.#connect(scribe);
    for (let count = 0; count < 3; count++) this.#startWorker();
  }

  /** Performs one random action: a delivery, a disk write, a clock tick, a request or a fault. */
  step(): void {
    const random = this.#random;
    const draw = random.next();
    if (draw < 0.65 && this.#envelopes.length > 0) this.#deliverNext();
    else if (draw < 0.8) this.#finishWrites(random.pick(this.#scribes));
    else if (draw < 0.88) this.#passTime();
    else if (draw < 0.99) this.#useWorker(random.pick(this.#workers));
    else this.#injectFault();
  }

  get #servers(): readonly Server[] {
    return [...this.#scribes, ...this.#workers];
  }

  #recover({ scribeId, storageUuid }: Scribe['peer'], disk: Disk): ScribeCore {
    const { batches, logStart } = disk;
    const start = {
      ...disk,
      scribeId,
      storageUuid,
      tail: batches.map(endOf).at(-1) ?? logStart,
      termRuns: batches.filter(({ term }, position) => batches[position - 1]?.term !== term),
      configurations: batches.flatMap(({ firstIndex: index, term, configuration }) =>
        configuration ? { id: { index, term }, configuration: this.#random.chance(0.9) ? configuration : null } : [],
      ),
    };
    const options = { electionTimeoutMinMillis: 150, maxLeaseMillis: this.#leaseMillis, presumedLeaseMillis: 0 };
    const canTruncateFrom = (index: number): boolean => {
      const { disk: current } = this.#scribes.find((scribe) => scribe.peer.storageUuid === storageUuid)!;
      return current.batches.some(({ firstIndex }) => firstIndex === index);
    };
    return new ScribeCore(start, options, this.#now, canTruncateFrom);
  }

  #restart(scribe: Scribe, disk: Disk): void {
    Object.assign(scribe, { core: this.#recover(scribe.peer, disk), disk, written: 0, durable: 0 });
    this.#connect(scribe);
  }

  #startWorker(): void {
    const random = this.#random;
    const identity = { workerId: 'w', incarnation: random.hex128(), address: 'w:1' };
    const core = new WorkerCore({
      identity,
      configuration: FIRST,
      snapshot: random.pick(this.#scribes).disk.snapshot,
      options: {
        ...WORKER_OPTIONS,
        leaseMillis: this.#leaseMillis,
        hearingMillis: random.pick([0, 50]),
        windowBytes: random.pick([0, 300, 10_000]),
        maxAppendBytes: random.pick([100, 10_000]),
        maxUnappliedBytes: random.pick([500, 10_000]),
        maxFedLearners: random.pick([1, 3]),
        quietLogBytes: random.pick([0, 100_000]),
        gatherMillis: random.pick([0, 20]),
      },
      random: () => random.next(),
      encodeNoop: (term, firstIndex) => encodeNoopBatch({ term, firstIndex, timestampMillis: 0 }),
      encodeConfiguration: (place, next) => encodeConfigurationBatch({ ...place, timestampMillis: 0 }, next),
      now: this.#now,
    });
    const worker = { key: workerKey(identity.incarnation), peer: { role: 'worker', identity }, core } as const;
    this.#workers.push(worker);
    this.#connect(worker);
  }

  #connect(server: Server): void {
    for (const other of this.#servers.filter((each) => each !== server)) {
      this.#tell(server, { kind: 'linkUp', from: other.key, peer: other.peer });
      this.#tell(other, { kind: 'linkUp', from: server.key, peer: server.peer });
    }
  }

  #disconnect(server: Server): void {
    for (const other of this.#servers.filter((each) => each !== server)) {
      this.#tell(server, { kind: 'linkDown', from: other.key });
      this.#tell(other, { kind: 'linkDown', from: server.key });
    }
  }

  #tell(server: Server, event: ScribeEvent & WorkerEvent): void {
    if (isScribe(server)) this.#stepScribe(server, event);
    else this.#stepWorker(server, event);
  }

  #stepWorker({ key, core }: Worker, event: WorkerEvent): void {
    for (const send of core.step(event, this.#now).sends) this.#envelopes.push({ ...send, from: key });
  }

  #stepScribe(scribe: Scribe, event: ScribeEvent): void {
    const { persists, sends, reads, repairs } = scribe.core.step(event, this.#now);
    for (const persist of persists) {
      const disk = afterWrite(scribe.disk, persist);
      if (disk === null) {
        this.#restart(scribe, { ...scribe.disk, snapshot: null });
        return;
      }
      scribe.disk = disk;
      scribe.written++;
    }
    for (const send of sends) this.#envelopes.push({ ...send, from: scribe.key });
    for (const batch of repairs) this.#stepScribe(scribe, { kind: 'repaired', batch });
    for (const { token, from, to, maxBytes } of reads) {
      const found = scribe.disk.batches.filter((batch) => lastIndex(batch) >= from && batch.firstIndex <= to);
      this.#stepScribe(scribe, { kind: 'logRead', token, batches: found.slice(0, 1 + maxBytes / 300) });
    }
  }

  #finishWrites(scribe: Scribe): void {
    this.#useFastPath(scribe);
    if (scribe.durable === scribe.written) return;
    scribe.durable = this.#random.chance(0.8) ? scribe.written : scribe.durable + 1;
    this.#stepScribe(scribe, { kind: 'durable', write: scribe.durable, fsyncMicros: 0 });
  }

  /** If the core allows it, the fast path stores a commit hint: a write that leaves the log as it is. */
  #useFastPath(scribe: Scribe): void {
    const leader = scribe.core.fastPathLeader;
    if (leader === null) return;
    const grant = scribe.core.grant(leader, []);
    const writes = [{ writeSequence: ++scribe.written, tail: grant.tail }];
    const nothingElse = { durableWriteSequence: 0, appendedBytes: 0, heard: null, syncsMicros: new Uint32Array() };
    scribe.core.absorb({ ...grant, ...nothingElse, writes }, 0, this.#now);
  }

  #passTime(): void {
    this.#now += this.#random.chance(0.01) ? 400 : this.#random.integer(0, 20);
    for (const server of this.#servers) if (server.core.wakeAt <= this.#now) this.#tell(server, { kind: 'tick' });
  }

  #useWorker(worker: Worker): void {
    const random = this.#random;
    const { core } = worker;
    const request = ++this.#requests;
    const draw = random.next();
    if (draw < 0.45) this.#stepWorker(worker, { kind: 'applied', index: core.commit });
    else if (draw < 0.55) this.#stepWorker(worker, { kind: 'read', request });
    else if (draw < 0.58) this.#stepWorker(worker, { kind: 'transfer', request, to: null });
    else if (draw < 0.62) this.#stepWorker(worker, { kind: 'change', request, change: this.#anyChange() });
    else if (core.canPropose) {
      const place = { term: core.term, firstIndex: core.tail.index + 1, timestampMillis: 0 };
      this.#stepWorker(worker, { kind: 'propose', batch: this.#anyBatch(place) });
    }
  }

  #anyChange(): MembershipChange {
    const member = this.#random.pick(MEMBERS);
    return this.#random.pick<MembershipChange>([
      { kind: 'add', member, quorums: 'majority' },
      { kind: 'remove', scribeId: member.scribeId, quorums: 'majority' },
      { kind: 'replace', scribeId: member.scribeId, member: { ...member, address: `${member.scribeId}:2` } },
      { kind: 'quorums', quorums: { commit: this.#random.integer(0, 4), vote: this.#random.integer(0, 4) } },
    ]);
  }

  #anyBatch(place: BatchPlace): Batch {
    if (this.#random.chance(0.85)) return encodeNoopBatch(place, this.#random.integer(1, 4));
    return encodeBulkInPlace(place, { dataBlob: 0, offset: 0, length: 0 }, new Uint8Array(512).subarray(512));
  }

  #injectFault(): void {
    const random = this.#random;
    const scribe = random.pick(this.#scribes);
    const batch = random.pick([undefined, ...scribe.disk.batches]);
    const draw = random.next();
    if (draw < 0.3) {
      const server = random.pick(this.#servers);
      this.#disconnect(server);
      this.#connect(server);
    } else if (draw < 0.45) {
      this.#disconnect(this.#workers[0]!);
      this.#workers.shift();
      this.#startWorker();
    } else if (draw < 0.55) scribe.backup = scribe.disk;
    else if (draw < 0.65) this.#restart(scribe, random.pick([scribe.disk, scribe.backup]));
    else if (draw < 0.7) this.#restart(scribe, { ...scribe.disk, batches: scribe.disk.batches.slice(0, -1) });
    else if (batch === undefined) return;
    else if (draw < 0.8) this.#stepScribe(scribe, { kind: 'damaged', from: batch.firstIndex, to: lastIndex(batch) });
    else this.#offerSnapshot(random.pick(this.#scribes), endOf(batch));
  }

  #offerSnapshot(scribe: Scribe, { index, term }: EntryId): void {
    const id = { index, term: Math.max(1, this.#random.chance(0.5) ? term : this.#nearby(term)) };
    const snapshot = { id, timestampMillis: 0, configuration: FIRST };
    if (!scribe.core.takes(snapshot)) return;
    scribe.disk = { ...scribe.disk, snapshot };
    this.#stepScribe(scribe, { kind: 'snapshot', snapshot });
  }

  #deliverNext(): void {
    const random = this.#random;
    const position = random.chance(0.95) ? 0 : random.integer(0, this.#envelopes.length);
    const envelope = this.#envelopes.splice(position, 1)[0]!;
    this.#delivered.set(envelope.message.kind, envelope);
    this.#deliver(envelope, random.chance(this.#forgedShare));
    if (!random.chance(this.#forgedShare)) return;
    // An old message of any kind comes again, perhaps to another server.
    const old = random.pick([...this.#delivered.values()]);
    const to = random.chance(0.5) ? old.to : random.pick(this.#servers).key;
    this.#deliver({ ...old, to }, true);
    // Some worker also sends that message as its own.
    if (!('incarnation' in old.message)) return;
    const { key, peer } = random.pick(this.#workers);
    this.#deliver({ from: key, to, message: { ...old.message, incarnation: peer.identity.incarnation } }, true);
  }

  #deliver({ from, to, message: original }: Envelope, isForged: boolean): void {
    const sender = this.#servers.find(({ key }) => key === from);
    const receiver = this.#servers.find(({ key }) => key === to);
    if (sender === undefined || receiver === undefined || sender === receiver) return;
    if (!kindsBetween(sender.peer.role, receiver.peer.role).has(original.kind)) return;
    const message = isForged ? this.#forge(original) : original;
    if (message === null) return;
    if (isScribe(receiver) && 'batches' in message && message.batches.some(isStub)) return; // as the driver does
    if (isForged) this.forgeries.add(`${isScribe(receiver) ? 'scribe' : receiver.core.role}: ${message.kind}`);
    this.#tell(receiver, { kind: 'message', from, message });
  }

  /** Changes some fields. Returns null if the result is not well formed, so that a link would refuse it. */
  #forge(original: Message): Message | null {
    const random = this.#random;
    let message = this.#mutate(original) as Message;
    if (message.kind === 'appendReply' && random.chance(0.2)) message = { ...message, conflict: message.durable };
    if ((message.kind === 'append' || message.kind === 'readReply') && random.chance(0.6)) {
      const firstIndex = message.kind === 'append' ? message.prev.index + 1 : (message.batches[0]?.firstIndex ?? 1);
      const term = message.kind === 'append' ? message.term : (message.batches[0]?.term ?? 1);
      message = { ...message, batches: this.#anyBatches(firstIndex, term) };
    }
    try {
      return decodeMessage(encodeMessage(message));
    } catch (error) {
      if (isScriptoriumError(error) || error instanceof RangeError) return null;
      throw error;
    }
  }

  #anyBatches(firstIndex: number, term: number): readonly Batch[] {
    const random = this.#random;
    const batches: Batch[] = [];
    const place = { firstIndex, term: Math.max(1, term - random.integer(0, 2)), timestampMillis: 0 };
    for (let count = random.integer(0, 4); count > 0; count--) {
      const scribes = MEMBERS.slice(random.integer(0, MEMBERS.length));
      const batch = random.chance(0.1) ? encodeConfigurationBatch(place, { scribes }) : this.#anyBatch({ ...place });
      batches.push(random.chance(0.5) ? batch : (batch.stub ?? batch));
      place.firstIndex += batch.count;
      place.term += random.integer(0, 2);
    }
    return batches;
  }

  #mutate(value: unknown): unknown {
    if (Array.isArray(value) || value === null) return value;
    if (typeof value === 'object')
      return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, this.#mutate(field)]));
    if (this.#random.chance(0.75)) return value;
    if (typeof value === 'number') return this.#nearby(value);
    if (typeof value === 'boolean') return !value;
    return this.#random.pick(ALTERNATIVES.find((list) => list.includes(value as string)) ?? [value]);
  }

  #nearby(value: number): number {
    if (this.#random.chance(0.02)) return this.#random.pick([0, 1000, 2 ** 31, 2 ** 33]);
    return Math.max(0, Math.floor(value) + this.#random.integer(-3, 4));
  }
}
