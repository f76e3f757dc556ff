/**
 * Assigns each test file to a tier. A name is a file or a folder of test/, and the longest matching name decides.
 *
 * - `fast`: no server processes and no mounts. `npm run test:fast` runs them.
 * - `default`: files that match no name, and a few tests of real processes. `npm test` runs them and `fast`.
 * - `system`: slow, or needs root or tools beyond a compiler. `.ci/run` runs all three tiers.
 */
const FILES = {
  fast: [
    'base',
    'ops/bootstrap',
    'core',
    'apps/kv',
    'apps/logs',
    'net',
    'apps/redis',
    'apps/resp',
    'node/scribe',
    'net/status',
    'conventions',
    'tools/stress/linearizability',
    'transcripts',
    'wire',
    'node/worker',
  ],
  default: [
    'cli/commands',
    'cli/usage',
    'cli/output',
    'cli/demo',
    'e2e/write-gap',
    'base/addon',
    'manual/shell/coverage',
    'net/links',
    'net/rpc',
    'net/tls',
    'node/worker/deploys',
    'node/worker/node',
    'node/worker/upgrade',
  ],
  system: [
    'apps/streams/nginx',
    'apps/streams/packages',
    'apps/testing/check',
    'apps/testing/cluster',
    'apps/testing/faults',
    'apps/testing/ledger-example',
    'apps/testing/named-machines',
    'apps/testing/runners',
    'apps/testing/same-as-cluster',
    'apps/typed/client/cluster',
    'apps/typed/client/command-line',
    'apps/typed/deploys',
    'apps/typed/guards/libraries',
    'apps/typed/keys/cluster',
    'apps/typed/keys/sustained',
    'apps/typed/rollback/command-line',
    'apps/typed/settings/cluster',
    'apps/typed/values/large-model',
    'base/addon/memory-holder',
    'cli',
    'crash',
    'docstrings',
    'e2e',
    'embed/changing-secret',
    'embed/deliveries',
    'embed/forming',
    'embed/forming-options',
    'embed/handlers',
    'embed/moves',
    'embed/node/machines',
    'embed/node/planned-restart',
    'embed/node/rejoin',
    'embed/node/removal',
    'embed/node/rollout',
    'embed/node/settings',
    'embed/node/shard-faults',
    'embed/node/shard-rollback',
    'embed/node/telemetry',
    'embed/node/three',
    'embed/node/worker-rollout',
    'embed/peer-name',
    'embed/process-managers',
    'examples',
    'full-disk',
    'manual/deploy-guide',
    'manual/dev-clients',
    'manual/shell',
    'manual/snippets',
    'model',
    'native',
    'net/links/certificates',
    'net/links/conformance',
    'net/rpc/log-reader',
    'net/rpc/status-queries',
    'node/client/far-away',
    'node/client/leader-finder',
    'node/machine/heap-limit',
    'node/machine/host',
    'node/scribe/chunks',
    'node/scribe/objects',
    'node/scribe/data-blobs',
    'node/worker/divergence',
    'node/worker/frozen-snapshots',
    'node/worker/shard-members',
    'node/worker/small-state',
    'node/worker/snapshots',
    'node/worker/unusable-workers',
    'ops/archive/s3',
    'ops/operator/archive/readers',
    'ops/operator/archive/restore',
    'ops/operator/committed-commands',
    'ops/operator/alarms',
    'ops/operator/shards-rescue',
    'ops/operator/unsafe-recovery',
    'platforms/bundled',
    'platforms/embedded',
    'platforms/flags',
    'platforms/kernel',
    'platforms/one-directory',
    'platforms/runtimes',
    'platforms/traced',
    'scripts/package',
    'scripts/setup',
    'shortage',
    'sim/changes',
    'sim/election-times',
    'sim/engine',
    'sim/kept-seeds',
    'sim/mutants',
    'sim/run-kinds',
    'sim/scenarios/contests',
    'sim/scenarios/far-behind',
    'sim/scenarios/leaders',
    'sim/scenarios/link-states',
    'sim/scenarios/recoveries',
    'sim/scenarios/relayed',
    'sim/scenarios/restored',
    'sim/sim',
    'sim/system',
    'storage/durable-log',
    'storage/environment',
    'storage/flips',
    'storage/hostile',
    'storage/late-writes',
    'storage/mounted',
    'storage/order',
    'storage/write-ahead-log',
    'tools/bench/cost',
    'tools/bench/etcd',
    'tools/bench/run-report',
    'tools/bench/starved',
    'tools/drive/burn-in',
    'tools/drive/power-test',
    'tools/machine/machine',
    'tools/stress/mutants',
    'tools/stress/stress',
    'tools/tune/apply',
    'transcripts/mutants',
  ],
};

