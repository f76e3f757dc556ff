/**
 * `npm run bench -- readme` prints the table of README.md, and draws it into docs/measured.svg. It runs `scriptorium bench`,
 * and then puts the same loads on peers that make the same promise. It needs etcd, and fails if any call fails.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { PACKAGE_ROOT } from '../src/base/package-root.ts';
import { layersOf, QUESTIONS } from '../src/tools/bench/layers.ts';
import type { BenchRun } from '../src/tools/bench/run.ts';
import { scratchDirectory } from '../src/tools/cluster/scratch.ts';
import { PROGRAM } from '../src/tools/cluster/server-process.ts';
import { runLoad } from '../src/tools/load/load.ts';
import { type Other, openOther } from './others/stores.ts';

/** The length of each load, as in a run of `bench` without options. */
const TIMES = { seconds: 6, warmupSeconds: 2.4 };

interface Row {
  readonly name: string;
  readonly copies: string;
  readonly isOurs: boolean;
  /** One value for each of COLUMNS. */
  readonly values: readonly number[];
}

const round = new Intl.NumberFormat('en-US', { maximumSignificantDigits: 2 }).format;
const COLUMNS = [
  { title: 'A lone append, p50', format: (micros: number) => `${round(micros / 1000)} ms` },
  { title: 'Small appends', format: (rate: number) => `${round(rate)}/s` },
  { title: 'Large appends', format: (bytes: number) => `${round(bytes / 2 ** 20)} MiB/s` },
];

function measureLayers(directory: string): number[][] {
  const out = join(directory, 'run.json');
  execFileSync(process.execPath, [PROGRAM, 'bench', '--dir', directory, '--out', out], { stdio: ['ignore', 2, 2] });
  const run: BenchRun = JSON.parse(readFileSync(out, 'utf8'));
  return layersOf(run, run.disk!).map(([, values]) => values.map(Number));
}

async function measurePeer(name: Other, directory: string): Promise<number[]> {
  const peer = await openOther(name, directory);
  const values: number[] = [];
  try {
    for (const { name: question, metric, load } of QUESTIONS) {
      console.error(`${name}: ${question}`);
      const target = peer.target({ ...load, compressibility: 0 });
      const { throughput, latencyMicros, errors } = await runLoad(target, { ...load, ...TIMES, rate: null });
      assert.deepEqual(errors, {});
      values.push({ p50: latencyMicros.p50, 'writes/s': throughput, 'bytes/s': throughput * load.blockSize }[metric]);
    }
  } finally {
    await peer.close();
  }
  return values;
}

function tableOf(rows: readonly Row[]): string {
  const head = ['', 'Copies fsynced', ...COLUMNS.map(({ title }) => title)];
  const body = rows.map(({ name, copies, isOurs, values }) => [
    isOurs ? `**${name}**` : name,
    copies,
    ...COLUMNS.map(({ format }, column) => format(values[column]!)),
  ]);
  return [head, head.map(() => '---'), ...body].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}

/** Draws one panel of bars for each column. All bars of a panel have one linear scale, which begins at zero. */
function pictureOf(rows: readonly Row[]): string {
  const [left, panel, longestBar, top, line] = [130, 220, 120, 62, 28];
  const [width, height] = [left + COLUMNS.length * panel, top + rows.length * line];
  const names = rows.map(({ name }, at) => `<text x="16" y="${top + at * line + 5}">${name}</text>`);
  const panels = COLUMNS.flatMap(({ title, format }, column) => {
    const x = left + column * panel;
    const max = Math.max(...rows.map(({ values }) => values[column]!));
    return [
      `<text x="${x}" y="30" font-weight="bold">${title}</text>`,
      ...rows.flatMap(({ values, isOurs }, at) => {
        const [y, length] = [top + at * line, Math.max(1, Math.round((longestBar * values[column]!) / max))];
        return [
          `<rect x="${x}" y="${y - 9}" width="${length}" height="18" fill="${isOurs ? '#2563eb' : '#94a3b8'}"/>`,
          `<text x="${x + length + 6}" y="${y + 5}">${format(values[column]!)}</text>`,
        ];
      }),
    ];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 ${width} ${height}" role="img"`,
    'font-family="Helvetica, Arial, sans-serif" font-size="14" fill="#0f172a">',
    '<title>The latency and the throughput of each layer, beside peers</title>',
    `<rect x="1" y="1" width="${width - 2}" height="${height - 2}" rx="12" fill="#f8fafc" stroke="#cbd5e1"/>`,
    ...names,
    ...panels,
  ]
    .join('\n  ')
    .concat('\n</svg>\n');
}

const { path, remove } = scratchDirectory();
try {
  const [disk, journal, log] = measureLayers(path);
  const rows: Row[] = [
    { name: 'The disk alone', copies: '1 of 1', isOurs: false, values: disk! },
    { name: 'DurableLog', copies: '1 of 1', isOurs: true, values: journal! },
    { name: 'SQLite', copies: '1 of 1', isOurs: false, values: await measurePeer('sqlite', path) },
    { name: 'LMDB', copies: '1 of 1', isOurs: false, values: await measurePeer('lmdb', path) },
    { name: 'ReplicatedLog', copies: '2 of 3', isOurs: true, values: log! },
    { name: 'etcd', copies: '2 of 3', isOurs: false, values: await measurePeer('etcd', path) },
  ];
  console.log(tableOf(rows));
  writeFileSync(join(PACKAGE_ROOT, 'docs', 'measured.svg'), pictureOf(rows));
} finally {
  remove();
}
