/**
 * A simulated scribe process. It runs the real driver and core, on a simulated disk that outlives the process. Only the
 * surroundings are simulated: links, time, how long a write takes, what a crash keeps, and when damage is found.
 */
import type { Persist, ReadLog, ScribeEffects, ScribeEvent } from '../../src/core/effects.ts';
import type { Message, PeerKey } from '../../src/core/messages.ts';
import { membersOf, peerAddressesOf } from '../../src/core/quorum.ts';
import type { ScribeCore } from '../../src/core/scribe/core.ts';
import type { Batch } from '../../src/core/types.ts';
import type { ScribeDriver } from '../../src/node/scribe/driver.ts';
import type { IndexRange, LogStore } from '../../src/node/scribe/log-store.ts';
import type { DiskRecord, ScribeDisk } from './disk.ts';
import { Host, type HostEvent } from './host.ts';
import { describeId, idOf, type LogNode } from './log-tree.ts';
import { ScribeChecks } from './scribe-checks.ts';
import type { Snapshot } from './snapshots.ts';
import { demand, Violation } from './violation.ts';
import type { World } from './world.ts';

/** Where a scribe lives: the disk, and the process that runs on it now, if any. */
export interface ScribeSite {
  readonly scribeId: string;
  readonly storageUuid: string;
  readonly disk: ScribeDisk;
  process: ScribeHost | null;
  /** A blank disk under the storage uuid of a lost one: it must never count (R26). */
  readonly isAmnesiac: boolean;
  /** The scribe is never started again, because its disk is lost or it was removed. */
  gone: boolean;
}

/** The longest delay of a slow disk. */
const MAX_DISK_MILLIS = 300;

/** Numbers the records and repairs that a scribe's disk takes, and says up to which number all of them are durable. */
class WriteSequences {
  /** The last write sequence number up to which everything is durable. */
  through = 0;
  /** The writes after `through`, oldest first. `record` is null for a repair. */
  #open: { readonly record: number | null; isDone: boolean }[] = [];

  take(record: number | null): number {
    this.#open.push({ record, isDone: false });
    return this.through + this.#open.length;
  }

  done(writeSequence: number): void {
    const one = this.#open[writeSequence - this.through - 1];
    if (one !== undefined) one.isDone = true;
    this.#advance();
  }

  /** Every record up to this one is durable. */
  recordsDone(last: number): void {
    for (const one of this.#open) if (one.record !== null && one.record <= last) one.isDone = true;
    this.#advance();
  }

  #advance(): void {
    while (this.#open[0]?.isDone === true) {
      this.#open.shift();
      this.through++;
    }
  }
}

export class ScribeHost extends Host implements LogStore {
  readonly #disk: ScribeDisk;
  readonly #place: ScribeSite;
  readonly #driver: ScribeDriver;
  readonly #checks: ScribeChecks;
  /** The records that the core has produced and the disk has not taken yet. */
  readonly #made = new Map<Persist, DiskRecord>();
  readonly #writeSequences = new WriteSequences();
  #records = 0;
  #reportedAt = 0;
  /** The number of events that the core has been given. */
  #heard = 0;
  #isStepping = false;

