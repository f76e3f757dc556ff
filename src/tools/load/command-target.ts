/**
 * Connects the load generator to a cluster. Each call proposes commands through a client, or through a worker in this
 * process.
 */
import type { Applied, AppliedBatch, LogService } from '../../node/client/log-service.ts';
import type { Target } from './load.ts';
import type { Workload } from './workload.ts';

type Service = Pick<LogService, 'propose' | 'proposeBatch'>;

export interface CommandTargetOptions {
  /** Where the calls go. A function chooses that for each call, by the sequence number of the call's first command. */
  readonly service: Service | ((firstSequence: number) => Service);
  /** Makes the commands. */
  readonly command: Workload;
  /** Number of commands in each call. */
  readonly batch: number;
  /**
   * Called for every acknowledged call.
   * @param firstIndex - The log index of the call's first command.
   * @param firstSequence - The number that the load generator gave to that command.
   */
  readonly onAcknowledged?: (firstIndex: number, firstSequence: number, count: number) => void;
}

export function commandTarget(options: CommandTargetOptions): Target<Applied | AppliedBatch> {
  const { service, command, batch, onAcknowledged } = options;
  return {
    caller() {
      // Each caller reuses its buffers for all its calls, so that the load generator itself stays cheap.
      const commands = Array.from({ length: batch }, () => command(0));
      const [only] = commands;
      return (first) => {
        for (let at = 0; at < batch; at += 1) command(first + at, commands[at]);
        const chosen = typeof service === 'function' ? service(first) : service;
        return batch === 1 && only ? chosen.propose(only) : chosen.proposeBatch(commands);
      };
    },
    acknowledged(answer, first) {
      const index = firstIndexOf(answer);
      onAcknowledged?.(index, first, batch);
    },
  };
}

/** Returns the log index of the first command. Throws the error of a command that failed. */
function firstIndexOf(answer: Applied | AppliedBatch): number {
  if ('index' in answer) return answer.index;
  const failed = answer.results.find((result) => result instanceof Error);
  if (failed !== undefined) throw failed;
  return answer.firstIndex;
}
