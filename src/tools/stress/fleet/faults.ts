/** The faults of a fleet. They have the names of those of an own cluster, and each needs something of every host. */
import { allEnded } from '../../../base/all-ended.ts';
import { type Contacts, findLeader } from '../../../ops/operator/control/members.ts';
import type { Fleet, Server } from '../../fleet/fleet.ts';
import type { Host } from '../../fleet/host.ts';
import { quote, sh } from '../../fleet/shell.ts';
import { type FaultName, hold } from '../faults.ts';
import type { Random } from '../random.ts';
import { type Harm, runOn, UNLESS_REMOVED, whileHarmed } from './arming.ts';
import { fill, freeze, stall } from './disks.ts';
import { cut, DELAYED, droppedPackets, type Flow, flowsOf, slowDown } from './network.ts';
import { bootOf, reboot } from './reboot.ts';
import { DEFAULT_QDISCS, type Need, OTHER_MACHINE, OWN_DISK, obstacleOf, ROOT, type Survey, tool } from './survey.ts';

interface Scene {
  readonly fleet: Fleet;
  readonly contacts: Contacts;
  readonly surveys: readonly Survey[];
  readonly random: Random;
  /** How often this fault has come before. */
  readonly round: number;
}

export interface FleetFault {
  readonly needs: readonly Need[];
  readonly minHosts: number;
  /** Resolves, when the fault is undone, to what it did. */
  strike(scene: Scene): Promise<string>;
}

/** Servers that start on a host that has just booted read their logs from a cold disk. */
export const RECOVERY_MILLIS = 90_000;
const REPLACE_ATTEMPTS = 20;
const FREEZING: readonly Need[] = [ROOT, tool('fsfreeze'), OWN_DISK];
const CUTTING: readonly Need[] = [ROOT, tool('nft')];

const scribesOf = ({ servers }: Fleet): Server[] => servers.filter(({ role }) => role === 'scribe');
const namesOf = (surveys: readonly Survey[]): string => surveys.map(({ host }) => host.name).join(', ');
const labelOf = ({ role, id, host }: Server): string => `${role} ${id} on ${host.name}`;
const surveyOf = ({ surveys }: Scene, host: Host): Survey => surveys.find((one) => one.host === host)!;

async function leaderOf({ fleet, contacts }: Scene): Promise<Server> {
  const { workerId } = (await findLeader(contacts, RECOVERY_MILLIS)).status;
  const leader = fleet.servers.find(({ role, id }) => role === 'worker' && id === workerId);
  if (leader === undefined) throw new Error(`worker ${workerId} leads, which is not of the fleet: stop it`);
  return leader;
}

/** Half of the time the leader, otherwise anybody. */
const someone = async (scene: Scene): Promise<Server> =>
  scene.random.chance(0.5) ? await leaderOf(scene) : scene.random.pick(scene.fleet.servers);

/** `count` neighbours in a ring, from a random one on. */
function someOf<T>(random: Random, items: readonly T[], count: number): T[] {
  const first = random.integer(0, items.length);
  return [...items, ...items].slice(first, first + count);
}

const someHosts = ({ random, surveys }: Scene): Survey[] =>
  someOf(random, surveys, random.integer(1, surveys.length + 1));

/** Sh text. It fails unless the server runs. */
const signal = ({ fleet }: Scene, server: Server, name: string): string =>
  `pid=$(${fleet.commands(server).pid}) || { echo ${quote(`${labelOf(server)} does not run`)} >&2; exit 1; }
kill -${name} $pid`;

/** A server that is started while the killed one still ends would be taken for running. */
const killing = (scene: Scene, servers: readonly Server[]): string => `killed=
${servers.map((server) => `${signal(scene, server, 'KILL')}\nkilled="$killed $pid"`).join('\n')}
for pid in $killed; do
  while grep -qs '^State:.[^Z]' /proc/$pid/task/*/status; do sleep 0.02; done
done`;

const starting = ({ fleet }: Scene, servers: readonly Server[]): string =>
  [UNLESS_REMOVED, ...servers.map((server) => fleet.commands(server).start)].join('\n');

