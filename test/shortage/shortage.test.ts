/**
 * Makes the calls fail that need a file descriptor, a thread or a memory mapping, while a real node, client or log does
 * its work (acts.ts). A shortage begins at the first call and at a few others, or in a soak at up to 200 calls.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { ROOT } from '../harness/root.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { budget } from '../harness/tier.ts';
import { outputOf } from '../platforms/programs.ts';
import type { ACTS } from './acts.ts';
import type { Shortage } from './injector.ts';

const CALLS_IN_SOAK = 200;
const shim = join(temporaryDirectory(), 'shim.so');

/**
 * For each act: who does what, and for each kind of shortage, at how many calls besides the first a shortage begins
 * outside a soak. A whole node makes its calls in another order in each run, so only a soak tries its later calls.
 */
const CASES: Record<keyof typeof ACTS, readonly [string, Partial<Record<Shortage['kind'], number>>]> = {
  durableLog: ['a DurableLog is created, fills segments and is reopened', { descriptors: 3, threads: 2, mappings: 2 }],
  bundle: ['a state machine is bundled', { descriptors: 10 }],
  firstStart: ['a node starts on an empty directory', { descriptors: 0, threads: 0 }],
  deploy: ['a node restarts and deploys new code', { descriptors: 0 }],
  writes: ['a node applies commands without losing its state', { descriptors: 0, mappings: 0 }],
  snapshot: ['a node takes a snapshot', { descriptors: 0, threads: 0 }],
  rebuild: ['a node rebuilds its state machine', { descriptors: 0, threads: 0 }],
  client: ['a client connects and writes', { descriptors: 2 }],
  probe: ['a node serves its probes and metrics', { descriptors: 0 }],
  reconnect: ['one of three nodes restarts and reconnects', { descriptors: 0 }],
};

before(() =>
  outputOf('c++', '-std=c++20', '-shared', '-fPIC', '-o', shim, join(ROOT, 'test/shortage/shim.cc'), '-ldl'),
);

for (const [act, [sentence, kinds]] of Object.entries(CASES))
  for (const [kind, places] of Object.entries(kinds))
    test(`S28: ${sentence} despite a passing shortage of ${kind}`, async () => {
      const plan = join(temporaryDirectory(), 'plan');
      writeFileSync(plan, Buffer.alloc(64));
      // Some versions of Node.js use io_uring themselves, and abort if it fails.
      const variables = [`LD_PRELOAD=${shim}`, `SHORTAGE_PLAN=${plan}`, 'UV_USE_IO_URING=0'];
      const program = [process.execPath, join(import.meta.dirname, 'sweep.js')];
      const args = [act, kind, String(budget(places, CALLS_IN_SOAK))];
      const { code, stdout, stderr } = await runCommand('env', ...variables, ...program, ...args);
      assert.equal(code, 0, `${stdout.trim().split('\n').at(-1)}\n${stderr}`);
    });

for (const act of ['writes', 'rebuild', 'firstStart'] as const)
  test(`S28: ${CASES[act][0]} while its application holds all descriptors for a time`, async () => {
    const program = [process.execPath, join(import.meta.dirname, 'burst.js'), act];
    await outputOf('sh', '-c', 'ulimit -n 512 && exec "$0" "$@"', ...program);
  });
