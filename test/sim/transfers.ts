/**
 * P38: asks the leader again and again to transfer its leadership, sometimes to a worker that is paused or cut off.
 * Every transfer must end within an election timeout: either another worker leads, or the old leader continues.
 */
import type { Random } from '../../src/tools/stress/random.ts';
import { demand } from './violation.ts';
import type { WorkerHost } from './worker-host.ts';
import type { World } from './world.ts';

export class Transfers {
  readonly #world: World;
  readonly #random: Random;
  readonly #everyMillis: number;
  #asked = 0;
  #over = false;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork();
    this.#everyMillis = this.#random.pick([100, 300, 800]);
    this.#next();
  }

  stop(): void {
    this.#over = true;
  }

  #next(): void {
    this.#world.schedule.after(this.#random.next() * 2 * this.#everyMillis, () => {
      if (this.#over) return;
      const leader = this.#world.leader;
      if (leader !== null && !leader.paused) this.#transfer(leader);
      this.#next();
    });
  }

  #transfer(leader: WorkerHost): void {
    const others = this.#world.liveWorkers.filter((host) => host !== leader);
    const to = others.length === 0 || this.#random.chance(0.2) ? null : this.#random.pick(others);
    if (to !== null && this.#random.chance(0.3)) this.#hinder(leader, to);
    const { term } = leader.core;
    const request = ++this.#asked;
    leader.transfer(request, to?.incarnation ?? null);
    this.#world.reach('transfer asked');
    // A leader must end the transfer in time under any fault. The only exception is a pause of the leader itself.
    const { electionTimeoutMinMillis, heartbeatMillis } = this.#world.plan.worker;
    const timeout = (electionTimeoutMinMillis + heartbeatMillis) * (1 + 2 * this.#world.plan.clockDrift);
    let wasPaused = false;
    const watch = this.#world.schedule;
    for (let part = 1; part <= 20; part++) watch.after((timeout * part) / 20, () => (wasPaused ||= leader.paused));
    watch.after(timeout, () => {
      if (!leader.alive || wasPaused) return;
      const answer = leader.transfers.find((found) => found.request === request);
      demand(answer !== undefined, 'transfer-not-ended', () => `${leader.site}, ${timeout} ms on`);
      this.#world.reach(`transfer ${answer.outcome}`);
      if (answer.outcome !== 'kept' || leader.core.role !== 'leader' || leader.core.term !== term) return;
      const busy = this.#asked > request; // asked again
      demand(
        busy || leader.core.canPropose || this.#world.plan.worker.maxUnappliedBytes < 1 << 20,
        'transfer-not-aborted',
        () => leader.site,
      );
    });
  }

  /** Pauses the target of the transfer, or cuts it off from the leader or the scribes. */
  #hinder(leader: WorkerHost, to: WorkerHost): void {
    const until = this.#random.integer(20, 600);
    if (this.#random.chance(0.5)) {
      if (to.paused) return;
      to.pause();
      this.#world.schedule.after(until, () => to.alive && to.resume());
      return;
    }
    const near = this.#random.chance(0.5) ? [leader.site] : this.#world.scribes.map(({ scribeId }) => scribeId);
    for (const site of near) this.#world.network.cut(to.site, site);
    this.#world.schedule.after(until, () => {
      for (const site of near) this.#world.network.heal(to.site, site);
    });
  }
}
