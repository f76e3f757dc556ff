/**
 * Says when a test file runs. A name is a file or a folder of test/; the longest name that fits decides.
 *
 * - `fast`: no server processes and no mounts. `npm run test:fast`, under a minute.
 * - `default`: every kind of test in small. `npm test` runs it and `fast`, in at most 6 minutes on two cores.
 * - `system`: needs root, or tools beyond a compiler. `.ci/run` runs it after `npm test`, 15 minutes in all.
 * - `soak`: too slow for every change. `npm run soak` runs all tiers with large budgets (test/harness/tier.ts).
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
    'tidy',
    'tools/stress/linearizability',
    'transcripts',
    'wire',
    'node/worker',
  ],
  default: [
    'base/addon',
    'net/links',
    'net/rpc',
    'net/tls',
    'node/scribe/objects',
    'node/scribe/packs',
    'node/worker/deploys',
    'node/worker/filler',
    'node/worker/node',
    'node/worker/snapshots',
    'node/worker/state-comparison',
    'node/worker/upgrade',
  ],
  system: [
    'base/addon/memory-holder',
    'cli/tune',
    'cli/walkthroughs',
    'crash',
    'e2e/disks',
    'e2e/engine',
    'e2e/group-commit',
    'e2e/redis',
    'e2e/streams',
    'native/sanitizers',
    'storage/environment',
    'storage/late-writes',
    'storage/mounted',
    'storage/volumes',
    'platforms/kernel',
    'tools/bench/cost',
    'tools/bench/run-report',
    'tools/stress/stress',
    'node/worker/small-state',
  ],
  soak: [
    'ops/archive/s3',
    'cli/interrupted',
    'cli/readback',
    'node/client/far-away',
    'node/client/first-to-answer',
    'e2e/archiving',
    'e2e/archive-restore',
    'e2e/certificates',
    'e2e/costly-commands',
    'e2e/crowds',
    'e2e/cut-off',
    'e2e/damaged-directories',
    'e2e/departed',
    'e2e/deploys',
    'e2e/engine/admission',
    'e2e/engine/checks',
    'e2e/engine/comparison-load',
    'e2e/engine/migration',
    'e2e/follow',
    'e2e/full-memory',
    'e2e/idle-sockets',
    'e2e/leases',
    'e2e/members',
    'e2e/mixed-faults',
    'e2e/moved',
    'e2e/old-copy',
    'e2e/once',
    'e2e/outage',
    'e2e/quorums',
    'e2e/relayed',
    'e2e/repair',
    'e2e/restored',
    'e2e/slow-links',
    'e2e/stopped',
    'e2e/swap',
    'e2e/typed-machine',
    'e2e/unruly-machine',
    'e2e/unsafe-recovery',
    'e2e/unsteady',
    'e2e/write-gap',
    'e2e/zones',
    'model',
    'native/fuzz',
    'ops/operator/archive/readers',
    'ops/operator/unsafe-recovery',
    'net/rpc/status-queries',
    'sim/election-times',
    'sim/kept-seeds',
    'sim/members',
    'sim/scenarios/contests',
    'sim/scenarios/far-behind',
    'sim/scenarios/link-states',
    'sim/scenarios/relayed',
    'sim/scenarios/restored',
    'sim/scenarios/rolled-back',
    'sim/transfers',
    'storage/flips',
    'platforms/runtimes',
    'platforms/traced',
    'apps/testing/faults',
    'apps/testing/runners',
    'tools/bench/etcd',
    'tools/stress/running-cluster',
    'transcripts/mutants',
    'apps/typed/client/cluster',
    'node/worker/unfit-workers',
  ],
};

/** The tiers that each value of `--tier` runs. */
export const RUNS = {
  fast: ['fast'],
  default: ['fast', 'default'],
  system: ['system'],
  soak: ['fast', 'default', 'system', 'soak'],
};

export const NAMES = Object.values(FILES).flat();

/** True if `name` is the test file `file`, with or without its ending, or a folder that contains it. */
export const isNamed = (name, file) =>
  [file, file.replace(/\.test\.ts$/, '')].some((path) => `${path}/`.startsWith(`${name}/`));

export function tierOf(file) {
  const [name] = NAMES.filter((one) => isNamed(one, file)).sort((left, right) => right.length - left.length);
  return Object.keys(FILES).find((tier) => FILES[tier].includes(name)) ?? 'default';
}

/** Tests in virtual time only compute, so no delay can fail them. */
export const onlyComputes = (file) => ['model', 'sim', 'transcripts'].some((name) => isNamed(name, file));

/** These take longest, so they start first. */
export const startsProcesses = (file) => ['native', 'e2e', 'crash', 'cli'].some((name) => isNamed(name, file));
