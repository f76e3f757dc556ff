/** `bench` from beginning to end: it finds again what it has written, writes its reports and leaves nothing else. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '../harness/temporary.ts';
import { succeed } from './program.ts';

const folder = temporaryDirectory();

test('bench reads back everything, and writes the reports that it is asked for', { timeout: 60_000 }, async () => {
  const files = ['html', 'json', 'hlog'].flatMap((kind) => [
    kind === 'json' ? '--out' : `--${kind}`,
    join(folder, `run.${kind}`),
  ]);
  const load = ['--workload', 'journal', '--outstanding', '8,64', '--seconds', '1', '--warmup-seconds', '0'];
  const stdout = await succeed('bench', ...load, ...files, '--dir', folder, '--allow-buffered');
  const [, found, written] = /^writes +none failed; ([\d,]+) of ([\d,]+) acknowledged writes found/m.exec(stdout) ?? [];
  assert.ok(found !== undefined && found !== '0' && found === written, stdout);
  assert.deepEqual(readdirSync(folder).sort(), ['run.hlog', 'run.html', 'run.json']);
  const report = JSON.parse(readFileSync(join(folder, 'run.json'), 'utf8'));
  assert.deepEqual(
    report.steps.map(({ load: { outstanding } }: { load: { outstanding: number } }) => outstanding),
    [8, 64],
  );
});
