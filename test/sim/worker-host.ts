/**
 * A simulated worker process. It runs the real driver and core, with simulated links, time and state machine thread.
 * The clients' operations go through the driver as commands and queries. Nothing in the process survives a crash.
 */

import { silentLogger } from '../../src/base/log.ts';
import { LoggedClock } from '../../src/base/logged-clock.ts';
import type { Anomaly, ChangeAnswer, TransferAnswer, WorkerEffects, WorkerEvent } from '../../src/core/effects.ts';
import type { MembershipChange } from '../../src/core/membership.ts';
import type { Message, PeerKey } from '../../src/core/messages.ts';
import type { Batch, LoggedConfiguration } from '../../src/core/types.ts';
import type { WorkerCore } from '../../src/core/worker/core.ts';
import { PoisonEntries } from '../../src/node/worker/apply/poison-entries.ts';
import type { WorkerDriver } from '../../src/node/worker/driver.ts';
import { WorkerMetrics } from '../../src/node/worker/health/metrics.ts';
import { Members } from '../../src/node/worker/members.ts';
import type { Settlement } from '../../src/node/worker/proposals/proposals.ts';
import { Random } from '../../src/tools/stress/random.ts';
import { batchSection } from '../../src/wire/batch/batch.ts';
import { type EntryWriter, iterateEntries } from '../../src/wire/batch/entries.ts';
import { SESSION_HEADER_BYTES, type SessionHeader } from '../../src/wire/batch/session-header.ts';
import { decodeResults } from '../../src/wire/results.ts';
import { linksThrough } from '../harness/links.ts';
import { commits } from './agreement.ts';
import { ElectionChecks } from './election-checks.ts';
import { Host, type HostEvent } from './host.ts';
import { configurationsSince, covering, describeId, SYNTHETIC } from './log-tree.ts';
import { decodeNumber, demandAnswer, encodeNumber, SimulatedThread } from './machine-thread.ts';
import type { Operation } from './operations.ts';
import type { Snapshot } from './snapshots.ts';
import { demand, Violation } from './violation.ts';
import { WorkerChecks } from './worker-checks.ts';
import type { World } from './world.ts';

/**
 * R31: a candidate may halt at an entry only if a scribe has told it that the entry is unreadable. A worker may report
 * a missing committed entry only if a quorum of disks has really lost entries.
 */
class HaltChecks {
  readonly #world: World;
  readonly #name: string;
  readonly #core: WorkerHost['core'];
  /** The first entry that each read asks for, by peer and request. */
  readonly #asked = new Map<string, number>();
  readonly #unknown = new Set<number>();
  #halted: number | null = null;

  constructor(world: World, name: string, core: WorkerHost['core']) {
    this.#world = world;
    this.#name = name;
    this.#core = core;
  }

  sending(to: PeerKey, message: Message): void {
    if (message.kind === 'read') this.#asked.set(`${to} ${message.request}`, message.prev.index + 1);
  }

  received(from: PeerKey, message: Message): void {
    if (message.kind !== 'readReply') return;
    const index = this.#asked.get(`${from} ${message.request}`);
    if (message.outcome === 'unknown' && index !== undefined) this.#unknown.add(index);
  }

  stepped(): void {
    const { halted, missingEntry, role } = this.#core;
    if (missingEntry !== null) {
      demand(
        this.#world.rules.mayHaveLostCommits,
        'halted-without-loss',
        () => `${this.#name}, by ${missingEntry.knownBy}`,
      );
      return;
    }
    if (halted !== null && halted !== this.#halted) {
      demand(this.#unknown.has(halted), 'halted-without-damage', () => `${this.#name} at ${halted}`);
      this.#world.trace(() => `${this.#name} is halted at ${halted}`);
      this.#world.reach('worker halted');
    }
    this.#halted = halted;
    if (role !== 'candidate') this.#unknown.clear();
  }
}

/** Added to the seed, to get a random stream that is independent of the seed's own. */
const STREAM = 11 * 2 ** 32;
const NOW_MILLIS = 1_795_000_000_000;
const DECADE_MILLIS = 3_156e8;

/**
 * A worker's wall clock, made as wrong as possible (P34). In every other seed it sometimes jumps by up to ten years in
 * either direction. The protocol may log this time, but must not decide anything by it.
 */
class WallClock {
  readonly #random: Random;
  readonly #jumps: boolean;
  #offset = NOW_MILLIS;

