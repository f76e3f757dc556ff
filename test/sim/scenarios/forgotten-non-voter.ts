/**
 * A non-voter becomes a voter and then loses its disk. A blank disk with the same uuid then meets a leader that was
 * deposed before the promotion and does not know it. That leader still takes the scribe for a non-voter. If it said so,
 * the blank scribe would accept a log and later vote, although it has forgotten its promises as a voter (R26). The
 * invariant `acknowledged-by-stranger` checks this.
 */
import { Clients } from '../clients.ts';
import type { Cores } from '../cores.ts';
import { Image } from '../disk.ts';
import { calm, playScene, type Scene } from '../scene.ts';
import type { ScribeSite } from '../scribe-host.ts';
import type { WorkerHost } from '../worker-host.ts';
import type { World } from '../world.ts';

const adapt = calm({ workers: 2, clients: 2 }, { electionTimeoutMaxMillis: 600 });

/** The outcome is whether the deposed leader still led when it met the blank disk. */
export const runForgottenNonVoter = (seed: number, cores: Cores): Scene<boolean> => playScene(seed, cores, adapt, play);

function play(world: World): boolean {
  world.startAll();
  const clients = new Clients(world);
  const pass = (millis: number, done = (): boolean => false): boolean => {
    for (const end = world.schedule.now + millis; world.schedule.now < end && !done(); ) {
      const until = world.schedule.now + 0.5;
      while (world.schedule.runNext(until));
    }
    return done();
  };
  const cut = (left: string, right: string): void => {
    world.network.cut(left, right);
    world.network.cut(right, left);
  };
  pass(1500);
  const old = world.leader;
  if (old === null) return false;
  const storageUuid = world.random.hex128();
  const member = { scribeId: 'n', storageUuid, address: 'n:1' };
  let place = start(world, storageUuid, false);
  cut(old.site, 'n'); // The old leader cannot bring the non-voter up to date, so the next leader finishes the change.
  old.changeMembers(1, { kind: 'add', member }, () => {});
  const waits = ({ core }: WorkerHost): boolean => {
    const { id, configuration } = core.configuration;
    return configuration.target !== undefined && core.commit >= id.index;
  };
  if (!pass(500, () => waits(old))) return false;
  for (const { site } of world.network.links.flatMap(({ ends }) => ends)) if (site !== old.site) cut(old.site, site);
  for (const link of world.network.links)
    if (link.ends.some(({ site }) => site === old.site)) world.network.break(link, false);
  const isVoter = (): boolean =>
    world.leader !== old && world.members.scribes.some((scribe) => scribe.storageUuid === storageUuid);
  if (!pass(400, isVoter)) return false;
  world.trace(() => 'n loses its disk, and a blank one takes its uuid');
  place.process?.crash(false);
  place.gone = true;
  place = start(world, storageUuid, true);
  world.network.heal(old.site, 'n');
  world.network.heal('n', old.site);
  const linked = (): boolean =>
    world.network.links.some(({ ends }) => ends.every(({ site }) => site === old.site || site === 'n'));
  const met = pass(300, linked) && old.core.role === 'leader';
  pass(300);
  world.network.healAll();
  clients.stop();
  pass(1500);
  world.operations.check(world.rules.ghost.nodes);
  return met;
}

function start(world: World, storageUuid: string, isAmnesiac: boolean): ScribeSite {
  const disk = world.newDisk(new Image({ term: 0, votedFor: null }, [], { index: 0, term: 0 }), 'n', storageUuid);
  const site = { scribeId: 'n', storageUuid, disk, process: null, isAmnesiac, gone: false };
  world.addScribe(site);
  world.startScribe(site);
  return site;
}
