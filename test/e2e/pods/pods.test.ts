/** Runs the command lines of the Helm chart and of the compose file in namespaces. rounds.ts says what happens to them. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { runCommand } from '../../../src/tools/cluster/command.ts';
import { missing } from '../../harness/missing.ts';
import { temporaryDirectory } from '../../harness/temporary.ts';
import { NEEDS_NAMESPACES } from '../hosts/network.ts';

/** All processes in a namespace for process ids end with the first one, so no pod outlives the rounds. */
const NAMESPACES = ['--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];

async function runRounds(manifest: 'helm' | 'compose'): Promise<void> {
  const program = [process.execPath, join(import.meta.dirname, 'rounds.js'), manifest, temporaryDirectory()];
  const { code, stdout, stderr } = await runCommand('unshare', ...NAMESPACES, ...program);
  assert.equal(code, 0, stdout + stderr);
}

test(
  'the pods of the Helm chart stay one cluster and lose no write when they are killed and wiped',
  {
    skip: NEEDS_NAMESPACES.skip || missing('helm'),
  },
  () => runRounds('helm'),
);

test(
  'the containers of the compose file stay one cluster and lose no write when they are killed and wiped',
  NEEDS_NAMESPACES,
  () => runRounds('compose'),
);
