/**
 * Says which test files a run has. A name in this file is a test file or a folder of test/, or one of the
 * Redis engine with its whole path. Each file is in one tier:
 *
 * - `quick` files run in `npm test`. They need neither root nor tools, and no real timer decides their result.
 *   The exception is e2e/lost-leader, which has a real cluster.
 * - `regular` files, which match no name below, run in every `.ci/run`.
 * - `slow` and `long` files take turns. Each `.ci/run` has the share of each tier that its commit's hash chooses. A slow
 *   file runs for one commit of 4, and a long file for one of 16.
 *
 * In any tier, the long parts of one file can take turns too (see `shareOf` in harness/rotation.ts).
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../harness/root.ts';
import { type Rotation, SHARES, SLOW_SHARES } from '../harness/rotation.ts';

type Tier = 'quick' | 'regular' | 'slow' | 'long';

const WORKSPACE_TESTS = 'packages/redis/test';
const filesIn = (folder: string): string[] => readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' });

/** The sources are listed, so that the compiled leftover of a deleted test never runs. */
export const ALL_FILES: readonly string[] = [
  ...filesIn('test'),
  ...filesIn(WORKSPACE_TESTS).map((name) => join(WORKSPACE_TESTS, name)),
]
  .filter((name) => name.endsWith('.test.ts'))
  .sort();

/** Returns the path of a test file from the root of the checkout. */
export const pathOf = (file: string): string => (file.startsWith(WORKSPACE_TESTS) ? file : join('test', file));

const QUICK = [
  'apps/kv/freeze',
  'apps/kv/machine',
  'apps/logs',
  'apps/resp',
  'apps/testing/from-schema',
  'apps/typed/client',
  'apps/typed/dashboard',
  'apps/typed/deliveries',
  'apps/typed/guards/console',
  'apps/typed/guards/time-zone',
  'apps/typed/keys/hashes',
  'apps/typed/keys/keys',
  'apps/typed/rollback/rollback',
  'apps/typed/runtime',
  'apps/typed/settings/runtime',
  'apps/typed/telemetry',
  'apps/typed/timers',
  'apps/typed/values',
  'base',
  'cli/commands',
  'cli/output',
  'contract',
  'conventions',
  'core',
  'e2e/lost-leader',
  'manual/node-options',
  'manual/shell/coverage',
  'net/connection-limiter',
  'net/first-bytes',
  'net/links/client-limits',
  'net/links/dialer',
  'net/links/rate-limited-log',
  'net/links/tcp-statistics',
  'net/links/write-gatherer',
  'net/name-lookup',
  'net/rpc/probes',
  'net/status',
  'net/tls/issue',
  'node/client/proposer',
  'node/machine/block-feed',
  'node/machine/crash-history',
  'node/machine/entry',
  'node/machine/partitions',
  'node/machine/process-memory',
  'node/machine/sessions',
  'node/machine/stored-settings',
  'node/machine/thread-pool',
  'node/machine/thrown-errors',
  'node/machine/watchdog',
  'node/scribe/blob-scrubbing',
  'node/scribe/client-connection',
  'node/scribe/data-blob-retention',
  'node/scribe/disk-budget',
  'node/scribe/disk-timer',
  'node/scribe/driver',
  'node/scribe/fast-path',
  'node/scribe/known-workers',
  'node/scribe/quota',
  'node/scribe/readiness',
  'node/scribe/retention',
  'node/worker/catch-up-throttle',
  'node/worker/client-connection',
  'node/worker/commit-tally',
  'node/worker/duty-cycle',
  'node/worker/follower-driver',
  'node/worker/out-of-line-receiver',
  'node/worker/planned-stops',
  'node/worker/proposals',
  'node/worker/restart-policy',
  'node/worker/scribe-addresses',
  'node/worker/scribe-delays',
  'node/worker/supervised-service',
  'ops/archive/archive-workers',
  'ops/archive/format',
  'ops/archive/plan',
  'ops/archive/repair',
  'ops/archive/service',
  'ops/bootstrap',
  'ops/operator/directories',
  'ops/operator/each-shard',
  'ops/operator/health-checker',
  'ops/operator/index-jump',
  'ops/operator/overview',
  'ops/operator/report',
  'packages/redis/test/unit',
  'runner',
  'sim/checks',
  'sim/kept-seeds',
  'sim/system/sample',
  'storage/blob-files',
  'storage/damage',
  'storage/durable-log',
  'storage/flips',
  'storage/journal',
  'storage/object-store',
  'storage/order',
  'storage/pending-appends',
  'storage/shard-blobs',
  'storage/tick-commit',
  'tools/bench',
  'tools/drive/reports',
  'tools/load/recorder',
  'tools/load/values',
  'tools/load/workload',
  'tools/stress/answers',
  'tools/stress/check-bank',
  'tools/stress/linearizability',
  'tools/stress/logs/checkers',
  'tools/stress/report',
  'tools/stress/report-saver',
  'tools/stress/timeline',
  'tools/stress/typed/checker',
  'transcripts/old-leader',
  'transcripts/transcripts',
  'wire',
];

