#!/usr/bin/env node
/**
 * `npm run bench -- NAME` and `npm run e2e -- NAME`: builds the checkout, then runs the program of this name with the
 * remaining arguments. Without a known name it lists the names.
 */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { ROOT } from './steps.mjs';

/** For each npm script: name, file under dist/, and what it does. */
const PROGRAMS = {
  bench: [
    ['readme', 'bench/readme.js', 'the table of README.md'],
    ['failover', 'bench/failover.js', 'how long writes stop when the leader is killed or frozen'],
    ['tls', 'bench/tls.js', 'what TLS costs of the throughput'],
    ['archive', 'bench/archive.js', 'what an archive costs of the throughput'],
    ['redis', 'bench/redis.js', 'Redis behind the log, beside a plain Redis that fsyncs every write'],
    ['streams', 'bench/streams.js', 'appends to named logs, beside the reference server and plain propose'],
    ['sick-scribe', 'bench/sick-scribe.js', 'what a stalled or full scribe costs, beside a dead one (as root)'],
    ['growing', 'bench/growing.js', 'what the disk gets of a growing log, and how fast, beside fio'],
    ['restore', 'bench/restore.js', 'how fast a new worker restores a snapshot'],
    ['chunks', 'bench/chunks.js', 'writing and reading a snapshot in chunks, beside one in a single blob'],
    ['catch-up', 'bench/catch-up.js', 'how fast an old named log is read, and what that costs small appends'],
    ['new-scribe', 'bench/new-scribe.js', 'how fast a blank scribe catches up, beside the disk and the link'],
    ['verified-load', 'bench/verified-load.js', 'what verification costs the load generator of `stress`'],
    ['batches', 'bench/batches.js', 'how fast small records are read in batches, beside one by one'],
    ['follow', 'bench/follow.js', 'how long after its writer a follower of a quiet named log has a record'],
    ['typed', 'bench/typed.js', 'a typed state machine beside one of bytes, with a large state, and with idle timers'],
    ['large-state', 'bench/large-state.js', 'snapshots, memory and restart of a large typed state, beside a plain Map'],
    ['store', 'bench/store.js', 'the state of a typed machine with a million entries, beside a plain Map'],
    ['start', 'bench/start.js', 'the processor time of --help, status and an import, beside another build'],
    ['node-start', 'bench/node-start.js', 'the time until a new or restarted node answers, beside another build'],
    ['prepared', 'bench/prepared.js', 'appends to segments that were prepared while idle, beside fresh segments'],
    [
      'shard-writes',
      'bench/shard-writes.js',
      'bytes to the disk for large records in 8 shards with different retention',
    ],
    ['shared-fsync', 'bench/shared-fsync.js', 'the rate and the flushes of 16 shards, beside 16 separate clusters'],
    ['embedded', 'bench/embedded.js', 'what the thread of startNode adds to a call'],
    ['hand-over', 'bench/hand-over.js', "a batch's round trip to the state machine's thread, beside a bare message"],
    ['shards', 'bench/shards.js', 'eight shards beside one, and a shard beside one that hangs, is full or recovers'],
    ['idle-shards', 'bench/idle-shards.js', 'the processor time and memory of an idle shard, beside a whole node'],
    ['keys', 'bench/keys.js', 'refusals and memory under ten minutes of calls with idempotency keys'],
    ['freeze', 'bench/freeze.js', 'snapshots of frozen keys, timers and logs: the second beside the first'],
    ['tracing', 'bench/tracing.js', 'what tracing and context.log add to a typed command'],
    ['micro', 'bench/micro.js', 'the code that runs for each batch or entry'],
  ],
  e2e: [
    ['fleet', 'test/e2e/fleet/main.js', 'fleet, bench, tune and stress on three hosts in namespaces (as root)'],
    ['fleet-hosts', 'test/e2e/fleet/hosts-main.js', 'three fresh hosts with sshd, to try by hand (as root)'],
    ['manual', 'test/e2e/manual/main.js', "the manual's shell commands, on hosts in namespaces (as root)"],
    ['own-machine', 'test/e2e/own-machine/main.js', 'bench and stress with --machine, also under faults'],
    ['node-upgrade', 'test/e2e/node-upgrade/main.js', 'a cluster under load, from Node.js 20 to 24 to 26'],
    ['pods', 'test/e2e/pods/main.js', 'the Helm chart in namespaces, started 50 times with wiped volumes (as root)'],
    ['upgrade', 'test/e2e/upgrade/main.js', 'a running cluster, from another version to this one and back'],
  ],
};

const [script, wanted] = process.argv.splice(2, 2);
const [, file] = PROGRAMS[script].find(([name]) => name === wanted) ?? [];
if (file === undefined) {
  const lines = PROGRAMS[script].map(([name, , summary]) => `  ${name.padEnd(16)} ${summary}`);
  console.error(`usage: npm run ${script} -- NAME [ARGUMENT …]\n${lines.join('\n')}`);
  process.exit(2);
}
const setup = spawnSync(process.execPath, [join(ROOT, 'scripts', 'setup.mjs')], { stdio: 'inherit' });
if (setup.status !== 0) process.exit(1);
await import(pathToFileURL(join(ROOT, 'dist', file)).href);