  /** `incarnation` identifies the process that reads the clock. */
  constructor(seed: number, incarnation: string) {
    this.#random = new Random(STREAM + seed + Number.parseInt(incarnation.slice(0, 6), 16));
    this.#jumps = seed % 2 === 0;
  }

  /** `elapsed` is the time on the process's monotonic clock, in milliseconds. */
  read(elapsed: number, jumped: () => void): number {
    if (this.#jumps && this.#random.chance(0.05)) {
      this.#offset = NOW_MILLIS + Math.floor((2 * this.#random.next() - 1) * DECADE_MILLIS);
      jumped();
    }
    return this.#offset + Math.floor(elapsed);
  }
}

/** Tiny limits, so that even a small load grows batches to their largest size and keeps several in flight. */
const PROPOSAL_LIMITS = {
  baseBatchBytes: 40,
  maxBatchBytes: 60,
  stages: 2,
  maxBatchesInFlight: 8,
  maxQueuedBytes: 1 << 20,
};
/** How long a call may wait for an election. Half of the writes do not wait at all. */
const TIMEOUT_MILLIS = 1000;

export interface WorkerStart {
  readonly workerId: string;
  readonly incarnation: string;
  readonly contact: LoggedConfiguration;
  /** What the state machine is restored from. */
  readonly snapshot: Snapshot | null;
  /** Called when this incarnation has ended, because the log that it needs was dropped up to this index. */
  outdated(index: number): void;
}

export class WorkerHost extends Host {
  readonly incarnation: string;
  readonly thread: SimulatedThread;
  /** The anomalies that the core has reported since the process started. */
  readonly anomalies: Anomaly[] = [];
  /** The outcomes of the leadership transfers that this worker was asked for. */
  readonly transfers: TransferAnswer[] = [];
  readonly #driver: WorkerDriver;
  readonly #checks: WorkerChecks;
  readonly #elections: ElectionChecks;
  readonly #halts: HaltChecks;
  /** Operations that the driver has taken and not settled. */
  readonly #open = new Set<Operation>();
  readonly #changes = new Map<number, (answer: ChangeAnswer) => void>();

  constructor(world: World, { workerId, incarnation, contact, snapshot, outdated }: WorkerStart) {
    const identity = { workerId, incarnation, address: `${workerId}:1` };
    super(world, `worker:${incarnation}`, { role: 'worker', identity }, workerId);
    this.incarnation = incarnation;
    const wall = new WallClock(world.plan.seed, incarnation);
    const clock = {
      ...this.clock,
      wallMillis: () => wall.read(this.now(), () => this.world.reach('wall clock jumps')),
    };
    this.thread = new SimulatedThread(workerId, (run) => this.#whenApplied(run));
    if (snapshot !== null) this.thread.restore(snapshot.state);
    this.#driver = this.guarded(
      () =>
        new world.cores.WorkerDriver({
          identity,
          configuration: contact,
          snapshot,
          timing: world.plan.worker,
          proposals: PROPOSAL_LIMITS,
          host: this.thread,
          poison: new PoisonEntries(),
          metrics: new WorkerMetrics(clock),
          clock,
          random: () => this.random.next(),
          loggedClock: new LoggedClock(clock, true),
          log: silentLogger,
          links: linksThrough(({ to, message }) => this.#say(to, message)),
          failed: (error) => {
            throw new Violation('driver-gave-up', `${this.site}: ${error}`);
          },
          outdated,
        }),
    );
    new Members(this.#driver, {
      clock,
      log: silentLogger,
      contacts: () => [],
      routes: { whereIs: () => null, leadsTo: () => null },
      want: () => {
        this.mayMiss = true;
      },
    });
    this.#elections = new ElectionChecks(world, workerId, this.core, contact);
    this.#halts = new HaltChecks(world, workerId, this.core);
    this.#checks = new WorkerChecks(world, workerId, incarnation, this.core, this.#elections, snapshot?.node ?? null);
    this.#watch(this.core);
    world.trace(() => `${this.site} starts, incarnation ${incarnation.slice(0, 4)}`);
    world.network.enter(this);
    this.settle();
  }

