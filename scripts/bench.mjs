#!/usr/bin/env node
/**
 * `npm run bench -- NAME`: builds the checkout, then runs the benchmark of this name with the remaining arguments.
 * Without a known name it lists the names.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT } from './steps.mjs';

/** The name of each program in bench/, and what it measures. */
const BENCHMARKS = [
  ['readme', 'the table of README.md'],
  ['against', 'the loads of `scriptorium bench`, repeated on etcd, Redis or an embedded database'],
  ['failover', 'how long writes stop when the leader is killed or frozen'],
  ['tls', 'what TLS costs of the throughput'],
  ['archive', 'what an archive costs of the throughput'],
  ['redis', 'Redis behind the log, beside a plain Redis that fsyncs every write'],
  ['streams', 'appends to named logs, beside the reference server and plain propose'],
  ['sick-scribe', 'what a stalled or full scribe costs, beside a dead one (as root)'],
  ['starved', 'which limit `bench` names when one resource is starved (as root)'],
  ['growing', 'what the disk gets of a growing log, and how fast, beside fio'],
  ['restore', 'how fast a new worker restores a snapshot'],
  ['chunks', 'writing and reading a snapshot in chunks, beside one in a single blob'],
  ['catch-up', 'how fast an old named log is read, and what that costs small appends'],
  ['new-scribe', 'how fast a blank scribe catches up, beside the disk and the link'],
  ['verified-load', 'what verification costs the load generator of `stress`'],
  ['batches', 'how fast small records are read in batches, beside one by one'],
  ['follow', 'how long after its writer a follower of a quiet named log has a record'],
  ['typed', 'a typed state machine beside one of bytes, with a large state, and with idle timers'],
  ['large-state', 'snapshots, memory and restart of a large typed state, beside a plain Map'],
  ['store', 'the state of a typed machine with a million entries, beside a plain Map'],
  ['start', 'the processor time of --help, status and an import, beside another build'],
  ['node-start', 'the time until a new or restarted node answers, beside another build'],
  ['prepared', 'appends to segments that were prepared while idle, beside fresh segments'],
  ['shard-writes', 'bytes to the disk for large records in 8 shards with different retention'],
  ['shared-fsync', 'the rate and the flushes of 16 shards, beside 16 separate clusters'],
  ['embedded', 'what the thread of startNode adds to a call'],
  ['hand-over', "a batch's round trip to the state machine's thread, beside a bare message"],
  ['shards', 'eight shards beside one, and a shard beside one that hangs, is full or recovers'],
  ['idle-shards', 'the processor time and memory of an idle shard, beside a whole node'],
  ['keys', 'refusals and memory under ten minutes of calls with idempotency keys'],
  ['freeze', 'snapshots of frozen keys, timers and logs: the second beside the first'],
  ['tracing', 'what tracing and context.log add to a typed command'],
  ['micro', 'the code that runs for each batch or entry'],
];

const [wanted] = process.argv.splice(2, 1);
if (!BENCHMARKS.some(([name]) => name === wanted)) {
  const lines = BENCHMARKS.map(([name, summary]) => `  ${name.padEnd(16)} ${summary}`);
  console.error(`usage: npm run bench -- NAME [ARGUMENT …]\n${lines.join('\n')}`);
  process.exit(2);
}
const setup = spawnSync(process.execPath, [join(ROOT, 'scripts', 'setup.mjs')], { stdio: 'inherit' });
if (setup.status !== 0) process.exit(1);
const folder = wanted === 'redis' ? 'packages/redis/bench' : 'bench';
await import(pathToFileURL(join(ROOT, 'dist', folder, `${wanted}.js`)).href);
