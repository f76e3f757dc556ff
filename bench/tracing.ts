/**
 * `npm run bench -- tracing [ROUNDS]` measures what tracing and `context.log` add to a typed command. It runs one embedded
 * node with 1,000 calls in flight, and reports the processor time of the whole process. Spans and log lines are
 * discarded, so the cost of exporting or writing them is not included.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { context, trace } from '@opentelemetry/api';
import { NodeTracerProvider, TraceIdRatioBasedSampler } from '@opentelemetry/sdk-trace-node';
import { silentLogger as logger } from '../src/base/log.ts';
import { median } from '../src/base/statistics.ts';
import { startNode } from '../src/index.ts';
import { inTurn, medianRatio, roundsAsked } from './rounds.ts';
import type machine from './typed/logging.ts';

const IN_FLIGHT = 1000;
const CALLS = 30_000;
const OPTIONS = { deadlineMillis: 60_000 };

/** `sampled` is the share of calls that are sampled; null turns tracing off. */
const SUBJECTS = [
  { name: 'tracing off', sampled: null, command: 'add', calls: CALLS },
  { name: 'tracing on, no call sampled', sampled: 0, command: 'add', calls: CALLS },
  { name: 'tracing on, 1 % sampled', sampled: 0.01, command: 'add', calls: CALLS },
  { name: 'tracing on, all sampled', sampled: 1, command: 'add', calls: CALLS },
  // Fewer calls, so that no line exceeds the limit for a second.
  { name: 'tracing off, one line of context.log', sampled: null, command: 'addAndLog', calls: 3000 },
] as const;

const directory = await mkdtemp(join(tmpdir(), 'scriptorium-tracing-'));
const module = new URL('./typed/logging.js', import.meta.url);
const node = await startNode<typeof machine>({ directory, machine: module, logger, snapshotLogBytes: 0 });

/** Resolves with the processor time of one call, in microseconds. */
async function measure({ sampled, command, calls }: (typeof SUBJECTS)[number]): Promise<number> {
  if (sampled !== null)
    new NodeTracerProvider({ sampler: new TraceIdRatioBasedSampler(sampled) }).register({ propagator: null });
  const before = process.cpuUsage();
  const caller = async (): Promise<void> => {
    for (let done = 0; done < calls; done += IN_FLIGHT) await node.commands[command](undefined, OPTIONS);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, caller));
  const { user, system } = process.cpuUsage(before);
  trace.disable();
  context.disable();
  return (user + system) / calls;
}

try {
  await node.ready();
  const results = await inTurn(SUBJECTS, { rounds: roundsAsked(9), alternates: true }, measure);
  for (const [at, { name }] of SUBJECTS.entries()) {
    const ratio = medianRatio(results[at]!, results[0]!);
    console.log(`${name}: ${median(results[at]!)!.toFixed(1)} µs a call, ${ratio.toFixed(2)} ×`);
  }
} finally {
  await node.stop();
  await rm(directory, { recursive: true });
}