/** The tiers that each value of `--tier` runs. A soak has large budgets (test/harness/tier.ts). */
export const RUNS = {
  fast: ['fast'],
  default: ['fast', 'default'],
  all: Object.keys(FILES),
  soak: Object.keys(FILES),
};

/** The files that take longest start first, in this order, so that none of them runs alone in the end. */
const LONGEST = [
  'sim/sim',
  'sim/mutants',
  'sim/run-kinds',
  'sim/changes',
  'sim/system',
  'native',
  'model',
  'tools/stress/stress',
  'manual/shell',
  'e2e',
  'crash',
  'cli',
  'tools',
  'ops',
];

/** True if `name` is the test file `file`, with or without its ending, or a folder that contains it. */
export const isNamed = (name, file) =>
  [file, file.replace(/\.test\.ts$/, '')].some((path) => `${path}/`.startsWith(`${name}/`));

const isAmong = (names, file) => names.some((name) => isNamed(name, file));

export function tierOf(file) {
  const [name] = Object.values(FILES)
    .flat()
    .filter((one) => isNamed(one, file))
    .sort((left, right) => right.length - left.length);
  return Object.keys(FILES).find((tier) => FILES[tier].includes(name)) ?? 'default';
}

/** Tests in virtual time or on disks in memory only compute, so a busy machine cannot make them fail. */
export const onlyComputes = (file) =>
  isAmong(['model', 'native/mutants', 'native/native', 'native/sanitizers', 'sim', 'transcripts'], file);

/**
 * The simulators and the model checker run in virtual time, and Node.js 26 needs a tenth to a half less processor time for
 * them than Node.js 20. So they use the program `node26` if it is installed, as it is by .ci/tools.
 */
export const prefersFastNode = (file) => isAmong(['model', 'sim', 'transcripts'], file);

/** These files spend most of their time waiting for real timers, so they run in an extra slot. */
const WAITING = [
  'net/rpc/log-reader',
  'net/rpc/status-queries',
  'node/client/far-away',
  'node/client/leader-finder',
  'node/worker/unusable-workers',
];

export const mostlyWaits = (file) => isAmong(WAITING, file);

/** Only a file of the lowest priority runs beside these files. */
const QUIET = [
  // It asserts which resource limits a load.
  'tools/bench/starved',
  // It counts the system calls of a write. If writes are slow, timers add their own system calls to every write.
  'tools/bench/cost',
  // It runs the tutorial word for word, so its nodes have the default timeouts, and its calls are not retried.
  'e2e/install',
  // They run the programs of the manual as printed, and those do not retry their calls either.
  'manual/deploy-guide',
  'manual/dev-clients',
  'manual/snippets',
];

export const needsQuiet = (file) => isAmong(QUIET, file);

export const startOrderOf = (file) => [...LONGEST, file].findIndex((name) => isNamed(name, file));

export const usesRegistry = (file) => isAmong(['e2e/install', 'e2e/package-managers', 'platforms/traced'], file);

export const NAMES = [...Object.values(FILES).flat(), ...LONGEST, ...WAITING, ...QUIET];