  get core(): WorkerCore {
    return this.#driver.core as WorkerCore;
  }

  get appliedIndex(): number {
    return this.#driver.applied;
  }

  get state(): number {
    return this.thread.state;
  }

  override crash(late: boolean): void {
    super.crash(late);
    for (const operation of this.#open) this.world.operations.giveUp(operation);
    this.#open.clear();
    this.#driver.stop();
  }

  /** Reads that are neither answered nor refused. */
  get openReads(): number {
    return [...this.#open].filter(({ kind }) => kind === 'read').length;
  }

  /** Proposes a client's write, sometimes with filler entries, so that proposals have several entries. */
  submit(operation: Operation): void {
    this.whenRunning(() => {
      const syntheticEntries = this.random.integer(0, this.world.plan.syntheticEntries + 1);
      const commands = [operation.number, ...new Array<number>(syntheticEntries).fill(SYNTHETIC)].map(encodeNumber);
      const bytes = commands.reduce((sum, { length }) => sum + 4 + length, 0);
      this.#open.add(operation);
      let isSettled = false;
      const settle = (settlement: Settlement): void => {
        demand(!isSettled, 'settled-twice', () => `${this.site} write ${operation.number}`);
        isSettled = true;
        if (this.#open.delete(operation)) this.#settled(operation, settlement, commands);
      };
      const write = (writer: EntryWriter): void => {
        for (const command of commands) writer.append(command);
      };
      const timeoutMillis = this.#timeout();
      this.#driver.propose({ count: commands.length, bytes, evenIfFull: false, timeoutMillis, write, settle });
      this.settle();
    });
  }

  /** One attempt of a numbered call. Not settled if the process dies first. */
  proposeNumbered(command: number, header: SessionHeader, settled: (settlement: Settlement) => void): void {
    const own = { ...header }; // the session uses one object for all headers
    this.whenRunning(() => {
      const encoded = encodeNumber(command);
      const write = (writer: EntryWriter): void => writer.append(encoded, own);
      const bytes = 4 + SESSION_HEADER_BYTES + encoded.length;
      const settle = (settlement: Settlement): void => {
        if (this.alive) settled(settlement);
      };
      this.#driver.propose({ count: 1, bytes, evenIfFull: false, timeoutMillis: this.#timeout(), write, settle });
      this.settle();
    });
  }

  /** A client's linearizable read. */
  read(operation: Operation): void {
    this.whenRunning(() => {
      this.#open.add(operation);
      const settled = (tell: () => void): void => {
        if (this.#open.delete(operation)) tell();
      };
      this.#driver.read(encodeNumber(operation.number), TIMEOUT_MILLIS, {
        resolve: (answer) => settled(() => this.world.operations.executedAt(operation, decodeNumber(answer))),
        reject: () => settled(() => this.world.operations.refuse(operation)),
      });
      this.settle();
    });
  }

  #timeout(): number {
    return this.random.chance(0.5) ? TIMEOUT_MILLIS : 0;
  }

  #settled(operation: Operation, settlement: Settlement, commands: readonly Uint8Array[]): void {
    if (settlement.kind === 'failed') {
      if (settlement.error.outcome === 'not-executed') this.world.operations.refuse(operation);
      else this.world.operations.giveUp(operation);
      return;
    }
    for (const [at, result] of decodeResults(settlement.results, commands.length).entries())
      demandAnswer(settlement.firstIndex + at, commands[at] as Uint8Array, result);
    this.#durableOnQuorum(settlement.firstIndex);
    this.world.operations.executedAt(operation, settlement.firstIndex);
  }

  /** Asks this worker to transfer its leadership. */
  transfer(request: number, to: string | null): void {
    this.whenRunning(() => {
      this.world.trace(() => `${this.site} is asked to hand over to ${to?.slice(0, 4) ?? 'anybody'}`);
      this.step({ kind: 'transfer', request, to });
    });
  }

  /** Asks this worker for a membership change. A dead process never answers. */
  changeMembers(request: number, change: MembershipChange, answered: (answer: ChangeAnswer) => void): void {
    this.whenRunning(() => {
      this.#changes.set(request, answered);
      this.step({ kind: 'change', request, change });
    });
  }

