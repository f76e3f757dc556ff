/** `demo` (also `npm start`): appends to a replicated log, kills its leader, and checks that no record is lost. */

import { fileURLToPath } from 'node:url';
import { NAMED_LOGS } from '../../../apps/logs/module.ts';
import { probeDisk } from '../../../storage/journal-tools.ts';
import { makeScratchDirectory } from '../../../storage/scratch-directory.ts';
import { type Demonstration, demonstrate } from '../../../tools/bench/demonstration.ts';
import { type LocalCluster, startLocalCluster } from '../../../tools/cluster/local-cluster.ts';
import { defaultScratchParent } from '../../../tools/cluster/scratch.ts';
import { type Disk, diskIn } from '../../../tools/load/hardware.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { abortOnStopSignal } from '../../lifetime.ts';
import { integer } from '../../options/options.ts';
import { transport } from '../../options/server-options.ts';
import { formatCount, formatFailures, formatMicros, formatTable, note, print, runProgress } from '../../output.ts';

const options = {
  seconds: integer({
    description: 'Duration of the load.',
    defaultValue: 10,
    minimum: 2,
    maximum: 3600,
    unit: 'seconds',
  }),
  queueDepth: integer({ description: 'Number of calls in flight.', defaultValue: 512, minimum: 1, maximum: 10_000 }),
  blockSize: integer({
    description: 'Size of each record.',
    defaultValue: 256,
    minimum: 16,
    maximum: 65_536,
    unit: 'bytes',
  }),
  basePort: integer({
    description: 'The servers listen on ports above this one.',
    defaultValue: 7400,
    minimum: 1,
    maximum: 65_300,
    unit: 'port',
  }),
  transport,
};

/** Number of durable writes in the disk probe, which measures the speed of the disk without the cluster. */
const PROBE_WRITES = 300;

function latencyRows({ latencyMicros }: Demonstration['recorded']): (readonly string[])[] {
  const { p50, p90, p99, p999, max } = latencyMicros;
  const named = {
    'latency p50': p50,
    'latency p90': p90,
    'latency p99': p99,
    'latency p99.9': p999,
    'latency max': max,
  };
  return Object.entries(named).map(([name, micros]) => [name, formatMicros(micros)]);
}

/** Prints the measurements. The throughput is also compared with that of the `disk` alone. */
function printResult(
  { recorded, leaderBefore, leaderAfter, acknowledged, found }: Demonstration,
  disk: Disk | null,
): void {
  const { throughput } = recorded;
  const ratio = disk ? `${(throughput / disk.writesPerSecond).toFixed(1)} × one durable write at a time` : '';
  print('');
  print(
    formatTable([
      ['throughput', `${formatCount(throughput)} appends/s`, ratio],
      ...latencyRows(recorded),
      [
        'longest write gap',
        formatMicros(recorded.longestGapMicros),
        `leader ${leaderBefore} killed, ${leaderAfter} leads`,
      ],
      ['calls that failed', formatFailures(recorded.errors)],
      ['acknowledged', formatCount(acknowledged)],
      ['read back', formatCount(found)],
    ]),
  );
}

export const demo = defineCommand({
  name: 'demo',
  examples: ['--seconds 20'],
  options,
  async run(settings) {
    const { seconds, basePort } = settings;
    const signal = abortOnStopSignal();
    const { path: directory, remove } = await makeScratchDirectory(defaultScratchParent());
    const progress = runProgress();
    let cluster: LocalCluster | null = null;
    try {
      cluster = await startLocalCluster({
        directory,
        basePort,
        shape: 'nodes',
        machine: fileURLToPath(NAMED_LOGS.module),
        // Allow buffered writes, so that the demo also runs on a file system without direct I/O.
        settings: { allowBuffered: true, transport: settings.transport },
      });
      note(`a replicated log on 3 nodes, with TLS and fsync, in ${directory}`);
      // Measure the disk with one durable write at a time, which is what an application without group commit gets.
      const disk = diskIn(await probeDisk(directory, PROBE_WRITES));
      const result = await demonstrate({
        ...settings,
        cluster,
        signal,
        onProgress: (recorder, second) => {
          const p99 = recorder.lastSecond?.p99Micros ?? 0; // 0 if nothing was acknowledged
          const tail = p99 === 0 ? '–' : formatMicros(p99);
          progress.update(`${second}/${seconds} s  ${formatCount(recorder.acknowledged)} acknowledged  p99 ${tail}`);
        },
        onKill: (nodeId, pid) => progress.note(`kill -9 ${pid} (node ${nodeId}, the leader)`),
      });
      progress.end();
      printResult(result, disk);
      const { acknowledged, found } = result;
      const lost = acknowledged - found;
      print(lost === 0 ? 'Nothing acknowledged was lost.' : `LOST: ${lost} acknowledged records were not found.`);
      return lost === 0 && acknowledged > 0 ? EXIT.done : EXIT.foundWrong;
    } finally {
      await cluster?.stop();
      await remove();
    }
  },
});
