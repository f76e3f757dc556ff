/** `ReplicatedLog`, the shortest way to a log that survives the loss of a host. It is a node and one of its named logs. */

import type { NamedLog } from '../apps/logs/client/named-log.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { checkArgument, OBJECT, SIGNAL } from '../base/options.ts';
import { lazily, retry } from '../base/shortage.ts';
import type { EmbeddedNode } from './node.ts';
import { type NodeOptions, startNode } from './start-node.ts';

/** The main entry point loads no application until one is used. */
const importNamedLogs = lazily(() => import('../apps/logs/module.ts'));

/** The name under which `node.logs`, a `Client` and the command line find the log. */
const LOG_NAME = 'main';
const MACHINE_OPTIONS = ['machine', 'machines', 'settings'] as const;

/** Options of `ReplicatedLog.open`: those of `startNode`, without any that concern a state machine. */
export interface ReplicatedLogOptions extends Omit<NodeOptions, (typeof MACHINE_OPTIONS)[number]> {
  /** An abort ends the wait for the peers. The node then stops, and `open` rejects. */
  readonly signal?: AbortSignal;
}

/** The named log `main` of a node that runs in this process. It is a `Log`, as `DurableLog` is. */
export interface ReplicatedLog extends NamedLog, AsyncDisposable {
  /** The node, for its events, its health, its members and further logs (`node.logs`). */
  readonly node: EmbeddedNode;
  /**
   * Refuses further calls with CLOSED, and ends all iterations of `follow`. Then waits for the earlier appends and
   * truncations, and stops the node. A snapshot or an import that is not finished may fail with CLOSED. To let running
   * handlers finish their calls of this log, call `node.stop()` instead.
   * @example await log.close();
   */
  close(): Promise<void>;
}

/** Opens a log that survives the loss of a host. See docs/guides/replicated-log.md. */
export const ReplicatedLog = {
  /**
   * Starts a node, and resolves with its log when the cluster answers. The same call forms a cluster, joins it, restarts
   * a node, or replaces a lost disk. Without `peers`, the node is a cluster of one, which others can join later.
   *
   * The call waits for the peers without a deadline, and logs what it waits for. So to run several nodes in one program,
   * open them together, with `Promise.all`.
   * @example
   *   await using log = await ReplicatedLog.open({ directory: 'data', address: '127.0.0.1:7100' });
   *   const index = await log.append(Buffer.from('order 1'));
   * @throws BAD_OPTION, PORT_IN_USE, ADDRESS_UNAVAILABLE, LOCKED, NOT_BUILT, RESOURCE_EXHAUSTED; WRONG_IDENTITY for the
   * directory of a `DurableLog`; DEADLINE_BEFORE_SEND if `signal` is aborted.
   */
  async open(options: ReplicatedLogOptions): Promise<ReplicatedLog> {
    checkArgument('options', options, OBJECT);
    const { signal, ...nodeOptions } = options;
    if (signal !== undefined) checkArgument('signal', signal, SIGNAL);
    for (const name of MACHINE_OPTIONS)
      if (name in options)
        throw new ScriptoriumError(
          'BAD_OPTION',
          `a replicated log has no option \`${name}\`; use \`startNode\` for that`,
        );
    const { NAMED_LOGS } = await retry(importNamedLogs);
    const node = await startNode({ ...nodeOptions, machine: NAMED_LOGS });
    try {
      await node.ready(signal === undefined ? {} : { signal });
    } catch (error) {
      await node.stop();
      throw error;
    }
    const log = node.logs.log(LOG_NAME);
    const closing = new AbortController();
    log.closeOn(closing.signal);
    const close = (): Promise<void> => {
      closing.abort();
      return node.stop();
    };
    return Object.assign(log, { node, close, [Symbol.asyncDispose]: close });
  },
};
