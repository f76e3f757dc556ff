/** The implementation of `startNode`: checks the options, starts the node's thread, and bundles the state machine. */

import type { MachineType } from '../apps/typed/client/machine-client.ts';
import { ScriptoriumError } from '../base/errors.ts';
import { type Logger, writeLine } from '../base/log.ts';
import { checkArgument, LOGGER, OBJECT } from '../base/options.ts';
import { checkServerRuntime } from '../base/runtime.ts';
import { lazily, retry, throwIfShortage } from '../base/shortage.ts';
import { expectedOf, sourceOf } from './machine-source.ts';
import type { NamedMachines } from './machines/types.ts';
import type { EmbeddedNode } from './node.ts';
import { NodeThread } from './node-thread.ts';
import type { NodeOptions } from './start-node.ts';
import { exitIfUnhandled } from './unhandled.ts';

const importNode = lazily(() => import('./node.ts'));
const importLogger = lazily(() => import('./default-logger.ts'));
const importOptions = lazily(() => import('./machines/options.ts'));
const importHandles = lazily(() => import('./machines/handles.ts'));

export function launch(options: NodeOptions<MachineType, NamedMachines>): Promise<EmbeddedNode> {
  return start(options).catch((error: unknown) => {
    exitIfUnhandled(error);
    throw error;
  });
}

async function start(options: NodeOptions<MachineType, NamedMachines>): Promise<EmbeddedNode> {
  checkArgument('options', options, OBJECT);
  const { machine, machines = {}, settings: machineSettings, logger, ...settings } = options;
  if (logger !== undefined) checkArgument('logger', logger, LOGGER);
  checkArgument('machines', machines, OBJECT);
  const hasMachines = Object.keys(machines).length > 0;
  if (machineSettings !== undefined && machine === undefined)
    throw new ScriptoriumError(
      'BAD_OPTION',
      'settings: this option requires a state machine; pass `machine` too, or leave out `settings`',
    );
  checkServerRuntime();
  const secrets = [settings.secret, settings.previousSecret];
  const log = detached(logger ?? (await retry(importLogger)).defaultLogger(settings.address));
  const expected = machine === undefined ? null : expectedOf(machine);
  const spawn = async (): Promise<NodeThread> => new NodeThread(settings, expected, log);
  const prepare = async () => ({
    source: expected && { ...(await sourceOf(machine, secrets, machineSettings)), isInline: expected.isInline },
    served: hasMachines ? await (await retry(importOptions)).servedMachinesOf(machines, secrets) : [],
    handles: hasMachines ? await retry(importHandles) : undefined,
    ...(await retry(importNode)),
  });
  // The thread is started first, so that it loads its modules while this thread bundles the state machine.
  const unused = [await retry(spawn).catch(explainShortage)];
  const { source, served, handles, EmbeddedNode } = await stoppingOnFailure(unused[0]!, prepare);
  // Each attempt has a new thread, because a thread never repeats an import that has failed.
  const attempt = async (): Promise<EmbeddedNode> => {
    const thread = unused.pop() ?? (await spawn());
    const node = await stoppingOnFailure(thread, () => {
      thread.begin(source, served);
      return new EmbeddedNode(
        thread,
        log,
        handles && ((of) => new handles.MachineHandles(served, thread.hasWorker, of)),
      );
    });
    await thread.started;
    return node;
  };
  return await retry(attempt).catch(explainShortage);
}

async function stoppingOnFailure<Result>(thread: NodeThread, work: () => Result | Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    await thread.stop();
    throw error;
  }
}

function explainShortage(cause: unknown): never {
  throwIfShortage('the node cannot be started', cause);
  throw cause;
}

/**
 * Wraps the application's logger so that each call runs in its own microtask. If the logger cannot write a line even
 * without its fields, the error becomes an uncaught exception, and does not interrupt the node's code.
 */
function detached(log: Logger): Logger {
  const at = (level: keyof Logger) => (fields: object, message: string) =>
    queueMicrotask(() => writeLine(log, level, fields, message));
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}
