/** Tests the outputs of a made-up run: the text for a terminal, the interval log, and the page in a real browser. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HistogramLogReader } from 'hdr-histogram-js';
import { systemClock } from '../../../src/base/clock.ts';
import { runProgress } from '../../../src/cli/output.ts';
import { pageOf } from '../../../src/ops/web/report-page.ts';
import { intervalLogOf } from '../../../src/tools/bench/interval-log.ts';
import { openPoints } from '../../../src/tools/bench/load-curves.ts';
import { runPage } from '../../../src/tools/bench/run-page.ts';
import { resultsTable, tablesOf } from '../../../src/tools/bench/run-table.ts';
import { failureOf } from '../../../src/tools/bench/summary.ts';
import { Recorder } from '../../../src/tools/load/recorder.ts';
import { NEEDS_BROWSER, withPage } from '../../harness/browser.ts';
import { BUSY_HOSTS, describeRun, madeUpRun, madeUpSearch } from './made-up-run.ts';

const one = { queueDepth: 1, callsPerSecond: 100, millis: [0.4, 0.4, 0.4] };
const many = { queueDepth: 512, callsPerSecond: 300, millis: [4, 8, 4] };
const run = await madeUpRun(one, many);

const search = await madeUpSearch(() => 2);
/** Only the short trials meet the goal. */
const missed = await madeUpSearch((seconds) => (seconds < 1 ? 2 : 120));

test('the report of a search has each result with its samples, and the limit once', () => {
  const text = describeRun(search);
  assert.match(
    text,
    /^Verdict +✓ No errors: \d+ writes acknowledged\nMaximum rate +1,920,000 writes\/s: 469 MiB\/s, .*\n.* 32 per call/,
  );
  assert.match(text, /^maximum rate +4 KiB +1,024 +60,000 +234 /m);
  assert.match(text, /^p99 ≤ 50 ms +256 B +~95 +47,300 +12 +2\.00 ms +2\.00 ms +189,200$/m);
  assert.match(text, /^queue depth 1 +256 B +1 +500 +0\.12 +2\.00 ms +2\.00 ms +2,000$/m);
  assert.equal(describeRun(search, true).match(/What would help/g)?.length, 1);
});

test('a report with many doubts begins with them, is not green, and fits one screen', () => {
  for (const given of [run, search, missed]) {
    const text = describeRun({ ...given, noise: BUSY_HOSTS });
    const lines = text.split('\n');
    assert.ok(lines.length < 24 && lines.every(({ length }) => length <= 80), text);
    assert.match(text, /^! Other programs used 79 %.*\nVerdict +! /s);
    assert.match(text, /of vm3|--details shows \d more doubt/);
  }
});

test('a search that found no rate fails, still has a maximum, and draws no dot within the goal', () => {
  assert.equal(failureOf(missed)?.value, '! No rate within a p99 of 50.0 ms');
  assert.match(describeRun(missed), /^Maximum rate +1,920,000 writes\/s/m);
  const dots = openPoints(missed, 'p99').filter(({ line }) => line.endsWith('256 B'));
  assert.ok(dots.length > 0 && dots.every(({ micros }) => micros > 50_000));
});

test('the maximum rate is never below the rate within the p99', async () => {
  assert.match(describeRun(await madeUpSearch(() => 2, 20_000)), /^maximum rate +256 B +\S+ +47,300 /m);
});

test('a report explains a closed load that kept the p99 far above the rate that the search found', async () => {
  assert.match(describeRun(await madeUpSearch(() => 2, 120_000)), /A\sfixed\squeue\sdepth\skept\sthe\sp99/);
});

test('the details show the hardware, and compare only a like load with the disk', () => {
  const text = describeRun(run, true);
  assert.match(text, /^vm2 +16 × one .* ext4 +nvme0n1 \(Samsung SSD 990, write back, FUA\)$/m);
  assert.match(text, /^queue depth 1 +– +400 µs +300 +2\.00 +1\.000 +4,096$/m);
  assert.match(text, /^queue depth 512 +– +8\.00 ms +900 +1\.000 +4,096$/m);
  for (const { head } of [resultsTable(run), ...tablesOf(run)]) assert.equal(new Set(head).size, head.length);
});

test('progress takes one line of a terminal, and few lines of a pipe', (context) => {
  let second = 0;
  context.mock.method(systemClock, 'now', () => 1000 * second);
  const printed = (isTTY: boolean): string => {
    let text = '';
    const progress = runProgress({ isTTY, columns: 4, write: (piece) => (text += piece) });
    for (second = 0; second < 120; second += 1) progress.update(`${second} s`);
    progress.end();
    return text;
  };
  assert.equal(printed(false), '0 s\n4 s\n16 s\n52 s\n');
  assert.deepEqual(printed(true).split('\r\u001b[2K').slice(-3), ['118', '119', '']);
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

test('an interval log has a call that stalled beyond the last whole second', () => {
  const recorder = new Recorder(0);
  recorder.acknowledge(1, 100, 100, 101);
  recorder.end(1000);
  recorder.acknowledge(1, 900, 900, 1900);
  const reader = new HistogramLogReader(
    intervalLogOf({ ...run, steps: [{ ...run.steps[0]!, result: recorder.finish() }] }),
  );
  const maxima = [1, 2].map(() => Math.round(reader.nextIntervalHistogram()!.maxValue / 1e4));
  assert.deepEqual(maxima, [0, 100]);
});

test('a browser draws every series of every chart', NEEDS_BROWSER, (context) =>
  withPage(async (page) => {
    await page.setContent(pageOf(runPage(run)));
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
        ['queue depth 1', 'queue depth 512', 'idle disk, queue depth 1, 4 KiB'],
      ],
    );
    const numberCell = page.locator('td.number').first();
    assert.equal(
      await numberCell.evaluate((cell) => cell.ownerDocument.defaultView.getComputedStyle(cell).textAlign),
      'right',
    );
    for (const { name, count } of charts.flat()) assert.ok(count > 100, `${name} has ${count} pixels`);

    await context.test('and the first screen of a phone has the doubts, the result and the limit', async () => {
      await page.setViewportSize({ width: 390, height: 660 });
      await page.goto('about:blank');
      await page.setContent(pageOf(runPage({ ...missed, noise: BUSY_HOSTS })));
      const visible = await page
        .locator('.tile')
        .evaluateAll((tiles) =>
          tiles.filter((it) => it.getBoundingClientRect().bottom <= 660).map((it) => it.textContent),
        );
      assert.match(visible.join('\n'), /^Other programs.*\nVerdict.*\nMaximum rate.*\nLimit/);
    });
  }),
);
