/** One node of bench/idle-shards.ts. It sends a message when it is ready, and answers each message with its usage. */
import { silentLogger } from '../../src/base/log.ts';
import { startNode } from '../../src/index.ts';

export interface IdleNode {
  readonly directory: string;
  readonly address: string;
  readonly peers: readonly string[];
  readonly secret: string;
  readonly shards: number;
}

export interface Usage {
  readonly processorMillis: number;
  readonly residentBytes: number;
}

process.on('disconnect', () => process.exit());
const { shards, ...options }: IdleNode = JSON.parse(process.argv[2]!);
const machine = new URL('machine.js', import.meta.url);
const machines = shards > 0 && { machines: { idle: { machine, shards } } };
const node = await startNode({ ...options, machine, ...machines, logger: silentLogger });
await node.ready();
process.on('message', () => {
  const { user, system } = process.cpuUsage();
  process.send!({ processorMillis: (user + system) / 1000, residentBytes: process.memoryUsage.rss() } satisfies Usage);
});
process.send!('ready');
