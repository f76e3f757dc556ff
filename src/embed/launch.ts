/** The implementation of `startNode`: checks the options, bundles the state machine, and starts the node's thread. */

import { ScriptoriumError } from '../base/errors.ts';
import type { Logger } from '../base/log.ts';
import { checkArgument, LOGGER, OBJECT } from '../base/options.ts';
import { checkServerRuntime } from '../base/runtime.ts';
import { retry, throwIfShortage } from '../base/shortage.ts';
import { stderrLogger } from './channel/output.ts';
import { sourceOf } from './machine-source.ts';
import { EmbeddedNode } from './node.ts';
import { NodeThread } from './node-thread.ts';
import type { NodeOptions } from './start-node.ts';

export async function launch(options: NodeOptions): Promise<EmbeddedNode> {
  checkArgument('options', options, OBJECT);
  const { machine, settings: machineSettings, logger, ...settings } = options;
  if (logger !== undefined) checkArgument('logger', logger, LOGGER);
  if (machineSettings !== undefined && machine === undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'settings: this option requires a state machine; pass `machine` too, or leave out `settings`',
    );
  const secrets = [settings.secret, settings.previousSecret];
  const source = machine === undefined ? null : await sourceOf(machine, secrets, machineSettings);
  checkServerRuntime();
  const log = detached(logger ?? stderrLogger(settings.address));
  // Each attempt has a new thread, because a thread never repeats an import that has failed.
  const attempt = async (): Promise<EmbeddedNode> => {
    const thread = new NodeThread(settings, source, log);
    const node = new EmbeddedNode(thread, log);
    await thread.started;
    return node;
  };
  return await retry(attempt).catch((cause: unknown) => {
    throwIfShortage('the node cannot be started', cause);
    throw cause;
  });
}

/**
 * Wraps the application's logger so that each call runs in its own microtask. If the logger throws, the error becomes
 * an uncaught exception, and does not interrupt the node's code.
 */
function detached(log: Logger): Logger {
  const at = (level: keyof Logger) => (fields: object, message: string) =>
    queueMicrotask(() => log[level](fields, message));
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}
