/** Tests that `stress` finds bugs that are planted in real servers. Otherwise its verdict "valid" would mean little. */

import assert from 'node:assert/strict';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { noLazyDisk } from '../../../src/tools/cluster/lazy-disk.ts';
import { scratchDirectory } from '../../../src/tools/cluster/scratch.ts';
import { MOUNTING_FAULTS } from '../../../src/tools/stress/faults.ts';
import { startOwnCluster } from '../../../src/tools/stress/own-cluster.ts';
import { openRecords } from '../../../src/tools/stress/records/workload.ts';
import { runStress, type StressOptions } from '../../../src/tools/stress/run.ts';
import { rotation } from '../../harness/rotation.ts';
import { ruleWith } from '../../native/mutate.ts';
import { ADDON_PATH, buildMutant, SERVER_MUTANTS, type ServerMutant } from './mutants.ts';

/** The upper limit of a run. It is long because a bug shows at a random time. */
const SECONDS = 600;

const RECORDS = { seed: 1, rate: null, blockSizes: [256, 65_536], queueDepth: 256, compressibility: 0 };
const ONLY_RECORDS: Partial<StressOptions> = {
  workloads: [],
  load: (context) => openRecords({ ...RECORDS, bytesPerScribe: 2 ** 31 }, context),
};

const whyNot = ({ faults }: ServerMutant): string | false =>
  faults.some((name) => MOUNTING_FAULTS.includes(name)) && (noLazyDisk() ?? false);

test('every patch of a mutant matches the compiled code exactly once', () => {
  for (const { file, find } of [ADDON_PATH, ...SERVER_MUTANTS.flatMap(({ patches }) => patches)])
    assert.equal(readFileSync(new URL(`../../../src/${file}`, import.meta.url), 'utf8').split(find).length, 2, find);
  for (const { rule } of SERVER_MUTANTS) if (rule !== undefined) ruleWith(rule);
});

for (const mutant of rotation.shareOf(SERVER_MUTANTS, ({ name }) => name))
  test(`found: ${mutant.name}`, { skip: whyNot(mutant) }, async (context) => {
    const scratch = scratchDirectory();
    const built = await buildMutant(mutant);
    try {
      const directory = join(scratch.path, 'results');
      mkdirSync(directory);
      const { program } = built;
      const { faults, hasRecords = false } = mutant;
      const target = await startOwnCluster({ seed: 1, faults, hasRecords, directory, program });
      const result = await runStress(target, { seconds: SECONDS, seed: 1, directory, ...(hasRecords && ONLY_RECORDS) });
      context.diagnostic(`after ${result.faults.length} faults: ${result.report}`);
      assert.equal(result.verdict, 'invalid', result.report);
    } finally {
      built.remove();
      scratch.remove();
    }
  });
