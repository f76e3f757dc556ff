/** Runs the scripts that follow the manual's shell commands. Each takes minutes, so a commit runs one of them. */
import { test } from 'node:test';
import { isolate } from '../../e2e/fleet/shell.ts';
import { NEEDS_NAMESPACES } from '../../e2e/hosts/network.ts';
import { missing } from '../../harness/missing.ts';
import { rotation } from '../../harness/rotation.ts';
import { SCRIPTS } from './blocks.ts';
import { runScript } from './run.ts';

if (!NEEDS_NAMESPACES.skip) await isolate(import.meta.filename);

// A script's first line is its title, and its line `# Needs:` lists the programs that it calls.
for (const [name, script] of rotation.shareOf([...SCRIPTS], ([name]) => name)) {
  const programs = /^# Needs: (.*)/m.exec(script)?.[1]?.split(' ') ?? [];
  const skip = NEEDS_NAMESPACES.skip || (programs.map(missing).find(Boolean) ?? false);
  test(`${name}: ${/^# (.*)/.exec(script)![1]}`, { skip }, () => runScript(script));
}
