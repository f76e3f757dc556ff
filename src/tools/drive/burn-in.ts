/**
 * The burn-in of a drive. It runs in passes. Each pass appends a chosen number of bytes to a journal as fast as it can,
 * closes the journal, and reads all its new records back. While a pass writes, it drops the records of the previous pass
 * at the same pace. So the chosen part of the drive stays full, and no record is dropped before it was verified.
 *
 * Writing and reading take turns. Reads beside the writes would lower the rate, which would look like the end of a cache.
 *
 * A drive that stops answering has failed, even if it returns every byte later. The run then ends without waiting for it.
 */
import { randomInt } from 'node:crypto';
import { totalmem } from 'node:os';
import { releaseFreedMemory } from '../../base/addon/addon.ts';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { formatBytes, formatSpan } from '../../base/format.ts';
import { VERSION } from '../../base/version.ts';
import { deviceOf } from '../../storage/device.ts';
import type { DurableLog } from '../../storage/durable-log.ts';
import { makeScratchDirectory } from '../../storage/scratch-directory.ts';
import { BUSY, type Limit, limit, limitOf } from '../bench/limit.ts';
import { journalReading } from '../bench/subjects/journal.ts';
import { doubtsAboutPlace, localHardware } from '../load/hardware.ts';
import type { Latencies } from '../load/latencies.ts';
import { doubtsAtStart, type HostNoise, NoiseWatch } from '../load/noise.ts';
import type { Recorded, Recorder } from '../load/recorder.ts';
import { type Drop, dropsOf, type Point, Series, secondsOf } from '../load/series.ts';
import { ownReading } from '../load/subject.ts';
import { type Utilization, utilizationBetween } from '../load/utilization.ts';
import { Values } from '../load/values.ts';
import { type Drive, driveOf, openLog, spaceIn, verifyJournal, writeRecords } from './records.ts';
import { Stalls } from './stalls.ts';

const MEBIBYTE = 2 ** 20;
/** The records of the previous pass are dropped in steps of this size. */
const STEP_BYTES = 16 * MEBIBYTE;
/** Room for what a journal needs beyond its blocks: free segments and the reserve, and a share for their tables. */
const OVERHEAD = { bytes: 768 * MEBIBYTE, share: 0.03 };
const MAX_QUEUED_BYTES = 64 * MEBIBYTE;
/** The journal's index takes 24 bytes of memory for each batch, and up to twice as much while it grows. */
const INDEX_BYTES = 48;
const SMALLEST_BLOCK_BYTES = 4096;
const NOISE_SECONDS = 10;
/** Linux resets an NVMe controller that has not answered a command for this long. */
export const DEFAULT_MAX_STALL_SECONDS = 30;

export interface BurnInLoad {
  /** The bytes that each pass writes to the drive, including the journal's headers and padding. */
  readonly sizeBytes: number;
  readonly passes: number;
  /** The writing ends after this time, even within a pass. Null if only `passes` ends it. */
  readonly seconds: number | null;
  /** The run is invalid if the drive answers nothing for this long. */
  readonly maxStallSeconds: number;
  readonly blockSize: number;
  readonly queueDepth: number;
  readonly compressibility: number;
}

interface Pass {
  readonly records: number;
  readonly writeSeconds: number;
  readonly latencyMicros: Latencies;
  readonly limit: Limit;
  verified: number;
  verifySeconds: number;
}

/** docs/reference/report-formats.md describes the fields. */
export interface BurnInReport {
  readonly format: 'burn-in';
  readonly schema: 2;
  readonly version: string;
  readonly time: string;
  readonly verdict: 'running' | 'valid' | 'invalid' | 'unknown';
  readonly reason: string | null;
  readonly directory: string;
  readonly drive: Drive | null;
  readonly load: BurnInLoad;
  readonly passes: readonly Pass[];
  readonly points: readonly Point[];
  readonly firstPassPoints: readonly Point[];
  readonly drops: readonly Drop[];
  /** The longest time in which the drive completed no write or read, while it had some to do. */
  readonly longestStallSeconds: number;
  readonly noise: readonly HostNoise[];
}

export interface BurnInProgress {
  /** Counts from 1. */
  readonly pass: number;
  readonly stage: 'writing' | 'verifying';
  /** How much of this stage is done, from 0 to 1. */
  readonly share: number;
  readonly bytesPerSecond: number;
  /** An estimate for the whole run, or null while there is none. */
  readonly secondsLeft: number | null;
}

