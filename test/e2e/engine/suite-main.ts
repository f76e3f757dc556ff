/**
 * `npm run e2e -- redis-suite SOURCES [UNIT…] [--without PATTERN]`: runs Redis' own tests against a plain server, a worker that leads and one that does
 * not, and lists what passes only on the plain server. SOURCES is a checkout of Redis in the version of the installed server,
 * with `redis-cli` and `redis-benchmark` in its folder `src`. Needs `tclsh`. Exits with 1 if a worker passes less than 95 %.
 *
 * Tests with the tag `slow` are left out, as in Redis' own runs against an external server, and so are those whose name matches
 * PATTERN. They make up to a million writes, one after the other, and each write waits for the disks.
 */
import { parseArgs } from 'node:util';
import { freePorts } from '../../../src/net/free-ports.ts';
import { Cluster } from '../../../src/tools/cluster/cluster.ts';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { portOf, roles, startPlainServer, withEngine } from './servers.ts';

/** A test that prints nothing for so long counts as hanging. */
const HANG_SECONDS = 240;
const MIN_SHARE = 0.95;

type Target = 'plain' | 'leader' | 'follower';

interface Results {
  readonly passed: readonly string[];
  /** For each test that failed, the first line of the reason. */
  readonly failed: ReadonlyMap<string, string>;
}

const { values, positionals } = parseArgs({ allowPositionals: true, options: { without: { type: 'string' } } });
const [sources, ...named] = positionals;
/** The suite needs ports of its own, and several runs at a time must not take the same. */
const BASE_PORT = 2000 + 64 * (process.pid % 100);
const leftOut = ['--tags', '-slow', ...(values.without === undefined ? [] : ['--skiptest', `/${values.without}`])];
if (sources === undefined) throw new Error('name a checkout of Redis');
process.chdir(sources);

const suite = async (...flags: readonly string[]): Promise<string> =>
  (await runCommand('env', 'TERM=dumb', 'tclsh', 'tests/test_helper.tcl', ...flags)).stdout;

/** Every run gets new servers, because a test that fails may leave settings behind. */
async function against(target: Target, run: (port: string) => Promise<string>): Promise<string> {
  if (target === 'plain') {
    const port = `${(await freePorts(1))[0]}`;
    const server = await startPlainServer('--port', port);
    return await run(port).finally(() => server.stop());
  }
  // The suite makes one write after the other, which goes faster with few processes.
  const size = { scribes: 1, workers: target === 'leader' ? 1 : 2 };
  const cluster = await Cluster.start(withEngine({ ...size, workerFlags: ['--election-timeout-millis', '3000'] }));
  return await run(portOf((await roles(cluster))[target].redis)).finally(() => cluster.end());
}

/**
 * A test that hangs, loses its connection or is refused a command leaves things behind over which later ones fail. So the unit is
 * then run again without it. `spoilers`: such tests so far, with their reasons.
 */
async function runUnit(target: Target, unit: string, spoilers: Results['failed'] = new Map()): Promise<Results> {
  const skipped = [...spoilers.keys()].flatMap((name) => ['--skiptest', name]);
  const flags = [
    '--single',
    unit,
    '--durable',
    '--timeout',
    `${HANG_SECONDS}`,
    '--baseport',
    `${BASE_PORT}`,
    ...leftOut,
    ...skipped,
  ];
  const output = await against(target, (port) => suite('--host', '127.0.0.1', '--port', port, ...flags));
  const failures = [...output.matchAll(/^\[err\]: (.*) in tests\/\S+\n(.*)/gm)].map(
    ([, name = '', why = '']) => [name, why] as const,
  );
  const hangs = /=> \(IN PROGRESS\) (.*)$/m.exec(output)?.[1];
  if (hangs !== undefined) failures.push([hangs, 'hangs']);
  const spoiler = failures.find(
    ([name, why]) => !spoilers.has(name) && /no permissions|reading reply|^hangs$/.test(why),
  );
  if (spoiler !== undefined) return await runUnit(target, unit, new Map([...spoilers, spoiler]));
  return {
    passed: [...output.matchAll(/^\[ok\]: (.*) \(\d+ ms\)$/gm)].map(([, name = '']) => name),
    failed: new Map([...failures, ...spoilers]),
  };
}

/** The names in `all` that are not in `some`. A name may come more than once. */
function without(all: readonly string[], some: readonly string[]): string[] {
  const left = [...some];
  return all.filter((name) => !left.includes(name) || left.splice(left.indexOf(name), 1).length === 0);
}

const units = named.length > 0 ? named : (await suite('--list-tests')).trim().split('\n');
const counts: Record<Target, number> = { plain: 0, leader: 0, follower: 0 };
for (const unit of units) {
  const { passed: expected } = await runUnit('plain', unit);
  counts.plain += expected.length;
  for (const target of expected.length === 0 ? [] : (['leader', 'follower'] as const)) {
    const { passed, failed } = await runUnit(target, unit);
    const lost = without(expected, passed);
    counts[target] += expected.length - lost.length;
    console.log(`${unit}, ${target}: ${expected.length - lost.length} of ${expected.length}`);
    for (const name of lost) console.log(`    ${name}: ${failed.get(name)?.slice(0, 160) ?? 'not reached'}`);
  }
}
for (const target of ['leader', 'follower'] as const) {
  const share = counts[target] / counts.plain;
  console.log(
    `${target}: ${counts[target]} of the ${counts.plain} that pass on a plain server, ${(100 * share).toFixed(1)} %`,
  );
  if (!(share >= MIN_SHARE)) process.exitCode = 1;
}
