/** What a run is turned into: lines for a terminal, findings, a page that draws its charts, and an interval log. */
import assert from 'node:assert/strict';
import { describe, test } from 'node:test';
import { HistogramLogReader } from 'hdr-histogram-js';
import { describeRun } from '../../../src/cli/bench-table.ts';
import { findingsOf } from '../../../src/tools/bench/findings.ts';
import { intervalLogOf } from '../../../src/tools/bench/interval-log.ts';
import { runPageOf } from '../../../src/tools/bench/run-page.ts';
import { NEEDS_BROWSER, withPage } from '../../harness/browser.ts';
import { madeUpRun, stagesWith } from './made-up-run.ts';

const one = { outstanding: 1, callsPerSecond: 100, millis: [0.4, 0.4, 0.4] };
const many = { outstanding: 512, callsPerSecond: 300, millis: [4, 8, 4], stages: stagesWith('fsync') };

test('the two loads of a run without arguments fit 16 lines of 100 columns, with ratios to the disk', () => {
  const lines = describeRun(madeUpRun(one, many)).split('\n');
  assert.ok(lines.length <= 16, lines.join('\n'));
  assert.ok(Math.max(...lines.map((line) => line.length)) <= 100, lines.join('\n'));
  assert.match(lines.join('\n'), /^1 at a time +100 +0\.02 +400 µs +2\.00 +400 µs +1\.00 /m);
  assert.equal(lines[0], 'Records of 256 bytes that the state machine only counts, through a worker in this process');
  assert.match(lines.join('\n'), /^× disk +the figure to its left/m);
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

test('a browser draws every series of every chart', NEEDS_BROWSER, () =>
  withPage(async (page) => {
    await page.setContent(runPageOf(madeUpRun(one, many)));
    await page.locator('figure:last-of-type canvas').waitFor();
    // For each chart: the series in its legend, and how many pixels of its canvas have the colour of each.
    const charts = await page.locator('.plot').evaluateAll((plots) =>
      plots.map((plot) => {
        const canvas = plot.querySelector('canvas');
        const pixels = new Uint32Array(
          canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height).data.buffer,
        );
        return [...plot.querySelectorAll('.u-series:not(:first-child) .u-marker')].map(({ style, nextSibling }) => {
          const [red, green, blue] = (style.backgroundColor || style.borderColor).match(/\d+/g).map(Number);
          const colour = red | (green << 8) | (blue << 16);
          return {
            name: nextSibling.textContent,
            count: pixels.filter((pixel) => (pixel & 0xffffff) === colour).length,
          };
        });
      }),
    );
    assert.deepEqual(
      charts.map((series) => series.map(({ name }) => name)),
      [
        ['1 per call'],
        ['1 per call'],
        ['1 at a time', '512 at once'],
        ['1 at a time', '512 at once'],
        ['1 at a time', '512 at once', 'the disk alone'],
      ],
    );
    const figure = page.locator('td.number').first();
    assert.equal(
      await figure.evaluate((cell) => cell.ownerDocument.defaultView.getComputedStyle(cell).textAlign),
      'right',
    );
    for (const { name, count } of charts.flat()) assert.ok(count > 100, `${name} has ${count} pixels`);
  }),
);