interface BurnInOptions {
  readonly signal: AbortSignal;
  note(text: string): void;
  /** Called at the start of each stage, and then once a second. `report` returns the results so far. */
  onProgress(progress: BurnInProgress, report: () => BurnInReport): void;
}

/** Rejects if the load does not fit into the file system of `parent`, or into memory. */
export async function checkBurnIn(parent: string, { sizeBytes, blockSize, queueDepth }: BurnInLoad): Promise<void> {
  const { freeBytes, usableBytes } = await spaceIn(parent);
  const maxBytes = Math.max(0, (usableBytes - OVERHEAD.bytes) / (1 + OVERHEAD.share));
  if (sizeBytes > maxBytes)
    throw new ScriptoriumError(
      'NO_SPACE',
      `--size ${formatBytes(sizeBytes)} would leave too little of the ${formatBytes(freeBytes)} that are free in ` +
        `${parent}; nothing was written. The most that fits is ${Math.floor(maxBytes / MEBIBYTE)}MiB`,
    );
  if (blockSize * queueDepth > Math.min(MAX_QUEUED_BYTES, sizeBytes))
    throw new ScriptoriumError(
      'BAD_OPTION',
      `--block-size times --queue-depth must exceed neither --size nor ${formatBytes(MAX_QUEUED_BYTES)}`,
    );
  const indexBytes = (INDEX_BYTES * sizeBytes) / Math.max(SMALLEST_BLOCK_BYTES, blockSize);
  if (indexBytes > Math.min(totalmem(), process.constrainedMemory() || totalmem()) / 2)
    throw new ScriptoriumError(
      'BAD_OPTION',
      `the journal's index could take ${formatBytes(indexBytes)} of memory; raise --block-size, or lower --size`,
    );
}

/**
 * Names what limited a pass. The drive is not probed beforehand, because a probe would use up some of its cache. But a
 * write here waits only for a processor or for the drive, so the drive is the limit if no processor is.
 */
async function limitOfPass(load: BurnInLoad, result: Recorded, utilization: readonly Utilization[]): Promise<Limit> {
  const step = { load: { ...load, workload: 'journal', rate: null, batch: 1 }, result, utilization };
  const found = limitOf(step, await localHardware(null));
  const hasIdleTime = ({ processors, threads }: Utilization): boolean =>
    processors.busy < BUSY && threads.every(({ running, waiting }) => running + waiting < BUSY);
  if (found.kind === 'log') return { ...found, remedy: 'a larger --block-size, or a fast core to itself' };
  if (found.kind !== 'unknown') return found;
  if (!utilization.some(hasIdleTime)) return limit('unknown', 'the processors were too busy to single out the drive');
  const what = `the drive: no processor or thread was saturated at queue depth ${load.queueDepth}`;
  return load.blockSize * load.queueDepth < MEBIBYTE
    ? { kind: 'disk-latency', what, remedy: 'a larger --block-size or --queue-depth' }
    : { kind: 'disk-bandwidth', what, remedy: 'a drive that writes more bytes a second' };
}

const THIS_PROCESS = { readings: async () => [ownReading()] };

class BurnIn {
  readonly #directory: string;
  readonly #load: BurnInLoad;
  readonly #options: BurnInOptions;
  readonly #values: Values;
  readonly #time = new Date().toISOString();
  readonly #noise = new NoiseWatch(THIS_PROCESS);
  readonly #whole = new Series();
  readonly #firstPass = new Series();
  readonly #passes: Pass[] = [];
  /** For each step of a pass, the last index that the latest pass had written by the end of that step. */
  readonly #stepEnds: number[] = [];
  readonly #stalls: Stalls;
  /** Aborted by the user, and after a stall, so that a drive which answers again gets no more work. */
  readonly #signal: AbortSignal;
  #drive: Drive | null = null;
  #lastIndex = 0;

  constructor(directory: string, load: BurnInLoad, options: BurnInOptions) {
    this.#directory = directory;
    this.#load = load;
    this.#options = options;
    this.#stalls = new Stalls(load.maxStallSeconds);
    this.#signal = AbortSignal.any([options.signal, this.#stalls.signal]);
    this.#values = new Values({ ...load, seed: randomInt(2 ** 47) });
  }

