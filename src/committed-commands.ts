/** The public function `committedCommands`. Its code is imported on the first call, to keep imports fast. */
import { interruptible, untilAborted } from './base/interruptible.ts';
import { checkArgument, OBJECT, SIGNAL } from './base/options.ts';
import { lazily, retry } from './base/shortage.ts';
import type { CommittedCommand, CommittedOptions } from './ops/operator/control/committed-commands.ts';

const importFeed = lazily(() => import('./ops/operator/control/committed-commands.ts'));
const importByPeers = lazily(() => import('./ops/bootstrap/feed-by-peers.ts'));

/**
 * Yields each command that took effect, once and in order. As an exception, it also yields commands that an operator
 * has told the workers to skip.
 *
 * The feed puts no load on the workers. It reads from the scribes, and reads dropped entries from the archive.
 * Name the cluster by `peers` and `secret`, or by `clusterId` and `scribes`.
 * To continue later, remember the `index` of the last command, and pass `index + 1` as `from`.
 * @example
 *   const where = { clusterId: cluster.clusterId, scribes: ['127.0.0.1:7101'] };
 *   for await (const { index, command } of committedCommands({ ...where, from: 100 })) console.log(index, command);
 * @throws RANGE_GONE if wanted commands have been dropped, or if a restore has lost the entry before `from`;
 * UNREACHABLE, CORRUPT, FORBIDDEN, WRONG_CLUSTER, BAD_OPTION, BAD_CERTIFICATE; and whatever `onSnapshot` throws.
 */
export function committedCommands(options: CommittedOptions): AsyncGenerator<CommittedCommand, void, undefined> {
  return interruptible((ended) => feedUntil(options, ended));
}

async function* feedUntil(options: CommittedOptions, ended: AbortSignal): AsyncGenerator<CommittedCommand, void> {
  checkArgument('options', options, OBJECT);
  if (options.signal !== undefined) checkArgument('signal', options.signal, SIGNAL);
  const { peers } = options;
  const feed =
    peers === undefined
      ? (await retry(importFeed)).committedCommands
      : (await retry(importByPeers)).feedByPeers.bind(null, peers);
  yield* untilAborted([ended, options.signal], (signal) => feed({ ...options, signal }));
}
