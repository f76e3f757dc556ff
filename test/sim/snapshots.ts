/**
 * Takes snapshots during a run. Now and then the state of a random worker is saved and offered to the scribes. Each
 * scribe then drops its log up to the snapshot, so that lagging servers, non-voters and new workers need the snapshot.
 */
import type { SnapshotBase } from '../../src/core/types.ts';
import type { Random } from '../../src/tools/stress/random.ts';
import { covering, idOf, type LogNode } from './log-tree.ts';
import type { ThreadState } from './machine-thread.ts';
import type { World } from './world.ts';

export interface Snapshot extends SnapshotBase {
  /** The last batch that it covers. */
  readonly node: LogNode;
  readonly state: ThreadState;
}

/** Mean milliseconds between attempts to store the newest snapshot on the scribes that do not have it. */
const OFFER_MILLIS = 100;

export class Snapshots {
  readonly #world: World;
  readonly #random: Random;
  readonly #everyMillis: number;
  #newest: Snapshot | null = null;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#everyMillis = this.#random.pick([50, 300, 1000]);
    this.#again(this.#everyMillis, () => this.#take());
    this.#again(OFFER_MILLIS, () => this.#offer());
  }

  #again(meanMillis: number, act: () => void): void {
    this.#world.schedule.after(meanMillis * (0.5 + this.#random.next()), () => {
      act();
      this.#again(meanMillis, act);
    });
  }

  #take(): void {
    const live = this.#world.liveWorkers;
    if (live.length === 0) return;
    const { thread } = this.#random.pick(live);
    const state = thread.appliedIndex > (this.#newest?.id.index ?? 0) ? thread.save() : null;
    if (state === null) return;
    const node = covering(this.#world.rules.ghost.tip, state.index) as LogNode;
    const configured = node.configured as LogNode;
    const { configuration } = configured.batch;
    if (configuration === undefined) return;
    this.#newest = {
      id: idOf(node),
      timestampMillis: node.batch.timestampMillis,
      configuration: { id: idOf(configured), configuration },
      node,
      state,
    };
  }

  #offer(): void {
    const snapshot = this.#newest;
    if (snapshot === null) return;
    for (const { process, disk } of this.#world.scribes)
      if ((disk.image.snapshot?.id.index ?? 0) < snapshot.id.index) process?.store(snapshot);
  }
}