  protected override wanted(): PeerKey[] {
    const { scribes, leader } = this.core;
    const keys = scribes.map(({ storageUuid }): PeerKey => `scribe:${storageUuid}`);
    if (leader !== null && leader.identity.incarnation !== this.incarnation)
      keys.push(`worker:${leader.identity.incarnation}`);
    return keys;
  }

  protected override step(event: HostEvent | WorkerEvent): void {
    this.#driver.step(event);
    this.settle();
  }

  /** Wraps the core's `step`, so that the checks see every event and its effects in order. */
  #watch(core: WorkerCore): void {
    const step = core.step.bind(core);
    core.step = (event, now) => {
      const { role, term, tail } = core;
      if (event.kind === 'message') {
        this.#elections.received(event.from, event.message, now);
        this.#halts.received(event.from, event.message);
      }
      if (event.kind === 'tick') this.ticked();
      const effects = this.guarded(() => step(event, now));
      if (core.role !== role || core.term !== term)
        this.world.trace(() => `${this.site} is ${core.role} of term ${core.term}`);
      this.#checks.stepped(effects, tail, event.kind === 'propose' ? this.#proposed(event.batch) : null);
      if (role !== 'candidate' && core.role === 'candidate') this.#elections.stood(now);
      if (role !== 'leader' && core.role === 'leader') this.#elections.elected(now);
      if (event.kind === 'tick') this.#elections.ticked(now);
      this.#halts.stepped();
      this.#note(effects, tail.index);
      return effects;
    };
  }

  #proposed(batch: Batch): { batch: Batch; commands: readonly number[] } {
    const commands = batch.kind === 'command' ? [...iterateEntries(batchSection(batch.bytes))].map(decodeNumber) : [];
    this.world.trace(() => {
      const id = describeId({ index: batch.firstIndex, term: batch.term });
      return `${this.site} proposes ${id} ${batch.kind} ${commands}`;
    });
    return { batch, commands };
  }

  #note({ truncatedFrom, anomalies, transfers, changes }: WorkerEffects, tail: number): void {
    this.anomalies.push(...anomalies);
    this.transfers.push(...transfers);
    for (const answer of changes) {
      this.#changes.get(answer.request)?.(answer);
      this.#changes.delete(answer.request);
    }
    if (truncatedFrom === null) return;
    this.world.reach('worker truncates');
    this.world.trace(() => `${this.site} drops ${truncatedFrom}..${tail}`);
  }

  #say(to: PeerKey, message: Message): boolean {
    this.#checks.sending(message);
    this.#elections.sending(message, this.now());
    this.#halts.sending(to, message);
    if (message.kind === 'append' && message.batches.length > 0 && to.startsWith('worker:'))
      this.world.reach('learner is fed');
    if (message.kind === 'fetch' || message.kind === 'read') this.world.reach(`worker sends ${message.kind}`);
    this.send(to, message);
    return this.links.has(to);
  }

  /** Calls `run` after the delay of the state machine's thread. The thread answers in the order of the requests. */
  #whenApplied(run: () => void): void {
    const { schedule } = this.world;
    this.#answersAt = Math.max(this.#answersAt, schedule.now + this.random.skewed(0, this.world.plan.applyMillis));
    schedule.at(this.#answersAt, () =>
      this.whenRunning(() => {
        run();
        this.settle();
      }),
    );
  }
  #answersAt = 0;

  /**
   * Checks the product's main promise when a write is acknowledged: the write is durable on a commit quorum of disks.
   */
  #durableOnQuorum(index: number): void {
    const { scribes, rules } = this.world;
    if (rules.mayHaveLostCommits) return;
    const node = covering(rules.ghost.tip, index);
    const term = node?.term ?? 0;
    const holders = scribes.filter(({ disk }) => disk.image.holds({ index, term }));
    const holding = (uuid: string): boolean => holders.some(({ storageUuid }) => storageUuid === uuid);
    const tip = rules.leaderOf(rules.ghost.chosenIn.at(-1) ?? 0)?.tip ?? rules.ghost.tip;
    const kept = node !== null && configurationsSince(node, tip).some((it) => commits(it, holding));
    demand(
      kept,
      'acknowledged-not-durable',
      () => `${describeId({ index, term })} on ${holders.map(({ scribeId }) => scribeId)}`,
    );
  }
}
