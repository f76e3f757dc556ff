/** Plants known bugs in a copy of the compiled program, for `stress` to find. The shipped code has no bug switches. */
import { cpSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { FaultName } from '../../../src/tools/stress/faults.ts';
import { addonWith, type RulePatch } from '../../native/mutate.ts';
import { EVERY_MUTANT } from '../../sim/mutants/every-mutant.ts';
import { applyPatches, type Patch, withoutAssertions } from '../../sim/mutants/patched-core.ts';

export interface ServerMutant {
  readonly name: string;
  readonly patches: readonly Patch[];
  readonly rule?: RulePatch;
  /** The faults under which the bug shows. */
  readonly faults: readonly FaultName[];
  /** If true, the load of records must find the bug alone. Otherwise the clients of the store must. */
  readonly hasRecords?: boolean;
}

/** A bug that the simulator must find too. */
const known = (name: string, ...faults: readonly FaultName[]): ServerMutant => ({
  name,
  patches: EVERY_MUTANT.find((mutant) => mutant.name === name)!.patches,
  faults,
});

/** Turns off the fast path, for a bug in how the core handles appends. Otherwise few appends reach the core. */
const withoutFastPath = (mutant: ServerMutant): ServerMutant => ({
  ...mutant,
  patches: [...mutant.patches, { file: 'node/scribe/driver.js', find: 'this.#grant();', replace: '' }],
});

/** A bug that is tried here only. */
const patched = (name: string, patch: Patch, ...faults: readonly FaultName[]): ServerMutant => ({
  name,
  patches: [patch],
  faults,
});

/** Without these patches, a wrong snapshot would be refused, and no client could notice it. */
const NO_VERIFICATION: readonly Patch[] = [
  {
    file: 'node/worker/snapshots/copies.js',
    find: 'if (difference !== null)\n            throw new CopyDiffers',
    replace: 'if (false)\n            throw new CopyDiffers',
  },
  { file: 'node/worker/snapshots/take-snapshot.js', find: 'if (expected !== null)', replace: 'if (false)' },
];

const unverified = (name: string, patch: Patch, ...faults: readonly FaultName[]): ServerMutant => ({
  name,
  patches: [patch, ...NO_VERIFICATION],
  faults,
});

/** A bug that shows only if a fault hits a moment of milliseconds belongs to the simulators, and not in this list. */
const BUGS: readonly ServerMutant[] = [
  known('the leader counts itself', 'partition'),
  withoutFastPath(known('acknowledge before fsync', 'power-loss')),
  {
    name: 'the fast path reports a write as durable when it has handed it to the journal',
    patches: [],
    rule: {
      find: 'appended_bytes_ += batches.size();',
      replace: 'appended_bytes_ += batches.size(), Durable(write_sequence, 0);',
    },
    faults: ['power-loss'],
  },
  {
    name: 'large records are acknowledged before their sync',
    patches: [],
    rule: {
      find: 'appended_bytes_ += batches.size();',
      replace: 'appended_bytes_ += batches.size(); if (batches.size() >= 65536) Durable(write_sequence, 0);',
    },
    faults: ['power-loss'],
    hasRecords: true,
  },
  {
    name: 'compaction loses the data blob to which it moves large records',
    patches: [
      {
        file: 'apps/logs/server/tiers/data-blob-builder.js',
        find: 'await this.#host.dataBlobs.write(',
        replace: 'if (!moves.some(({ bytes, count }) => bytes / count >= 65536)) await this.#host.dataBlobs.write(',
      },
    ],
    faults: ['pause'],
    hasRecords: true,
  },
  known('a proposal that may still be committed is called not executed', 'kill', 'partition'),
  known('a read is answered before the state machine has applied what the read must see', 'kill'),
  patched(
    'a learner serves reads without asking the leader',
    {
      file: 'core/worker/forwarded-reads.js',
      find: 'const { leader } = this.#state;',
      replace: 'return this.#state.readable(request, this.#state.commit);\nconst { leader } = this.#state;',
    },
    'partition',
  ),
  patched(
    'a learner that has lost the leader serves reads from what it has',
    {
      file: 'core/worker/forwarded-reads.js',
      find: 'this.#state.refuseRead(request);\n            return;',
      replace: 'this.#state.readable(request, this.#state.commit);\n            return;',
    },
    'partition',
    'kill',
  ),
  patched(
    'all proposals of a batch get the results of the first',
    { file: 'node/worker/proposals/proposals.js', find: 'results: parts[position]', replace: 'results: parts[0]' },
    'kill',
  ),
  patched(
    'reads that run together get the answers of each other',
    {
      file: 'node/worker/apply/applier.js',
      find: 'ready[position];',
      replace: 'ready[answers.length - 1 - position];',
    },
    'kill',
  ),
  patched(
    'a call that is sent again takes effect again',
    {
      file: 'node/machine/sessions.js',
      find: 'if (answer !== undefined)\n            return answer.count',
      replace: 'if (false)\n            return answer.count',
    },
    'kill',
    'partition',
  ),
  unverified(
    'a worker that starts from a snapshot forgets the sessions',
    {
      file: 'node/machine/runner.js',
      find: 'this.#sessions.restore(pieces);',
      replace: 'new Sessions().restore(pieces);',
    },
    'snapshot',
  ),
  patched(
    'new code starts without the state of the old',
    { file: 'node/machine/runner.js', find: 'if (!isFirst && this.#appliedIndex > 0) {', replace: 'if (false) {' },
    'upgrade-code',
  ),
];

/** Without this patch, a worker to which a bug has given another state would stop before clients notice it. */
const NO_STATE_HASHES: Patch = {
  file: 'node/worker/replay/replay-guard.js',
  find: 'difference === null',
  replace: 'true',
};

export const SERVER_MUTANTS: readonly ServerMutant[] = BUGS.map((bug) => ({
  ...bug,
  patches: withoutAssertions([...bug.patches, NO_STATE_HASHES]),
}));

/** The place at which a mutant of the C++ code puts the path of its own addon. */
export const ADDON_PATH = { file: 'base/addon/binary.js', find: "'./node-gyp-build.cjs'" };

/**
 * Makes the patched copy and returns its `scriptorium` script. The copy is a sibling of dist/src, so that its relative
 * imports of other folders still resolve.
 */
export async function buildMutant({
  patches,
  rule,
}: ServerMutant): Promise<{ readonly program: string; remove(): void }> {
  const built = join(import.meta.dirname, '..', '..', '..');
  const folder = join(built, `mutant-${process.pid}`);
  cpSync(join(built, 'src'), folder, { recursive: true });
  applyPatches(folder, patches);
  if (rule !== undefined) {
    const replace = JSON.stringify(await addonWith(rule, folder));
    applyPatches(folder, [{ ...ADDON_PATH, replace }]);
  }
  return { program: join(folder, 'cli', 'main.js'), remove: () => rmSync(folder, { recursive: true }) };
}