/** The files in quick folders that start servers, wait for real timers, or are slow. */
const NOT_QUICK = [
  'apps/logs/tiers',
  'apps/logs/upgrade',
  'apps/typed/client/cluster',
  'apps/typed/client/command-line',
  'apps/typed/values/large-model',
  'base/addon/memory-holder',
  'core/hostile',
  'tools/bench/etcd',
  'tools/bench/redis-load',
  'tools/bench/run-report',
];

/** Files (not folders), and about how many seconds of processor time each takes. The times serve only to balance the shares. */
type TimedFiles = Readonly<Record<string, number>>;

/**
 * The files that take about 20 s or more. The simulators, the plain C++ tests, the power cuts and the failover take that
 * long too, but stay regular, because they check that nothing acknowledged is lost.
 */
const SLOW: TimedFiles = {
  // The tools, and the commands that they run.
  'tools/stress/every-fault': 200,
  'tools/stress/stress': 105,
  'tools/stress/mutants': 20,
  'tools/bench/cost': 40,
  'tools/machine/machine': 25,
  'cli/bench': 65,
  'cli/by-peers': 55,
  'cli/dev': 45,
  'cli/interrupted': 20,
  'cli/log': 25,
  'cli/shards': 20,
  'cli/tune': 35,
  // The code of the manual and of the docstrings, and the installed packages.
  'manual/shell/scripts': 150,
  'e2e/fleet/fleet': 200,
  'e2e/hosts/snippets': 20,
  'e2e/replicated-log': 150,
  'docstrings/cluster': 60,
  'e2e/install': 75,
  'packages/redis/test/e2e/install': 35,
  // Clusters of processes.
  'e2e/archive/chunks': 20,
  'e2e/archive/failing-store': 20,
  'e2e/archiving': 35,
  'e2e/big-logs': 20,
  'e2e/certificates': 35,
  'e2e/check': 40,
  'e2e/cold-logs': 80,
  'e2e/damaged-directories': 30,
  'e2e/disks': 20,
  'e2e/named-logs': 25,
  'e2e/out-of-line-values': 35,
  'e2e/services': 25,
  'e2e/unruly-machine': 20,
  'e2e/upgrade-code': 30,
  'full-disk/named-logs': 40,
  'packages/redis/test/e2e/access': 20,
  'packages/redis/test/e2e/divergence': 20,
  'packages/redis/test/e2e/kills': 40,
  'packages/redis/test/e2e/stops': 25,
  'platforms/flags': 20,
  'shortage/shortage': 50,
  // Clusters of embedded nodes.
  'apps/testing/faults': 25,
  'apps/typed/settings/cluster': 25,
  'embed/changing-secret': 30,
  'embed/deliveries': 20,
  'embed/machine-source': 20,
  'embed/moves': 30,
  'embed/node/machines': 60,
  'embed/node/planned-restart': 30,
  'embed/node/rejoin': 20,
  'embed/node/removal': 20,
  'embed/node/rollout': 35,
  'embed/node/settings': 20,
  'embed/node/shard-faults': 30,
  'embed/node/shard-rollback': 20,
  'embed/peer-name': 20,
  'platforms/embedded': 20,
  // Further builds of the addon.
  'native/fuzz': 55,
  'native/sanitizers': 60,
};