  async run(): Promise<BurnInReport> {
    await this.#noise.sample();
    const report = await Promise.race([this.#runPasses(), this.#stalls.tooLong]).finally(() => this.#stalls.end());
    if (report !== undefined && !this.#stalls.isTooLong) return report;
    const stall = formatSpan(1000 * this.#stalls.longestSeconds);
    return this.#report('invalid', `the drive stalled: it answered nothing for ${stall}`);
  }

  /** For how much longer the run may write. */
  get #secondsLeft(): number {
    return (this.#load.seconds ?? Number.POSITIVE_INFINITY) - secondsOf(this.#whole.points);
  }

  async #runPasses(): Promise<BurnInReport> {
    const signal = this.#signal;
    try {
      while (this.#passes.length < this.#load.passes && this.#secondsLeft > 0) {
        const log = await openLog(this.#directory, this.#drive === null);
        this.#drive ??= driveOf(log, this.#directory);
        const problem = await this.#verify(await this.#write(log).finally(() => log.close()));
        if (problem !== null) return this.#report('invalid', `in pass ${this.#passes.length}, ${problem}`);
      }
      return this.#report('valid');
    } catch (error) {
      if (signal.aborted && error === signal.reason) return this.#report('unknown', 'the run was interrupted');
      if (!isScriptoriumError(error) || this.#drive === null) throw error;
      const isEnvironment = ['NO_SPACE', 'RESOURCE_EXHAUSTED', 'LOCKED'].includes(error.code);
      return this.#report(isEnvironment ? 'unknown' : 'invalid', `${error.code}: ${error.message}`);
    }
  }

  async #write(log: DurableLog): Promise<Pass> {
    if (log.lastIndex !== this.#lastIndex)
      throw new ScriptoriumError('CORRUPT', `the log ended at record ${this.#lastIndex}, and now at ${log.lastIndex}`);
    const { sizeBytes, queueDepth, blockSize } = this.#load;
    const full = new AbortController();
    const before = journalReading(log);
    let steps = 0;
    let takePoint: () => Point;
    const result = await writeRecords(log, this.#values, {
      directory: this.#directory,
      queueDepth,
      rate: null,
      seconds: Number.POSITIVE_INFINITY,
      signal: AbortSignal.any([full.signal, this.#signal]),
      onAcknowledged: (index) => {
        this.#stalls.answered();
        // Count what reaches the drive. With its padding, a small record can take hundreds of times its own size.
        const { blockBytes } = log.stats();
        for (; !full.signal.aborted && blockBytes >= Math.min(sizeBytes, (steps + 1) * STEP_BYTES); steps += 1) {
          // If this truncation fails, the next append fails too, and reports the error.
          log.truncatePrefix(this.#stepEnds[steps] ?? 0).catch(() => {});
          this.#stepEnds[steps] = index;
          if ((steps + 1) * STEP_BYTES >= sizeBytes) full.abort();
        }
      },
      onStart: (recorder) => {
        this.#stalls.begin();
        takePoint = this.#pointsFrom(recorder);
        this.#progress('writing', 0, 0, 0);
      },
      onProgress: (_, seconds) => {
        const point = takePoint();
        if (this.#secondsLeft <= 0) full.abort();
        if (seconds % NOISE_SECONDS === 0) void this.#noise.sample();
        const share = Math.min(1, log.stats().blockBytes / sizeBytes);
        this.#progress('writing', share, seconds, (point.records * blockSize) / point.seconds);
      },
      onEnd: () => takePoint(),
    });
    const found = await limitOfPass(this.#load, result, utilizationBetween([before], [journalReading(log)]));
    await this.#noise.sample();
    await log.close(); // waits for the writes that are still in flight, so that they are verified too
    this.#stalls.answered();
    const records = log.lastIndex - this.#lastIndex;
    const { seconds: writeSeconds, latencyMicros } = result;
    const pass = { records, writeSeconds, latencyMicros, limit: found, verified: 0, verifySeconds: 0 };
    this.#lastIndex = log.lastIndex;
    this.#passes.push(pass);
    return pass;
  }

  /** Returns a function that adds a point for the time since its previous call, and returns that point. */
  #pointsFrom(recorder: Recorder): () => Point {
    let closeWindow = recorder.openWindow();
    let startMillis = performance.now();
    return () => {
      const { count, p50, p99, max } = closeWindow();
      const nowMillis = performance.now();
      const seconds = (nowMillis - startMillis) / 1000;
      const point = { seconds, records: count, p50Micros: p50, p99Micros: p99, maxMicros: max };
      closeWindow = recorder.openWindow();
      startMillis = nowMillis;
      this.#whole.add(point);
      if (this.#passes.length === 0) this.#firstPass.add(point);
      return point;
    };
  }

  /** Returns what is lost or damaged, or null. */
  async #verify(pass: Pass): Promise<string | null> {
    const signal = this.#signal;
    signal.throwIfAborted();
    this.#progress('verifying', 0, 0, 0);
    const startMillis = performance.now();
    const updateSeconds = (): number => (pass.verifySeconds = (performance.now() - startMillis) / 1000);
    const timer = setInterval(() => {
      // Each read has an aligned buffer of its own, and glibc would keep more and more of that memory after its use.
      void releaseFreedMemory();
      const seconds = updateSeconds();
      const { verified, records } = pass;
      this.#progress('verifying', verified / records, seconds, (verified * this.#load.blockSize) / seconds);
    }, 1000);
    try {
      const range = { from: this.#lastIndex - pass.records + 1, to: this.#lastIndex };
      let read = 0;
      const { problem } = await verifyJournal(this.#directory, this.#values, range, (isIntact) => {
        signal.throwIfAborted();
        if (read === 0) this.#stalls.begin();
        else this.#stalls.answered();
        read += 1;
        if (isIntact) pass.verified += 1;
      });
      return problem;
    } finally {
      clearInterval(timer);
      updateSeconds();
      await releaseFreedMemory();
    }
  }

  /** `seconds` is the time for which this stage has run. */
  #progress(stage: BurnInProgress['stage'], share: number, seconds: number, bytesPerSecond: number): void {
    const isWriting = stage === 'writing';
    const pass = this.#passes.length + (isWriting ? 1 : 0);
    // Each stage is expected to take as long as it last did. Until a pass is verified, reading counts like writing.
    const projected = share > 0 ? seconds / share : undefined;
    const write = (isWriting ? projected : undefined) ?? this.#passes.at(-1)?.writeSeconds ?? 0;
    const verify = (isWriting ? undefined : projected) ?? this.#passes[pass - 2]?.verifySeconds ?? write;
    const left = (this.#load.passes - pass) * (write + verify) + (isWriting ? write : 0) + verify - seconds;
    const leftInTime = this.#secondsLeft * (1 + verify / write) + (isWriting ? 0 : verify - seconds);
    const secondsLeft = write > 0 && left > 0 ? Math.max(0, Math.min(left, leftInTime)) : null;
    this.#options.onProgress({ pass, stage, share, bytesPerSecond, secondsLeft }, () => this.#report('running'));
  }

  #report(verdict: BurnInReport['verdict'], reason: string | null = null): BurnInReport {
    return structuredClone({
      format: 'burn-in',
      schema: 2,
      version: VERSION,
      time: this.#time,
      verdict,
      reason,
      directory: this.#directory,
      drive: this.#drive,
      load: this.#load,
      passes: this.#passes,
      points: this.#whole.points,
      firstPassPoints: this.#firstPass.points,
      drops: dropsOf(this.#firstPass.points, this.#whole.points),
      longestStallSeconds: this.#stalls.longestSeconds,
      noise: this.#noise.found,
    });
  }
}

/**
 * Runs a burn-in in a new directory below `parent`. Call `checkBurnIn` first. The directory is removed in the end, unless
 * the verdict is `invalid`: its files are then the evidence.
 */
export async function runBurnIn(parent: string, load: BurnInLoad, options: BurnInOptions): Promise<BurnInReport> {
  for (const doubt of await doubtsAtStart(THIS_PROCESS)) options.note(doubt);
  const { path, remove } = await makeScratchDirectory(parent, 'scriptorium-burn-in');
  options.note(`filling ${formatBytes(load.sizeBytes)} in ${path}, on ${deviceOf(path) ?? 'an unknown device'}`);
  for (const doubt of doubtsAboutPlace(parent)) options.note(doubt);
  // A second Ctrl+C ends the process at once. It must not wait for a drive that hangs.
  const nameLeftover = (): void => options.note(`remove ${path} yourself`);
  process.once('exit', nameLeftover);
  let report: BurnInReport | undefined;
  try {
    report = await new BurnIn(path, load, options).run();
    return report;
  } finally {
    if (report?.verdict !== 'invalid')
      await remove().catch((error: Error) => options.note(`remove ${path} yourself: ${error.message}`));
    process.off('exit', nameLeftover);
  }
}
