/**
 * S40: a scribe restarts from an old copy of its own disk. The leader remembers what the scribe had acknowledged, so it
 * must exclude the scribe from every quorum and report it. Only one worker runs, and it leads throughout. The protocol
 * does not promise that a new leader detects an old copy (docs/concepts/durability.md).
 */
import { Clients } from '../clients.ts';
import type { Cores } from '../cores.ts';
import { calm, pass, playScene, type Scene } from '../scene.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

const adapt = calm({ workers: 1, clients: 6, thinkMillis: 3 });

/** The outcome is the number of entries that the scribe had stored and that the old copy lacks. */
export const runRolledBack = (seed: number, cores: Cores): Scene<number> => playScene(seed, cores, adapt, play);

function play(world: World): number {
  world.startAll();
  const clients = new Clients(world);
  pass(world, 1500);
  const leader = world.leader;
  const [old, near, far] = world.scribes;
  if (leader === null || old === undefined || near === undefined || far === undefined) return 0;
  const { term } = leader.core;
  const goBack = old.disk.image.copy();
  pass(world, world.random.integer(5, 60));
  // From here on, only the scribe `old` gets the leader's entries. It acknowledges them, and then loses them.
  const cuts = [near, far].flatMap(({ scribeId }) => [
    [leader.site, scribeId] as const,
    [scribeId, leader.site] as const,
  ]);
  for (const [from, to] of cuts) world.network.cut(from, to);
  pass(world, 20);
  const promised = old.disk.image.tip?.lastIndex ?? 0;
  old.process?.crash(false);
  goBack();
  world.rules.ghost.forget(old.storageUuid);
  world.trace(() => `${old.scribeId} is put back on an old copy of its disk`);
  world.startScribe(old);
  pass(world, 70);
  for (const [from, to] of cuts) if (from === near.scribeId || to === near.scribeId) world.network.heal(from, to);
  pass(world, 60);
  world.network.healAll();
  pass(world, 300);
  const lost = promised - (old.disk.image.tip?.lastIndex ?? 0);
  const steady = leader.core.role === 'leader' && leader.core.term === term;
  demand(steady, 'leader-changes-after-heal', () => `${leader.site} is ${leader.core.role} of ${leader.core.term}`);
  const told = leader.anomalies.some(
    (anomaly) => anomaly.kind === 'disk-went-back' && anomaly.storageUuid === old.storageUuid,
  );
  demand(told || lost <= 0, 'rolled-back-disk-unnoticed', () => `${old.scribeId} lost ${lost} entries`);
  clients.stop();
  pass(world, 1500);
  world.operations.check(world.rules.ghost.nodes);
  return lost;
}
