/** What a run is turned into: lines for a terminal, findings, a page that draws its charts, and an interval log. */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { HistogramLogReader } from 'hdr-histogram-js';
import { describeRun } from '../../../src/cli/bench-table.ts';
import { findingsOf } from '../../../src/tools/bench/findings.ts';
import { intervalLogOf } from '../../../src/tools/bench/interval-log.ts';
import { runPageOf } from '../../../src/tools/bench/run-page.ts';
import { missing, runCommand } from '../../../src/tools/cluster/command.ts';
import { temporary } from '../../cli/program.ts';
import { madeUpRun, stagesWith } from './made-up-run.ts';

const one = { outstanding: 1, callsPerSecond: 100, millis: [0.4, 0.4, 0.4] };
const many = { outstanding: 512, callsPerSecond: 300, millis: [4, 8, 4], stages: stagesWith('fsync') };

test('the two loads of a run without arguments fit 12 lines of 100 columns, with ratios to the disk', () => {
  const lines = describeRun(madeUpRun(one, many)).split('\n');
  assert.ok(lines.length <= 12, lines.join('\n'));
  assert.ok(Math.max(...lines.map((line) => line.length)) <= 100, lines.join('\n'));
  assert.match(lines.join('\n'), /^1 at a time +100 +0\.02 +400 µs +2\.00 +400 µs +1\.00 /m);
  assert.match(lines.join('\n'), /^writes +none failed; 1,200 of 1,200 /m);
});

describe('the findings', () => {
  for (const [slow, limit, remedy] of [
    ['fsync', /the disk/, /faster durable writes/],
    ['queue', /the queue before the batches/, /--outstanding/],
    ['quorum', /the way to the scribes/, /nearer/],
    ['apply', /the state machine/, /does less/],
  ] as const)
    test(`name what limits a load that spends its time in ${slow}, and what would help`, () => {
      const [, speed = '', finding = ''] = findingsOf(madeUpRun(one, { ...many, stages: stagesWith(slow) }));
      assert.match(speed, /^512 at once: 300 writes per second .* 99 % \(p99\) at most 8\.0\d ms \(20\.\d × /);
      assert.match(finding, limit);
      assert.match(finding, remedy);
    });
});

test('an interval log holds every call, and other tools can read it', () => {
  const reader = new HistogramLogReader(intervalLogOf(madeUpRun(one, many)));
  const seconds = Array.from({ length: 6 }, () => reader.nextIntervalHistogram());
  assert.equal(reader.nextIntervalHistogram(), null);
  assert.deepEqual(
    seconds.map((histogram) => [histogram?.tag, histogram?.totalCount]),
    [...Array(3).fill(['1-at-a-time', 100]), ...Array(3).fill(['512-at-once', 300])],
  );
});

/** Tells for each chart how many pixels each of its series has coloured. */
const COUNT_PIXELS = `<script>
const pixelsOf = (plot, colour) => {
  const [red, green, blue] = [1, 3, 5].map((at) => parseInt(colour.slice(at, at + 2), 16));
  const { data } = plot.ctx.getImageData(0, 0, plot.ctx.canvas.width, plot.ctx.canvas.height);
  let count = 0;
  for (let at = 0; at < data.length; at += 4) if (data[at] === red && data[at + 1] === green && data[at + 2] === blue) count += 1;
  return count;
};
setTimeout(() => {
  const drawn = plots.map((plot) => plot.series.slice(1).map((series, at) => [series.label, pixelsOf(plot, COLOURS[at])]));
  document.body.textContent = 'DRAWN' + JSON.stringify(drawn) + 'END';
}, 500);
</script>`;

test('a browser draws every series of every chart', { skip: missing('chromium') }, async () => {
  const folder = temporary();
  try {
    const page = join(folder.path, 'page.html');
    writeFileSync(page, runPageOf(madeUpRun(one, many)).replace('</body>', `${COUNT_PIXELS}</body>`));
    const flags = ['--headless', '--no-sandbox', '--disable-gpu', `--user-data-dir=${join(folder.path, 'browser')}`];
    const { stdout, stderr } = await runCommand(
      'chromium',
      ...flags,
      '--window-size=1280,1600',
      '--virtual-time-budget=2000',
      '--dump-dom',
      `file://${page}`,
    );
    const charts: [string, number][][] = JSON.parse(/DRAWN(.*)END/.exec(stdout)?.[1] ?? `"${stderr.length}"`);
    assert.deepEqual(
      charts.map((series) => series.map(([name]) => name)),
      [
        ['1 at a time', '512 at once', 'the disk alone'],
        ['1 at a time', '512 at once'],
        ['1 at a time', '512 at once'],
        ['median', '99 %'],
        ['syncs'],
      ],
    );
    for (const [name, pixels] of charts.flat()) assert.ok(pixels > 100, `${name} has ${pixels} pixels`);
  } finally {
    rmSync(folder.path, { recursive: true, force: true, maxRetries: 5 });
  }
});