  constructor(world: World, place: ScribeSite) {
    const { scribeId, storageUuid, disk } = place;
    super(world, `scribe:${storageUuid}`, { role: 'scribe', storageUuid, scribeId }, scribeId);
    this.#place = place;
    this.#disk = disk;
    const start = disk.start(scribeId, storageUuid);
    const { electionTimeoutMinMillis, leaseMillis } = world.plan.worker;
    const presumedLeaseMillis = leaseMillis > 0 ? electionTimeoutMinMillis : 0;
    const timing = {
      electionTimeoutMinMillis: world.plan.scribeTimeoutMillis ?? electionTimeoutMinMillis,
      maxLeaseMillis: leaseMillis,
      presumedLeaseMillis,
    };
    this.#driver = this.guarded(
      () =>
        new world.cores.ScribeDriver({
          store: this,
          start,
          timing,
          clock: this.clock,
          send: (to, message) => this.#say(to, message),
          want: (configuration) => this.#wantLinks(new Set(peerAddressesOf(configuration, storageUuid))),
          failed: (error) => {
            throw error instanceof Violation ? error : new Violation('driver-gave-up', `${this.site}: ${error}`);
          },
          repaired: (from, to) => world.trace(() => `${this.site} has ${from} to ${to} again`),
        }),
    );
    this.#checks = new ScribeChecks(world, place, this.core);
    this.#watch(this.core);
    world.trace(() => `${this.site} starts, term ${start.hardState.term}, tail ${describeId(start.tail)}`);
    if (this.core.membershipState === 'unsure') world.reach('scribe unsure');
    world.network.enter(this);
    if (disk.takeFound().length > 0) world.reach('damage found at a start');
    this.#driver.damaged();
    this.settle();
  }

  get core(): ScribeCore {
    return this.#driver.core as ScribeCore;
  }

  override crash(late: boolean): void {
    super.crash(late);
    this.#driver.stop();
    if (this.#disk.pending.length > 0) this.world.reach('crash with writes in flight');
    this.#disk.crash(this.random, this.#replayed);
    this.#place.process = null;
  }

  protected override wanted(): PeerKey[] {
    return [];
  }

  protected override step(event: HostEvent | ScribeEvent): void {
    const before = this.#heard;
    this.#driver.step(event);
    if (this.#heard === before) {
      this.world.reach('unheard for want of room');
      this.world.trace(() => `${this.site} has no room for that, and hears nothing of it`);
    }
    this.settle();
  }

  protected override settle(): void {
    this.#stepped();
    super.settle();
  }

  /** Wraps the core's `step`, so that the checks see every event and its effects in order. */
  #watch(core: ScribeCore): void {
    const step = core.step.bind(core);
    core.step = (event, now) => {
      this.#stepped();
      this.#heard++;
      if (event.kind === 'message') this.#checks.received(event.from, event.message);
      if (event.kind === 'damaged') this.#checks.damaged(event.from);
      if (event.kind === 'repaired') this.#checks.repaired(event.batch);
      if (event.kind === 'tick') this.ticked();
      if (event.kind === 'unstored') {
        this.world.reach('append not stored');
        this.world.trace(() => `${this.site} has no room for that`);
      }
      const effects = this.guarded(() => step(event, now));
      this.#isStepping = true;
      this.#note(effects);
      return effects;
    };
  }

  #note({ persists, sends }: ScribeEffects): void {
    for (const persist of persists) {
      const node = persist.kind === 'append' ? this.world.tree.find(persist.batch, `written by ${this.site}`) : null;
      const record = { number: ++this.#records, persist, node };
      this.#made.set(persist, record);
      this.#checks.writing(record);
      if (persist.kind === 'truncateSuffix') this.world.reach('scribe truncates');
    }
    for (const { message } of sends) {
      if (message.kind === 'voteReply') this.world.reach(`vote ${message.reason}`);
      if (message.kind === 'readReply') this.world.reach(`read ${message.outcome}`);
      if (message.kind === 'read') this.world.reach('scribe fetches');
      if (message.kind === 'appendReply' && message.conflict !== null) this.world.reach('append conflict');
    }
  }

  /** The driver has carried out everything that the last step asked for. */
  #stepped(): void {
    if (!this.#isStepping) return;
    this.#isStepping = false;
    this.#checks.stepped();
    this.#flush();
  }

  #say(to: PeerKey, message: Message): boolean {
    this.#checks.sending(to, message);
    this.send(to, message);
    return this.links.has(to);
  }

  #wantLinks(addresses: ReadonlySet<string>): void {
    for (const { address, storageUuid } of membersOf(this.core.peers.configuration))
      if (addresses.has(address)) this.dial(`scribe:${storageUuid}`);
  }

  write(persist: Persist): number {
    const record = this.#made.get(persist);
    demand(record !== undefined, 'wrote-twice', () => `${this.site} writes what its machine did not ask for`);
    if (!this.#disk.write(record)) {
      demand(record.node === null, 'wrote-without-room', () => `${this.site} appends ${describeId(idOf(record.node))}`);
      this.world.reach('record waits for room');
      throw Object.assign(new Error('the simulated disk is full'), { code: 'NO_SPACE' });
    }
    this.#made.delete(persist);
    return this.#writeSequences.take(record.number);
  }

  /** Writes a good copy in the place of a damaged batch. The repair counts only once it is durable. */
  repair(batch: Batch): number {
    const node = this.#checks.repairing(batch);
    const later = (run: () => void): void =>
      this.world.schedule.after(this.#diskDelay(), () => {
        if (this.alive) run();
      });
    const writeSequence = this.#writeSequences.take(null);
    const isTaken = this.#disk.repair(node, later, () => {
      this.world.reach('damage repaired');
      this.#writeSequences.done(writeSequence);
      this.#report();
    });
    if (isTaken) return writeSequence;
    this.#writeSequences.done(writeSequence);
    this.world.reach('repair refused');
    throw Object.assign(new Error('the simulated disk refuses the repair'), { code: 'BAD_OPTION' });
  }

  read({ from, to, maxBytes }: ReadLog, done: (batches: readonly Batch[]) => void): void {
    this.world.schedule.after(this.#diskDelay(), () =>
      this.whenRunning(() => {
        done(this.#disk.read(from, to, maxBytes));
        this.#hearOfDamage();
        this.settle();
      }),
    );
  }

  damage(): readonly IndexRange[] {
    return this.#disk
      .knownDamage()
      .filter((node) => this.#checks.holds(node))
      .map(({ firstIndex, lastIndex }) => ({ from: firstIndex, to: lastIndex }));
  }

  /** The simulated peers are not faulty, so they never ask for a truncation inside a batch. */
  canTruncateFrom(): boolean {
    return true;
  }

  admits(batches: number, bytes: number): boolean {
    return this.#disk.admits(batches, bytes);
  }

  stats(): { readonly noSpace: boolean } {
    return this.#disk.stats();
  }

  /** Stores a worker's snapshot. A scribe that is not a member refuses snapshots, as it refuses entries (R26). */
  store(snapshot: Snapshot): void {
    this.world.schedule.after(this.#diskDelay(), () =>
      this.whenRunning(() => {
        const { image } = this.#disk;
        if (!this.core.takes(snapshot) || snapshot.id.index <= (image.snapshot?.id.index ?? 0)) return;
        image.snapshots = [...image.snapshots, snapshot];
        this.#checks.stored(snapshot);
        this.world.trace(() => `${this.site} stores a snapshot up to ${describeId(snapshot.id)}`);
        this.world.reach(this.core.tail.index < snapshot.id.index ? 'snapshot beyond the log' : 'snapshot stored');
        this.#driver.step({ kind: 'snapshot', snapshot });
        this.settle();
      }),
    );
  }

  /** The scrubber comes to this batch. */
  scrub(node: LogNode): void {
    this.whenRunning(() => {
      this.#disk.scrub(node);
      this.#hearOfDamage();
      this.settle();
    });
  }

  /** Reports newly found damage to the driver (R29). */
  #hearOfDamage(): void {
    for (const node of this.#disk.takeFound()) {
      this.world.reach('damage found');
      this.world.trace(() => `${this.site} can not read ${describeId(idOf(node))}`);
      this.#driver.damaged({ from: node.firstIndex, to: node.lastIndex });
    }
  }

  /** The disk has room again, so the records that were waiting for room can be written. */
  spaceAgain(): void {
    this.#flush();
  }

  #flush(): void {
    for (const begun of this.#disk.submit(this.world.plan.disk.maxWritesPerSync)) {
      this.world.schedule.after(this.#diskDelay(), () => {
        if (this.alive) this.#complete(begun);
      });
    }
  }

  #complete(begun: number): void {
    const record = this.#disk.complete(begun, this.#replayed);
    if (record > 0) {
      this.world.trace(
        () => `${this.site} disk durable through record ${record}, tail ${describeId(idOf(this.#disk.image.tip))}`,
      );
      this.#writeSequences.recordsDone(record);
      this.#report();
    }
    this.#flush();
  }

  /** Tells the driver, a little later, through which write sequence number everything is durable. */
  #report(): void {
    const writeSequence = this.#writeSequences.through;
    this.#reportedAt = Math.max(this.#reportedAt, this.world.schedule.now + this.random.next() * 0.5);
    this.world.schedule.at(this.#reportedAt, () =>
      this.whenRunning(() => {
        this.#hearOfDamage(); // the journal compacts between its writes, and may meet damage then
        this.#driver.durable(writeSequence, 1);
        this.settle();
      }),
    );
  }

  readonly #replayed = ({ node }: DiskRecord): void => {
    // An entry counts as accepted only if the disk's term was the entry's term when it was appended (see ghost.ts).
    if (node !== null && node.term === this.#disk.image.hardState.term) {
      this.world.rules.accepted(this.#place.storageUuid, node);
    }
  };

  #diskDelay(): number {
    const { fromMillis, toMillis } = this.world.diskDelays;
    const typical = this.random.skewed(fromMillis, toMillis);
    return this.world.slowDisks.has(this.site) ? Math.min(20 * typical, MAX_DISK_MILLIS) : typical;
  }
}
