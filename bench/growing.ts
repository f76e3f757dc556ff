/**
 * `npm run bench -- growing [ROUNDS [DIRECTORY]]` compares a log that grows by entries of 64 KiB with fio. fio writes
 * the same amount to a new file, as durably and with as many writes in flight. Small appends to the same log follow.
 * Needs fio, and a disk that nothing else uses, because bytes and cache flushes are read from the device's counters.
 * Exits with 1 if a target is missed.
 */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { median } from '../src/base/statistics.ts';
import { DurableLog } from '../src/journal.ts';
import { scratchDirectory } from '../src/tools/cluster/scratch.ts';
import { roundsAsked } from './rounds.ts';
import { timeAwaitedCalls } from './timing.ts';

const MIB = 1024 * 1024;
const ENTRY = randomBytes(64 * 1024);
const SMALL_ENTRY = randomBytes(100);
/** The bytes of one round. They fill one segment, so that each round includes creating the next segment. */
const BYTES = 64 * MIB;
const SMALL_APPENDS = 500;
const TARGET = { bandwidth: 0.85, written: 1.15, flushes: 1.15 };

const rounds = roundsAsked(5);
const scratch = scratchDirectory();
const place = mkdtempSync(join(process.argv[3] ?? scratch.path, 'growing-'));
const device = execFileSync('stat', ['--format=%Hd:%Ld', place], { encoding: 'utf8' }).trim();

function deviceCounts(): { bytes: number; flushes: number } {
  const fields = readFileSync(`/sys/dev/block/${device}/stat`, 'utf8').trim().split(/\s+/).map(Number);
  return { bytes: fields[6]! * 512, flushes: fields[15]! };
}

interface Run {
  readonly bytesPerSecond: number;
  /** Bytes that the device got for each byte of data. */
  readonly written: number;
}

function remove(path: string): void {
  rmSync(path, { recursive: true });
  execFileSync('sync', ['--file-system', place]);
}

function runFio(inFlight: number): Run {
  const file = join(place, 'fio');
  const job = `--name=growing --rw=write --ioengine=io_uring --direct=1 --sync=dsync --output-format=json`.split(' ');
  const sizes = [`--bs=${ENTRY.length}`, `--size=${BYTES}`, `--iodepth=${inFlight}`];
  const before = deviceCounts();
  const report = execFileSync('fio', [...job, ...sizes, `--filename=${file}`], { encoding: 'utf8' });
  const written = (deviceCounts().bytes - before.bytes) / BYTES;
  remove(file);
  return { bytesPerSecond: JSON.parse(report).jobs[0].write.bw_bytes, written };
}

async function append(log: DurableLog, entry: Buffer, count: number, inFlight: number): Promise<void> {
  let left = count;
  const caller = async (): Promise<void> => {
    while (left-- > 0) await log.append(entry);
  };
  await Promise.all(Array.from({ length: inFlight }, caller));
}

async function runLog(log: DurableLog, inFlight: number): Promise<Run> {
  const before = deviceCounts();
  const [millis] = await timeAwaitedCalls(1, () => append(log, ENTRY, BYTES / ENTRY.length, inFlight));
  const bytesPerSecond = (BYTES * 1000) / millis!;
  return { bytesPerSecond, written: (deviceCounts().bytes - before.bytes) / BYTES };
}

async function flushesOfSmallAppend(log: DurableLog): Promise<number> {
  await append(log, SMALL_ENTRY, SMALL_APPENDS, 1);
  const before = deviceCounts();
  await append(log, SMALL_ENTRY, SMALL_APPENDS, 1);
  return (deviceCounts().flushes - before.flushes) / SMALL_APPENDS;
}

try {
  for (const inFlight of [16, 1]) {
    const directory = join(place, 'log');
    const growing = await DurableLog.open({ directory, create: true });
    await runLog(growing, inFlight); // Not counted, because the first segment was filled with zeros in advance.
    const runs: { fio: Run; log: Run }[] = [];
    while (runs.length < rounds) runs.push({ log: await runLog(growing, inFlight), fio: runFio(inFlight) });
    const flushes = await flushesOfSmallAppend(growing);
    await growing.close();
    remove(directory);
    const of = (metric: (run: (typeof runs)[number]) => number): number => median(runs.map(metric))!;
    const bandwidth = of(({ fio, log }) => log.bytesPerSecond / fio.bytesPerSecond);
    const written = of(({ log }) => log.written);
    const fioSpeed = `${Math.round(of(({ fio }) => fio.bytesPerSecond) / MIB)} MiB/s`;
    const fioWritten = of(({ fio }) => fio.written).toFixed(2);
    console.log(`${inFlight} in flight:
  ${bandwidth.toFixed(2)} × fio's ${fioSpeed} (target: ${TARGET.bandwidth} at least)
  ${written.toFixed(2)} bytes written for each byte appended, fio ${fioWritten} (target: ${TARGET.written} at most)
  ${flushes.toFixed(2)} flushes for a small append, ${SMALL_APPENDS} appends later (target: ${TARGET.flushes} at most)`);
    if (bandwidth < TARGET.bandwidth || written > TARGET.written || flushes > TARGET.flushes) process.exitCode = 1;
  }
} finally {
  rmSync(place, { recursive: true });
  scratch.remove();
}
