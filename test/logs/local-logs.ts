/** Named logs without a cluster: one state machine in this process, with a clock that the test moves. */

import type { LogService } from '../../src/client/log-service.ts';
import { ScriptoriumError } from '../../src/errors.ts';
import { NamedLogs } from '../../src/logs/client/named-logs.ts';
import createNamedLogs from '../../src/logs/state/machine.ts';
import { Entry } from '../../src/machine/entry.ts';

export class LocalLogs {
  #machine = createNamedLogs();
  now = 1000;
  /** Number of commands so far. */
  index = 0;
  /** Whether the leader's memory is full. */
  isFull = false;
  readonly logs: NamedLogs;

  constructor() {
    const service: Partial<LogService> = {
      propose: async (command, options) => {
        if (this.isFull && options?.evenIfFull !== true) throw new ScriptoriumError('MEMORY_FULL', 'full');
        return { index: this.index + 1, result: this.apply(command) };
      },
      read: async (query) => new Uint8Array(this.#machine.read(query)),
    };
    this.logs = new NamedLogs(service as LogService);
  }

  apply(command: Uint8Array): Uint8Array {
    const context = new Entry(++this.index, 1, this.now);
    try {
      return this.#machine.apply(command, context) as Uint8Array;
    } catch (cause) {
      throw new ScriptoriumError('COMMAND_FAILED', (cause as Error).message, { cause });
    }
  }

  snapshot(): Buffer {
    return Buffer.concat([...this.#pieces()].flatMap((piece) => [Buffer.from(`${piece.length} `), piece]));
  }

  /** Goes on with a new state machine from a snapshot of the old one. */
  restart(): void {
    const pieces = this.#pieces();
    this.#machine = createNamedLogs();
    this.#machine.restore?.(pieces);
  }

  #pieces(): Uint8Array[] {
    return Array.from(this.#machine.snapshot?.() ?? [], (piece) => new Uint8Array(piece));
  }
}
