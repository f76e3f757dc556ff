/** Mutants whose bugs show only on disks that rot (R29). */

import { Clients } from '../clients.ts';
import { seedsOf } from '../run.ts';
import { calm, pass, playScene } from '../scene.ts';
import type { ScribeSite } from '../scribe-host.ts';
import type { World } from '../world.ts';
import type { Mutant } from './mutant.ts';

export const ROT_MUTANTS: readonly Mutant[] = [
  {
    name: 'what a scribe cannot read it answers as not there',
    rule: 'R29',
    caughtBy: 'unknown-denied',
    patches: [{ file: 'core/scribe/donor.js', find: "return now('unknown');", replace: "return now('entries');" }],
    run: seedsOf('rot'),
  },
  {
    name: 'a scribe calls unknown what lies before damage',
    rule: 'R29',
    caughtBy: 'unknown-without-damage',
    patches: [
      { file: 'core/scribe/donor.js', find: 'if (damaged === read.prev.index + 1)', replace: 'if (damaged !== null)' },
    ],
    run: seedsOf('rot'),
  },
  {
    name: 'a copy that is lost is acknowledged',
    rule: 'R29',
    caughtBy: 'acknowledged-above-damage',
    patches: [{ file: 'core/scribe/core.js', find: 'lost === null ? held : lost - 1', replace: 'held' }],
    run: seedsOf('rot'),
  },
  {
    name: 'torn and corrupt confused: a tail that cannot be read is cut off',
    rule: 'R29',
    caughtBy: 'truncated-matching',
    patches: [
      {
        file: 'core/scribe/core.js',
        find: 'this.#repair.damage(event.from, event.to);',
        replace:
          'if (event.to === this.#log.tail.index && event.from > 1) this.#log.truncateFrom(event.from);\n                else this.#repair.damage(event.from, event.to);',
      },
    ],
    run: seedsOf('rot'),
  },
  {
    name: 'a vote takes a tail that cannot be read for one that is not there',
    rule: 'R29',
    caughtBy: 'vote-for-shorter-log',
    patches: [
      {
        file: 'core/scribe/core.js',
        find: 'tail: this.#log.tail, leaderLive',
        replace:
          'tail: this.#log.terms.idAt((this.#repair.firstIn(1, this.#log.tail.index) ?? this.#log.tail.index + 1) - 1), leaderLive',
      },
    ],
    run: seedsOf('rot'),
  },
  {
    name: 'a scribe that cannot read who is a member votes',
    rule: 'R29',
    caughtBy: 'vote-while-unsure',
    patches: [
      {
        file: 'core/scribe/core.js',
        find: 'storageOk: this.#membership.isMember',
        replace: "storageOk: this.#membership.isMember || this.#membership.membershipState === 'unsure'",
      },
    ],
    run: seedsOf('rot'),
  },
  {
    name: 'a repair takes whatever stands at the index elsewhere',
    rule: 'R29',
    caughtBy: 'repair-of-another-entry',
    patches: [
      { file: 'core/scribe/repair.js', find: 'const asOf = terms.idAt(task.range.to);', replace: 'const asOf = null;' },
      {
        file: 'core/scribe/repair.js',
        find: 'lastIndex(batch) <= task.range.to && this.#log.terms.termAt(batch.firstIndex) === batch.term',
        replace: 'lastIndex(batch) <= task.range.to',
      },
    ],
    run: seedsOf('rot'),
  },
  {
    name: 'nobody says that no disk can read what is needed',
    rule: 'R31',
    caughtBy: 'halt-not-told',
    patches: [
      {
        file: 'core/worker/election.js',
        find: "this.#phase === 'probing' && isStuck",
        replace: 'false',
      },
    ],
    run: seedsOf('halt'),
  },
  {
    name: 'what could not be read is held against the entry behind it',
    rule: 'R31',
    caughtBy: 'halted-without-damage',
    patches: [
      { file: 'core/worker/election.js', find: 'if (cameFurther)\n            this.#unreadable.clear();', replace: '' },
    ],
    run: (seed, cores) =>
      playScene(seed, cores, calm({ workers: 1, clients: 2 }, { maxAppendBytes: 1 }), loseSecondDonor),
  },
  {
    name: 'what nobody could give is asked for no more',
    rule: 'R31',
    caughtBy: 'not-converged-after-heal',
    patches: [
      {
        file: 'core/scribe/repair.js',
        find: 'this.#task === null && this.#damaged.length > 0 && peers.length > 0',
        replace:
          'this.#task === null && this.#damaged.length > 0 && this.#failures < 2 * peers.length * this.#damaged.length',
      },
    ],
    run: seedsOf('halt'),
  },
];

/**
 * One scribe cannot read an entry for a candidate. A second scribe supplies the entry, and crashes before the log ends.
 */
function loseSecondDonor(world: World): void {
  const [damaged, behind, second] = world.scribes as [ScribeSite, ScribeSite, ScribeSite];
  const worker = world.workers[0]!;
  for (const site of [damaged, second]) world.startScribe(site);
  world.startWorker(worker);
  const clients = new Clients(world);
  pass(world, 60_000, () => world.rules.ghost.nodes.length > 40);
  clients.stop();
  world.stopWorker(worker, false);
  second.process?.crash(false);
  const corrupt = damaged.disk.image.nodes[5]!;
  damaged.disk.rot(corrupt);
  world.startScribe(behind);
  world.startWorker(worker);
  pass(world, 3000, () => world.reached.has('read unknown'));
  world.startScribe(second);
  pass(world, 3000, () => worker.process!.core.tail.index > corrupt.lastIndex);
  second.process?.crash(false);
  pass(world, 3000);
}
