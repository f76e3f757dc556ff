/**
 * A stand-in for a worker, without a cluster. It orders commands and applies them to the real key-value store in this
 * process. It answers in a later turn of the event loop, so that callers have to wait as they would for a real log.
 */

import { setImmediate } from 'node:timers/promises';
import createKeyValueStore from '../../../src/apps/kv/machine.ts';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { isScriptoriumError, ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import { checkCommands } from '../../../src/node/client/commands.ts';
import type { ProposeOptions } from '../../../src/node/client/log-service.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { madeUpWorker } from '../../harness/made-up-status.ts';

export class OrderedLog {
  readonly alarms = new Alarms(silentLogger);
  readonly #machine = createKeyValueStore();
  #index = 0;
  /** While this is set, every call fails with this error before it takes effect. */
  failure: ScriptoriumError | null = null;
  /** Whether the leader's memory is full. */
  isFull = false;
  /** The calls so far, in order: the size of each proposed batch, and 'read' for each query. */
  readonly calls: (number | 'read')[] = [];
  /** Every entry, in log order. */
  readonly entries: Uint8Array[] = [];

  status = () => madeUpWorker({ workerId: 'w1', role: 'leader', term: 7 });

  async proposeBatch(
    commands: readonly Uint8Array[],
    options?: ProposeOptions,
  ): Promise<{ firstIndex: number; results: readonly (Uint8Array | Error)[] }> {
    checkCommands(commands);
    this.calls.push(commands.length);
    await setImmediate();
    if (this.failure !== null) throw this.failure;
    if (this.isFull && options?.evenIfFull !== true) throw new ScriptoriumError('MEMORY_FULL', 'full');
    const firstIndex = this.#index + 1;
    const results = commands.map((command) => this.#apply(command));
    await setImmediate();
    return { firstIndex, results };
  }

  async read(query: Uint8Array): Promise<Uint8Array> {
    this.calls.push('read');
    await setImmediate();
    if (this.failure !== null) throw this.failure;
    try {
      return this.#machine.read(query);
    } catch (error) {
      throw isScriptoriumError(error) ? error : new ScriptoriumError('COMMAND_FAILED', (error as Error).message);
    }
  }

  #apply(command: Uint8Array): Uint8Array | Error {
    this.#index++;
    this.entries.push(command);
    try {
      const context = new Entry(this.#index, 1, 1);
      return this.#machine.apply(command, context) ?? new Uint8Array(0);
    } catch (error) {
      return new ScriptoriumError('COMMAND_FAILED', (error as Error).message);
    }
  }
}