function killed(scene: Scene, servers: readonly Server[]): Harm[] {
  return [...new Set(servers.map(({ host }) => host))].map((host) => {
    const there = servers.filter((server) => server.host === host);
    return { host, apply: killing(scene, there), undo: starting(scene, there) };
  });
}

/** Both directions of all connections between the surveyed host and `others`. */
function flowsBetween({ fleet: { servers } }: Scene, surveyed: Survey, others: readonly Survey[]) {
  const calls = (caller: Host, callee: Host) =>
    servers.filter(({ host }) => host === callee).map((server) => flowsOf(surveyed, caller, server, servers));
  const made = others.flatMap(({ host }) => calls(surveyed.host, host));
  const taken = others.flatMap(({ host }) => calls(host, surveyed.host));
  return {
    sent: [...made.flatMap(({ requests }) => requests), ...taken.flatMap(({ replies }) => replies)],
    received: [...made.flatMap(({ replies }) => replies), ...taken.flatMap(({ requests }) => requests)],
  };
}

/** Cuts for a while, and says for how long, and with what effect. */
function cutFor(name: FaultName, { random }: Scene, side: readonly Survey[], flows: (one: Survey) => Flow[]) {
  const harms = side.map((one) => cut(one, flows(one)));
  return whileHarmed(name, harms, async () => {
    const time = await hold(random, 500, 4_000);
    const counts = await allEnded(side.map((one) => runOn(one.host, 'count packets', droppedPackets(one))));
    return `for ${time}, in which ${counts.reduce((sum, count) => sum + Number(count), 0)} packets were dropped`;
  });
}

/** A wipe cannot be taken back, so its undo completes the replacement. It may find that done already. */
function wiped(scene: Scene, scribe: Server): Harm {
  const { host, id, directory } = scribe;
  const replace = sh`${host.path('scriptorium')} members replace --id ${id} --cluster ${host.path('cluster.json')}`;
  return {
    host,
    apply: `${killing(scene, [scribe])}
${scene.fleet.commands(scribe).stop}
find ${quote(directory)} -mindepth 1 -maxdepth 1 ! -name tls -exec rm -rf {} +`,
    undo: `${starting(scene, [scribe])}
left=${REPLACE_ATTEMPTS}
until said=$(${replace} 2>&1); do
  case $said in *'runs on the disk that the configuration names'*) break;; esac
  [ $((left -= 1)) -gt 0 ] || { echo "$said" >&2; exit 1; }
  sleep 1
done`,
  };
}

/**
 * Every other time, the disks hang for a moment first, which finds out who acknowledges before its write has ended. But
 * freezing a file system syncs it, so only the other times find out who writes and never syncs.
 */
async function losePower(scene: Scene): Promise<string> {
  const { fleet, surveys, round, random } = scene;
  const hangs = round % 2 === 0 && surveys.every((one) => obstacleOf(one, FREEZING) === null);
  const boots = await allEnded(surveys.map(({ host }) => bootOf(host)));
  const harms = surveys.map((one): Harm => {
    const { host, apply, undo } = hangs ? freeze(one) : { host: one.host, apply: ':', undo: ':' };
    const there = fleet.servers.filter((server) => server.host === host);
    return { host, apply, undo: `${undo}\n${starting(scene, there)}` };
  });
  return await whileHarmed('power-loss', harms, async () => {
    const time = await hold(random, 500, 1_000);
    await reboot(surveys, boots);
    return `all hosts were forced to reboot${hangs ? `, after their disks had hung for ${time}` : ''}`;
  });
}

