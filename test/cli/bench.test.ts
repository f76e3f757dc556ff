/** `bench` from beginning to end: it finds again what it has written, writes its reports and leaves nothing else. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { run, temporary } from './program.ts';

const folder = temporary();
after(() => folder.remove());

test('bench reads back everything, and writes the reports that it is asked for', { timeout: 60_000 }, async () => {
  const files = ['html', 'json', 'hlog'].flatMap((kind) => [
    kind === 'json' ? '--out' : `--${kind}`,
    join(folder.path, `run.${kind}`),
  ]);
  const load = ['--workload', 'journal', '--outstanding', '8,64', '--seconds', '1', '--warmup-seconds', '0'];
  const { code, stdout, stderr } = await run('bench', ...load, ...files, '--dir', folder.path, '--allow-buffered');
  assert.equal(code, 0, stdout + stderr);
  const [, found, written] = /^writes +none failed; ([\d,]+) of ([\d,]+) acknowledged writes found/m.exec(stdout) ?? [];
  assert.ok(found !== undefined && found !== '0' && found === written, stdout);
  assert.deepEqual(readdirSync(folder.path).sort(), ['run.hlog', 'run.html', 'run.json']);
  const report = JSON.parse(readFileSync(join(folder.path, 'run.json'), 'utf8'));
  assert.deepEqual(
    report.steps.map(({ load: { outstanding } }: { load: { outstanding: number } }) => outstanding),
    [8, 64],
  );
});
