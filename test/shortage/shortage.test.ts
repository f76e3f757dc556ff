/**
 * Makes the calls fail that need a file descriptor, a thread or a memory mapping, while a real node, client or log does
 * its work (acts.ts). A shortage begins at each distinct call of an act (see shim.cc). For the costly acts, a shortage
 * begins only at the first call.
 */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { runCommand } from '../../src/tools/cluster/command.ts';
import { ROOT } from '../harness/root.ts';
import { rotation } from '../harness/rotation.ts';
import { temporaryDirectory } from '../harness/temporary.ts';
import { outputOf } from '../platforms/programs.ts';
import type { ACTS } from './acts.ts';
import { PLAN_BYTES, type Shortage } from './injector.ts';

/** At how many repetitions of each distinct call a shortage begins. See sweep.ts. */
const firstCall = 0;
const eachCall = 1;
const shim = join(temporaryDirectory(), 'shim.so');

/** For each act: who does what, and for each kind of shortage, where a shortage begins. */
const CASES: Record<keyof typeof ACTS, readonly [string, Partial<Record<Shortage['kind'], number>>]> = {
  durableLog: [
    'a DurableLog is created, fills segments and is reopened',
    { descriptors: eachCall, threads: eachCall, mappings: eachCall },
  ],
  bundle: ['a state machine is bundled', { descriptors: eachCall }],
  firstStart: ['a node starts on an empty directory', { descriptors: firstCall, threads: firstCall }],
  deploy: ['a node restarts and deploys new code', { descriptors: firstCall }],
  writes: ['a node applies commands without losing its state', { descriptors: firstCall, mappings: firstCall }],
  snapshot: ['a node takes a snapshot', { descriptors: firstCall, threads: eachCall }],
  rebuild: ['a node rebuilds its state machine', { descriptors: firstCall, threads: eachCall }],
  client: ['a client connects and writes', { descriptors: eachCall }],
  probe: ['a node serves its probes and metrics', { descriptors: eachCall }],
  reconnect: ['one of three nodes restarts and reconnects', { descriptors: firstCall }],
};

before(() =>
  outputOf('c++', '-std=c++20', '-shared', '-fPIC', '-o', shim, join(ROOT, 'test/shortage/shim.cc'), '-ldl'),
);

for (const [act, [sentence, kinds]] of Object.entries(CASES))
  for (const [kind, repetitions] of Object.entries(kinds))
    test(`S28: ${sentence} despite a passing shortage of ${kind}`, async () => {
      const plan = join(temporaryDirectory(), 'plan');
      writeFileSync(plan, Buffer.alloc(PLAN_BYTES));
      // Some versions of Node.js use io_uring themselves, and abort if it fails.
      const variables = [`LD_PRELOAD=${shim}`, `SHORTAGE_PLAN=${plan}`, 'UV_USE_IO_URING=0'];
      const program = [process.execPath, join(import.meta.dirname, 'sweep.js')];
      const args = [act, kind, String(repetitions)];
      const { code, stdout, stderr } = await runCommand('env', ...variables, ...program, ...args);
      assert.equal(code, 0, `${stdout.trim().split('\n').at(-1)}\n${stderr}`);
    });

// The tests above inject a shortage of descriptors into each act, so each run needs only one real shortage.
for (const act of rotation.shareOf(['writes', 'rebuild', 'firstStart'] as const))
  test(`S28: ${CASES[act][0]} while its application holds all descriptors for a time`, async () => {
    const program = [process.execPath, join(import.meta.dirname, 'burst.js'), act];
    await outputOf('sh', '-c', 'ulimit -n 512 && exec "$0" "$@"', ...program);
  });