export const FLEET_FAULTS: { readonly [name in FaultName]?: FleetFault } = {
  kill: {
    needs: [],
    minHosts: 1,
    async strike(scene) {
      const server = await someone(scene);
      const time = await whileHarmed('kill', killed(scene, [server]), () => hold(scene.random, 0, 1_500));
      return `${labelOf(server)}, started again after ${time}`;
    },
  },
  'kill-all': {
    needs: [],
    minHosts: 1,
    async strike(scene) {
      const what = scene.random.pick(['scribe', 'worker', 'server']);
      const servers = scene.fleet.servers.filter(({ role }) => what === 'server' || role === what);
      return await whileHarmed('kill-all', killed(scene, servers), async () => `all ${what}s, started again at once`);
    },
  },
  pause: {
    needs: [],
    minHosts: 1,
    async strike(scene) {
      const server = await someone(scene);
      const undo = `(${signal(scene, server, 'CONT')}) || true`;
      const harm = { host: server.host, apply: signal(scene, server, 'STOP'), undo };
      return `${labelOf(server)}, for ${await whileHarmed('pause', [harm], () => hold(scene.random, 200, 3_000))}`;
    },
  },
  partition: {
    needs: CUTTING,
    minHosts: 2,
    async strike(scene) {
      const { random, surveys } = scene;
      const leader = await leaderOf(scene);
      const rest = surveys.filter(({ host }) => host !== leader.host);
      const company = someOf(random, rest, random.integer(0, Math.floor(rest.length / 2)));
      const side = [surveyOf(scene, leader.host), ...company];
      const others = rest.filter((one) => !company.includes(one));
      const how = await cutFor('partition', scene, side, (one) => {
        const { sent, received } = flowsBetween(scene, one, others);
        return [...sent, ...received];
      });
      return `${namesOf(side)} cut off from the rest ${how}; ${leader.id} led there`;
    },
  },
  'one-way': {
    needs: CUTTING,
    minHosts: 2,
    async strike(scene) {
      const { id, host } = await leaderOf(scene);
      const direction = scene.random.pick(['sent', 'received'] as const);
      const others = scene.surveys.filter((one) => one.host !== host);
      const flows = (one: Survey): Flow[] => flowsBetween(scene, one, others)[direction];
      const how = await cutFor('one-way', scene, [surveyOf(scene, host)], flows);
      const what = direction === 'sent' ? `what ${host.name} says does not reach` : `${host.name} does not hear`;
      return `${what} the other hosts ${how}; ${id} led there`;
    },
  },
  'slow-link': {
    needs: [ROOT, tool('tc'), tool('ip'), DEFAULT_QDISCS],
    minHosts: 2,
    async strike(scene) {
      const { random, surveys } = scene;
      const speed = { delayMillis: random.integer(5, 60), kibibytes: random.integer(20, 200) };
      const harms = surveys.map((one) => {
        const others = surveys.filter((other) => other !== one);
        return slowDown(one, flowsBetween(scene, one, others).sent, speed);
      });
      return await whileHarmed('slow-link', harms, async (printed) => {
        const delayed = surveys.filter((_, position) => printed[position]!.includes(DELAYED));
        const delay =
          delayed.length === 0 ? 'no kernel has netem for a delay' : `${speed.delayMillis} ms from ${namesOf(delayed)}`;
        return `${speed.kibibytes} KiB/s from each host to the others (${delay}), for ${await hold(random, 1_000, 4_000)}`;
      });
    },
  },
  'slow-disk': {
    needs: FREEZING,
    minHosts: 1,
    async strike({ random, surveys }) {
      const millis = random.integer(10, 100);
      const harms = surveys.map((one) => stall(one, millis));
      const time = await whileHarmed('slow-disk', harms, () => hold(random, 1_000, 4_000));
      return `all disks stall for ${millis} ms again and again, for ${time}`;
    },
  },
  'full-disk': {
    needs: [tool('fallocate'), OWN_DISK],
    minHosts: 1,
    async strike(scene) {
      const some = someHosts(scene);
      const time = await whileHarmed('full-disk', some.map(fill), () => hold(scene.random, 500, 3_000));
      return `no space is left on ${namesOf(some)}, for ${time}`;
    },
  },
  wipe: {
    needs: [],
    minHosts: 3,
    async strike(scene) {
      const scribe = scene.random.pick(scribesOf(scene.fleet));
      const said = `the log of ${labelOf(scribe)} removed, a blank one in its place`;
      return await whileHarmed('wipe', [wiped(scene, scribe)], async () => said);
    },
  },
  'power-loss': { needs: [ROOT, tool('reboot'), OTHER_MACHINE], minHosts: 1, strike: losePower },
};
