/**
 * S40 R31: a quorum of disks is rolled back, as when a whole site is restored from backups. The protocol cannot keep
 * entries that only those disks held. But if another scribe knows of a lost entry, it must report that before the
 * cluster builds further on the loss. There are two variants:
 * - `together`: the scribes that have the entries take part in the first election, and nothing is lost.
 * - `late`: those scribes return after a leader has acknowledged other entries.
 */
import { Clients } from '../clients.ts';
import type { Cores } from '../cores.ts';
import { idOf, type LogNode } from '../log-tree.ts';
import type { Mutant } from '../mutants/mutant.ts';
import { calm, pass, playScene, type Scene } from '../scene.ts';
import type { ScribeSite } from '../scribe-host.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

export const VARIANTS = ['together', 'late'] as const;
export type Variant = (typeof VARIANTS)[number];

/** The time allowed for an election, for a write, or for a report of missing entries. */
const TIMEOUT_MILLIS = 3000;

/** The outcome is the number of entries that the quorum lost. */
export const runRestored = (seed: number, cores: Cores, variant: Variant): Scene<number> => {
  const scribes = 3 + 2 * (seed % 2);
  const adapt = calm({ workers: 3, scribes, clients: 4, thinkMillis: 3 }, { hearingMillis: 75 });
  return playScene(seed, cores, adapt, (world) => new Restored(world).play(variant));
};

class Restored {
  readonly #world: World;
  /** The quorum whose disks are rolled back. `#rest` has the other scribes. */
  readonly #lossy: readonly ScribeSite[];
  readonly #rest: readonly ScribeSite[];
  #clients: Clients | null = null;
  #newest: LogNode;

  constructor(world: World) {
    this.#world = world;
    const first = world.random.integer(0, world.scribes.length);
    const turned = [...world.scribes.slice(first), ...world.scribes.slice(0, first)];
    const quorum = Math.floor(turned.length / 2) + 1;
    this.#lossy = turned.slice(0, quorum);
    this.#rest = turned.slice(quorum);
    this.#newest = world.rules.ghost.tip;
  }

