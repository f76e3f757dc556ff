/** Tests the outputs of a made-up run: the text for a terminal, the interval log, and the page in a real browser. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HistogramLogReader } from 'hdr-histogram-js';
import { describeRun } from '../../../src/cli/bench-table.ts';
import { intervalLogOf } from '../../../src/tools/bench/interval-log.ts';
import { runPageOf } from '../../../src/tools/bench/run-page.ts';
import { NEEDS_BROWSER, withPage } from '../../harness/browser.ts';
import { madeUpRun } from './made-up-run.ts';

const one = { queueDepth: 1, callsPerSecond: 100, millis: [0.4, 0.4, 0.4] };
const many = { queueDepth: 512, callsPerSecond: 300, millis: [4, 8, 4] };
const run = await madeUpRun(one, many);

test('the terminal output shows the results, the hardware and the ratios to the disk', () => {
  const text = describeRun(run);
  assert.ok(Math.max(...text.split('\n').map((line) => line.length)) <= 110, text);
  assert.match(text, /^queue depth 1 +100 +0\.02 +400 µs +2\.00 +400 µs /m);
  assert.match(text, /^vm2 +16 × one .* ext4 +nvme0n1 \(Samsung SSD 990, write back, FUA\)$/m);
  assert.match(text, /^Throughput +300\/s: queue depth 512, 1 per call, 256 B/m);
  assert.match(text, /^Limit: queue depth 512 +The disks' latency: made up\. What would help/m);
  assert.match(text, /^Verdict +✓ Verified: 1,200 of 1,200 /m);
});

test('HdrHistogram reads every call from an interval log', () => {
  const reader = new HistogramLogReader(intervalLogOf(run));
  const seconds = Array.from({ length: 6 }, () => reader.nextIntervalHistogram());
  assert.equal(reader.nextIntervalHistogram(), null);
  assert.deepEqual(
    seconds.map((histogram) => [histogram?.tag, histogram?.totalCount]),
    [...Array(3).fill(['queue-depth-1', 100]), ...Array(3).fill(['queue-depth-512', 300])],
  );
});

test('a browser draws every series of every chart', NEEDS_BROWSER, () =>
  withPage(async (page) => {
    await page.setContent(runPageOf(run));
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
        ['queue depth 1', 'queue depth 512'],
        ['queue depth 1', 'queue depth 512'],
        ['queue depth 1', 'queue depth 512', 'the disk alone'],
      ],
    );
    const numberCell = page.locator('td.number').first();
    assert.equal(
      await numberCell.evaluate((cell) => cell.ownerDocument.defaultView.getComputedStyle(cell).textAlign),
      'right',
    );
    for (const { name, count } of charts.flat()) assert.ok(count > 100, `${name} has ${count} pixels`);
  }),
);
