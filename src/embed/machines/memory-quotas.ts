/**
 * Divides the memory of a process among the shards of its named machines.
 *
 * A single state machine may grow until its process is nearly full. With several shards, the growth of one would then
 * make all refuse commands. So each shard has a quota for its heap and buffers, and answers MEMORY_FULL at three quarters
 * of that quota. The default quotas are small enough for all shards to be full at once, even while each has a second copy
 * of its state for a snapshot.
 */
import type { ResourceLimits } from 'node:worker_threads';
import { FIRST_MACHINE_SHARE } from '../../node/machine/memory/process-memory.ts';
import type { ServedMachine } from './messages.ts';

const MEBIBYTE = 1024 * 1024;
/** What the two threads of a shard take before it has any state, rounded up. */
const THREAD_BYTES = 50 * MEBIBYTE;
/** The default is never smaller, because named logs alone may keep 16 MiB of records, and V8 needs room for garbage. */
const MIN_DEFAULT_BYTES = 64 * MEBIBYTE;
/** The largest heap that V8 gives a thread by default. Collecting the garbage of a larger heap takes seconds. */
const MAX_DEFAULT_BYTES = 4096 * MEBIBYTE;

export interface MemoryQuota {
  readonly memoryBytes: number;
  readonly resourceLimits: ResourceLimits;
}

export interface MemoryPlan {
  /** The limits for each shard of each machine, in the order of the machines. */
  readonly quotas: readonly MemoryQuota[];
  /** The sum of the quotas that the process can honour. */
  readonly budgetBytes: number;
  /** The sum of the quotas of all served shards. */
  readonly promisedBytes: number;
}

type Wish = Pick<ServedMachine, 'shards' | 'only' | 'memoryBytes'>;

const countOf = ({ shards, only }: Wish): number => only?.length ?? shards;
const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

/**
 * @param limitBytes The memory limit of the process.
 * @param hasFirstMachine Whether shard 0 has a state machine in this process. Half of the budget is then left to it.
 */
export function planMemory(machines: readonly Wish[], limitBytes: number, hasFirstMachine: boolean): MemoryPlan {
  const freeBytes = Math.max(0, limitBytes - THREAD_BYTES * sum(machines.map(countOf)));
  const budgetBytes = Math.floor(freeBytes * (1 / 2 - (hasFirstMachine ? FIRST_MACHINE_SHARE : 0)));
  const givenBytes = sum(machines.map((machine) => countOf(machine) * (machine.memoryBytes ?? 0)));
  const others = sum(machines.filter(({ memoryBytes }) => memoryBytes === undefined).map(countOf));
  const partBytes = Math.floor((budgetBytes - givenBytes) / Math.max(1, others));
  const defaultBytes = Math.min(MAX_DEFAULT_BYTES, Math.max(MIN_DEFAULT_BYTES, partBytes));
  const quotas = machines.map(({ memoryBytes = defaultBytes }) => {
    // The heap's own limit ends a command that allocates without bound. It is well above the quota, so that a state
    // still loads after further machines have made the default quota smaller.
    const heapBytes = Math.max(2 * memoryBytes, Math.min(MAX_DEFAULT_BYTES, budgetBytes / 2));
    return { memoryBytes, resourceLimits: { maxOldGenerationSizeMb: Math.ceil(heapBytes / MEBIBYTE) } };
  });
  return { quotas, budgetBytes, promisedBytes: givenBytes + others * defaultBytes };
}
