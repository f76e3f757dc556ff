/**
 * M07: all workers but one lack the module that the log names. They stop before the order, and one of them may lead. The one that
 * has the module must come to lead, and serve, although nobody helps.
 */
import { Clients } from './clients.ts';
import type { Cores } from './cores.ts';
import { calm, pass, playScene, type Scene } from './scene.ts';
import { FLAWLESS } from './versions.ts';
import { demand } from './violation.ts';
import type { World } from './world.ts';

const adapt = calm({ workers: 5, clients: 1 }, { electionTimeoutMaxMillis: 300 });
/** Ten election timeouts: the four others may be asked to lead before. */
const TIMEOUT_MILLIS = 3000;

export const runMissingCode = (seed: number, cores: Cores): Scene<void> => playScene(seed, cores, adapt, play);

function play(world: World): void {
  for (const site of world.scribes) world.startScribe(site);
  for (const site of world.workers) world.startWorker(site);
  demand(
    pass(world, 3000, () => world.leader?.core.canPropose === true),
    'no-leader-in-quiet',
    () => 'three seconds',
  );
  pass(world, 100);
  const version = world.logged.write(FLAWLESS);
  world.random.pick(world.workers).versions.add(version);
  world.leader?.swap(version);
  pass(world, 50);
  let isWritten = false;
  new Clients(world).writeUntilExecuted(() => {
    isWritten = true;
  });
  const isServed = pass(world, TIMEOUT_MILLIS, () => isWritten);
  demand(isServed, 'served-by-nobody', () => `${world.leader?.site} leads`);
}