const LONG: TimedFiles = {
  // Other versions of this package, of Node.js and of its tools.
  'e2e/upgrade/upgrade': 400,
  'e2e/node-upgrade': 60,
  'e2e/package-managers': 45,
  'platforms/runtimes': 12,
  'platforms/traced': 8,
  // Other people's programs and test suites.
  'apps/testing/runners': 35,
  'packages/redis/test/e2e/applications': 15,
  'packages/redis/test/e2e/differential': 35,
  'packages/redis/test/e2e/sentinel-clients/clients': 20,
  'e2e/streams/conformance': 35,
  'embed/process-managers': 45,
  // Guides, examples and manifests that are followed from beginning to end.
  'e2e/hosts/hosts': 45,
  'e2e/hosts/rollout': 50,
  'e2e/pods/pods': 200,
  'embed/node/blue-green': 25,
  'examples/shop': 80,
  'manual/deploy-guide': 65,
  'tools/machine/commands': 100,
  // Large sizes.
  'tools/stress/experiments': 60,
  'apps/typed/keys/sustained': 35,
  'e2e/big-logs-full-size': 600,
  'native/exhaustive': 300,
  // Fixed searches of the core, which find the same as long as the core does not change.
  'model/model': 150,
  'model/reductions': 10,
  'model/two-workers': 400,
  'sim/election-times': 50,
  'sim/engine': 45,
  'sim/reach': 130,
};

/** The other files that take longest start first, after the long files, so that none of them runs alone in the end. */
const START_ORDER = [
  'sim/system/search',
  'sim/search',
  'e2e/fleet',
  'manual/shell/scripts',
  'tools/stress/every-fault',
  'tools/stress/mutants',
  'native',
  'sim',
  'e2e',
  'packages',
  'shortage',
  'cli',
  'embed',
  'docstrings',
  'platforms',
];

/** True if `name` is the test file `file`, with or without its ending, or a folder that contains it. */
export const isNamed = (name: string, file: string): boolean =>
  [file, file.replace(/\.test\.ts$/, '')].some((path) => `${path}/`.startsWith(`${name}/`));

const isAmong = (names: readonly string[], file: string): boolean => names.some((name) => isNamed(name, file));

const filesOf = (timed: TimedFiles): string[] => Object.keys(timed).map((name) => `${name}.test.ts`);
const SLOW_FILES = filesOf(SLOW);
const LONG_FILES = filesOf(LONG);

export function tierOf(file: string): Tier {
  if (LONG_FILES.includes(file)) return 'long';
  if (SLOW_FILES.includes(file)) return 'slow';
  return isAmong(QUICK, file) && !isAmong(NOT_QUICK, file) ? 'quick' : 'regular';
}

/** Deals files into `count` shares of about equal time: the longest first, each to the share that has the least. */
function deal(timed: TimedFiles, count: number): string[][] {
  const shares = Array.from({ length: count }, () => ({ files: [] as string[], seconds: 0 }));
  for (const [name, seconds] of Object.entries(timed).sort(([, left], [, right]) => right - left)) {
    const least = shares.reduce((found, share) => (share.seconds < found.seconds ? share : found));
    least.files.push(`${name}.test.ts`);
    least.seconds += seconds;
  }
  return shares.map(({ files }) => files);
}

/** Returns the files that `.ci/run` runs for a commit. */
export function filesFor({ shareOfSlowFiles, shareOfLongFiles }: Rotation): string[] {
  const inTurn = [...deal(SLOW, SLOW_SHARES)[shareOfSlowFiles]!, ...deal(LONG, SHARES)[shareOfLongFiles]!];
  return ALL_FILES.filter((file) => ['quick', 'regular'].includes(tierOf(file)) || inTurn.includes(file));
}

/** Files with lower numbers start first. A file that START_ORDER does not name gets the highest number. */
export const startOrderOf = (file: string): number =>
  tierOf(file) === 'long' ? -1 : [...START_ORDER, file].findIndex((name) => isNamed(name, file));

const IN_VIRTUAL_TIME = ['model', 'sim', 'transcripts'];
const ON_DISKS_IN_MEMORY = ['native/exhaustive', 'native/mutants', 'native/native', 'native/sanitizers'];
const USING_THE_REGISTRY = [
  'e2e/install',
  'e2e/install-journal',
  'e2e/package-managers',
  'e2e/upgrade',
  'packages/redis/test/e2e/install',
  'platforms/traced',
];

export const runsInVirtualTime = (file: string): boolean => isAmong(IN_VIRTUAL_TIME, file);

/** These files never wait, so they may run at the lowest priority. */
export const onlyComputes = (file: string): boolean => isAmong([...IN_VIRTUAL_TIME, ...ON_DISKS_IN_MEMORY], file);

export const usesRegistry = (file: string): boolean => isAmong(USING_THE_REGISTRY, file);

/** Every name in this file, for the test that none is outdated. */
export const NAMES = [
  QUICK,
  NOT_QUICK,
  SLOW_FILES,
  LONG_FILES,
  START_ORDER,
  IN_VIRTUAL_TIME,
  ON_DISKS_IN_MEMORY,
  USING_THE_REGISTRY,
].flat();
