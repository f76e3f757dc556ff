/** The public function `startNode`. The node's code (launch.ts) is imported on the first call, to keep imports fast. */

import type { MachineType } from '../apps/typed/client/machine-client.ts';
import type { SettingsOf, SettingsOption } from '../apps/typed/format/definition.ts';
import type { Logger } from '../base/log.ts';
import { lazily, retry } from '../base/shortage.ts';
import { installedFile } from './installed.ts';
import type { CheckedMachines, EmbeddedMachines, MachineOption, NamedMachines } from './machines/types.ts';
import type { EmbeddedNode } from './node.ts';
import type { NodeSettings } from './servers.ts';

// This import is hidden from bundlers on purpose. A node must run from the package's installed files, because its
// threads load those files.
const importLaunch = lazily(() => import(/* webpackIgnore: true */ installedFile('embed/launch.js').href));

/** Options of `startNode`. */
export interface NodeOptions<
  Of extends MachineType = MachineType,
  Machines extends NamedMachines = Record<never, never>,
> extends Omit<NodeSettings, 'machine'> {
  /**
   * The state machine, which must be in a module of its own. Pass the machine as imported from that module, the
   * module's file URL, or the output of `scriptorium build`. You can also pass an options object such as `NAMED_LOGS`,
   * whose field `module` is one of those three.
   * @defaultValue none, for a node that is only a scribe, or that has only `machines`
   */
  readonly machine?: MachineOption<Of>;
  /**
   * Further state machines, by name. Each has its own log and its own leader, or with `shards` several of each. A machine
   * that the cluster lacks is created. A machine that is left out is not deleted. Call them through `node.machines`. No
   * command spans two machines or two shards. See docs/guides/shards.md.
   * @defaultValue none
   */
  readonly machines?: Machines;
  /**
   * The values that the state machine reads as `settings`, such as a price: a plain object of JSON values, at most 16
   * KiB. They are stored in the log with the code, so they must not contain secrets. To change them, restart all nodes
   * with the new settings, which are then deployed like new code. `startNode` rejects with BAD_OPTION if the machine's
   * schema refuses them.
   * @defaultValue `{}`
   */
  readonly settings?: SettingsOf<Of> | undefined;
  /**
   * Receives the node's log messages, in the application's thread. The node never waits for the logger.
   * @defaultValue a pino logger, which writes warnings and errors to standard error
   */
  readonly logger?: Logger;
}

/**
 * Starts a scribe and a worker in a thread of this process. The same call forms a cluster, joins it, restarts a node,
 * or replaces a lost disk.
 *
 * `startNode` resolves once the port listens, and does not wait for peers. To wait for them, call `node.ready()`. A
 * command or query also waits for them, until its deadline. If a node without peers is restarted with new code,
 * `startNode` waits up to 30 s for that code to be deployed before it resolves. If the process that this one replaces
 * still holds the port or the directory, `startNode` first waits for it (`predecessorWaitMillis`).
 * @example
 *   const node = await startNode({ directory: 'data', address: '127.0.0.1:7100', machine });
 *   await node.commands.hold({ seat: 'A1', user: 'ada' });
 * @throws BAD_OPTION, PORT_IN_USE, ADDRESS_UNAVAILABLE, LOCKED, NOT_BUILT, RESOURCE_EXHAUSTED; STATE_MACHINE_FAILED if
 * the module cannot be bundled. Later failures are emitted as the node's event `error`.
 */
export async function startNode<
  Of extends MachineType = MachineType,
  Machines extends NamedMachines = Record<never, never>,
>(
  options: NodeOptions<Of, Machines> &
    SettingsOption<NoInfer<Of>> & { readonly machines?: NoInfer<CheckedMachines<Machines>> },
): Promise<EmbeddedNode<Of, EmbeddedMachines<Machines>>> {
  const { launch } = await retry(importLaunch);
  return await launch(options);
}
