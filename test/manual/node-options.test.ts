/**
 * Checks that the reference describes exactly the options of `startNode`. The compiler keeps the lists in this file
 * complete: a new option does not compile until it is listed here, and then fails the test until the page has it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Receive } from '../../src/apps/typed/deliveries/options.ts';
import type { NamedMachineOptions } from '../../src/embed/machines/types.ts';
import type { NodeOptions } from '../../src/embed/start-node.ts';
import type { MachineOptions } from '../../src/node/machine/host.ts';
import type { ArchiveOptions } from '../../src/ops/archive/service/open.ts';
import { MANUAL } from './pages.ts';

/** Returns the names of the public options, each with `prefix` before it. */
const namesOf = <Options>(prefix: string, options: Record<keyof Options, 'public' | 'internal'>): string[] =>
  Object.entries(options).flatMap(([name, access]) => (access === 'public' ? [prefix + name] : []));

const OPTIONS = [
  ...namesOf<NodeOptions>('', {
    machine: 'public',
    settings: 'public',
    logger: 'public',
    peers: 'public',
    address: 'public',
    listen: 'public',
    peerCount: 'public',
    neverForm: 'public',
    roles: 'public',
    zone: 'public',
    leaderZone: 'public',
    secret: 'public',
    previousSecret: 'public',
    tls: 'public',
    insecure: 'public',
    directory: 'public',
    allowBuffered: 'public',
    segmentBytes: 'public',
    snapshotLogBytes: 'public',
    retainLogBytes: 'public',
    electionTimeoutMillis: 'public',
    leaseMillis: 'public',
    predecessorWaitMillis: 'public',
    maxBatchBytes: 'public',
    maxBatchesInFlight: 'public',
    writeMode: 'public',
    maxBlockBytes: 'public',
    blocksInFlight: 'public',
    lingerMicros: 'public',
    archive: 'public',
    startEmptyBeside: 'public',
    machines: 'public',
    heartbeatMillis: 'public',
    retainLogMillis: 'public',
    maxUnarchivedBytes: 'public',
    maxLocalBytes: 'public',
    spares: 'public',
    replaceAfterMillis: 'public',
    transport: 'public',
    flushing: 'internal',
  }),
  ...namesOf<Omit<MachineOptions, 'settings'>>('machine.', {
    module: 'public',
    runDeadlineMillis: 'public',
    resourceLimits: 'public',
    name: 'internal',
    memoryBytes: 'internal',
    version: 'internal',
    oldestVersion: 'internal',
    isInline: 'internal',
  }),
  ...namesOf<ArchiveOptions>('archive.', {
    url: 'public',
    keyFile: 'public',
    retentionDays: 'public',
    tiering: 'public',
    readOnly: 'public',
  }),
  ...namesOf<NamedMachineOptions>('machines.NAME.', {
    machine: 'public',
    shards: 'public',
    settings: 'public',
    quotaBytes: 'public',
    memoryBytes: 'public',
    receives: 'public',
  }),
  ...namesOf<Receive>('machines.NAME.receives.', {
    from: 'public',
    event: 'public',
    command: 'public',
    key: 'public',
  }),
];

test('the reference gives the type and the default of each option of startNode, and of no other option', () => {
  const entries = MANUAL.get('reference/node-options.md')!.matchAll(
    /^#+ `(.+)`\n\n- \*\*Type:\*\* .+\n- \*\*Default:\*\* .+/gm,
  );
  assert.deepEqual([...entries].map(([, name]) => name).sort(), OPTIONS.toSorted());
});