  play(variant: Variant): number {
    const world = this.#world;
    this.#start(world.scribes);
    this.#restartWorkers();
    this.#serve();
    const copies = this.#lossy.map(({ disk }) => disk.image.copy());
    const copied = Math.max(...this.#lossy.map(({ disk }) => disk.image.tip?.lastIndex ?? 0));
    // In every other seed what is lost was written in a term that the copies never saw.
    if (world.random.chance(0.5)) this.#restartWorkers();
    this.#serve();
    pass(this.#world, world.random.integer(30, 200));
    this.#rests(); // what is committed is known to everybody, and on every disk
    this.#newest = world.rules.ghost.tip;
    const lost = this.#newest.lastIndex - copied;
    if (lost <= 0) return 0;
    for (const site of world.workers) world.stopWorker(site, false);
    const newer = this.#lossy.map(({ disk }) => disk.image.copy());
    this.#putBack(this.#lossy, copies);
    if (variant === 'together') this.#loseNothing();
    else {
      world.rules.allowLostCommits();
      world.operations.forget();
      this.#start(this.#lossy);
      for (const site of world.workers) world.startWorker(site);
      this.#serve(); // No running server can know of the loss.
      this.#start(this.#rest);
      this.#halts();
      this.#decide(newer);
    }
    return lost;
  }

  #loseNothing(): void {
    this.#start(this.#world.scribes);
    for (const site of this.#world.workers) this.#world.startWorker(site);
    this.#serve();
    this.#rests();
    this.#world.operations.check(this.#world.rules.ghost.nodes);
  }

  /** Checks that the leader learns of the loss and halts, and does so again after servers restart. */
  #halts(): void {
    const { random, scribes, workers, operations } = this.#world;
    for (let restarts = 0; ; restarts++) {
      const isTold = pass(this.#world, TIMEOUT_MILLIS, () => this.#isHalted());
      demand(isTold, 'missing-not-told', () => `${idOf(this.#newest).index} was committed`);
      pass(this.#world, 100); // what was committed before is still applied, and answered
      const before = operations.executed.length;
      pass(this.#world, 500);
      const executed = operations.executed.length - before;
      demand(executed === 0, 'executed-while-missing', () => `${executed} operations`);
      this.#keepsWhatIsKnown();
      if (restarts === 3) return;
      const site = random.pick(scribes);
      site.process?.crash(false);
      this.#start([site]);
      if (random.chance(0.5)) this.#restartWorkers();
      else this.#world.stopWorker(random.pick(workers), false);
      for (const worker of workers) this.#world.startWorker(worker);
    }
  }

  /** Whether the leader knows of the missing entry. Without a leader, it is enough that some worker knows. */
  #isHalted(): boolean {
    const { leader, workers } = this.#world;
    if (leader !== null) return leader.core.missingEntry !== null;
    return workers.some(({ process }) => (process?.core.missingEntry ?? null) !== null);
  }

  /** Checks that the scribes that were not rolled back still hold the newest committed entry. */
  #keepsWhatIsKnown(): void {
    for (const { disk, scribeId } of this.#rest) {
      const keeps = disk.image.at(this.#newest.firstIndex) === this.#newest;
      demand(keeps, 'known-committed-cut', () => `${scribeId} ends at ${idOf(disk.image.tip).index}`);
    }
  }

  /**
   * Resolves the conflict as an operator would. Either only the rolled-back scribes continue, or the other scribes do,
   * together with as many newer copies of the rolled-back disks as a quorum needs.
   */
  #decide(newer: readonly (() => void)[]): void {
    const world = this.#world;
    const forgets = world.random.chance(0.5);
    for (const site of world.scribes) site.process?.crash(false);
    if (forgets) this.#start(this.#lossy);
    else {
      const missing = this.#lossy.length - this.#rest.length;
      this.#putBack(this.#lossy.slice(0, missing), newer);
      this.#start([...this.#rest, ...this.#lossy.slice(0, missing)]);
    }
    this.#restartWorkers();
    world.operations.forget();
    this.#serve();
    const tip = world.leader?.core.tail.index ?? 0;
    demand(forgets || tip > this.#newest.lastIndex, 'known-committed-cut', () => `the leader ends at ${tip}`);
    if (!forgets) this.#keepsWhatIsKnown();
  }

  #putBack(sites: readonly ScribeSite[], copies: readonly (() => void)[]): void {
    for (const { process } of this.#world.scribes) process?.crash(false);
    for (const [at, { scribeId, storageUuid }] of sites.entries()) {
      this.#world.trace(() => `${scribeId} is put on another copy of its disk`);
      copies[at]?.();
      this.#world.rules.ghost.forget(storageUuid);
    }
  }

  #start(sites: readonly ScribeSite[]): void {
    for (const site of sites) this.#world.startScribe(site);
  }

  #restartWorkers(): void {
    for (const site of this.#world.workers) {
      this.#world.stopWorker(site, false);
      this.#world.startWorker(site);
    }
  }

  /** Runs clients until some operations are acknowledged. */
  #serve(): void {
    const { operations } = this.#world;
    this.#clients ??= new Clients(this.#world);
    const before = operations.executed.length;
    const isServed = pass(this.#world, TIMEOUT_MILLIS, () => operations.executed.length > before + 5);
    demand(isServed, 'no-write-after-heal', () => `${operations.executed.length - before} operations`);
  }

  /** Stops the clients, and lets everything in flight finish. */
  #rests(): void {
    this.#clients?.stop();
    this.#clients = null;
    pass(this.#world, 1500);
  }
}

const mutant = (variant: Variant, rest: Omit<Mutant, 'run' | 'rule'> & { readonly rule?: string }): Mutant => ({
  rule: 'R31',
  ...rest,
  run: (seed, cores) => runRestored(seed, cores, variant),
});

export const RESTORED_MUTANTS: readonly Mutant[] = [
  mutant('together', {
    name: 'a worker that knows nothing is elected by the first quorum that answers',
    caughtBy: 'leader-lacks-committed',
    patches: [{ file: 'core/worker/election.js', find: 'options.hearingMillis > 0', replace: 'false' }],
  }),
  mutant('late', {
    name: 'a scribe cuts off what it knows to be committed',
    caughtBy: 'known-committed-cut',
    patches: [
      {
        file: 'core/scribe/core.js',
        find: `this.#reportCommitConflict(leader);
                return 0;`,
        replace: 'this.#reportCommitConflict(leader);',
      },
    ],
  }),
  mutant('late', {
    name: 'a scribe that knows more to be committed than its leader does not object',
    caughtBy: 'missing-not-told',
    patches: [
      {
        file: 'core/scribe/core.js',
        find: '#reportCommitConflict({ key, identity, term }) {',
        replace: '#reportCommitConflict({ key, identity, term }) {\n        return;',
      },
    ],
  }),
  mutant('late', {
    name: 'a worker that knows of no leader asks for the very next term',
    rule: 'R2',
    caughtBy: 'two-votes-in-a-term',
    patches: [{ file: 'core/worker/election.js', find: 'leader === null ?', replace: 'false ?' }],
  }),
  mutant('late', {
    name: 'a leader goes on committing when a scribe has reported a commit conflict',
    caughtBy: 'executed-while-missing',
    patches: [
      {
        file: 'core/worker/leadership.js',
        find: 'return !this.#transfer.underWay && !this.#isHalted;',
        replace: 'return true;',
      },
      {
        file: 'core/worker/leadership.js',
        find: `#commitDurable() {
        if (this.#isHalted)
            return;`,
        replace: '#commitDurable() {',
      },
      // The driver refuses proposals then as well, and hides the bug: with several batches on their way, none waits.
      {
        file: 'node/worker/driver.js',
        find: "=== 'leader' && this.#core.missingEntry === null",
        replace: "=== 'leader'",
      },
    ],
  }),
];
