/**
 * Named logs without a cluster. The real client, server and state machine run in this process, and each command is
 * applied as soon as it is proposed. The log's time is `now`, which the test advances. Nothing is flushed, because the
 * server never leads.
 */

import { NamedLogs } from '../../../src/apps/logs/client/named-logs.ts';
import { Sender } from '../../../src/apps/logs/client/sender.ts';
import { GROUP_QUERY } from '../../../src/apps/logs/format/groups.ts';
import { encodeOperation, OPERATION } from '../../../src/apps/logs/format/operations.ts';
import { QUERY } from '../../../src/apps/logs/format/queries.ts';
import type { LogHost } from '../../../src/apps/logs/server/host.ts';
import { LogServer } from '../../../src/apps/logs/server/server.ts';
import { flushThresholdsOf } from '../../../src/apps/logs/server/tiers/flush-thresholds.ts';
import createNamedLogs from '../../../src/apps/logs/state/machine.ts';
import { Alarms } from '../../../src/base/alarms/alarms.ts';
import { systemClock } from '../../../src/base/clock.ts';
import { ScriptoriumError } from '../../../src/base/errors.ts';
import { silentLogger } from '../../../src/base/log.ts';
import type { LogService } from '../../../src/node/client/log-service.ts';
import type { BuiltInStateMachine } from '../../../src/node/machine/built-in-contract.ts';
import type { StateMachineFactory } from '../../../src/node/machine/contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import { MemoryDataBlobs } from './memory-data-blobs.ts';

/** Returns a command that has its records inside, so that they go to the log's tail. */
export const appendToTail = (log: string, records: readonly Uint8Array[]): Uint8Array =>
  encodeOperation({ kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records });

export class LocalLogs {
  readonly #create: StateMachineFactory;
  #machine: BuiltInStateMachine;
  now = 1000;
  /** The index of the last entry. */
  index = 0;
  /** Whether the leader's memory is full. */
  isFull = false;
  /** The number of queries that the state machine has answered, without those for the summary and the catalog. */
  asked = 0;
  readonly dataBlobs = new MemoryDataBlobs();
  readonly logs: NamedLogs;
  readonly service: LogService;
  server: LogServer;

  constructor(create: StateMachineFactory = createNamedLogs) {
    this.#create = create;
    this.#machine = create(undefined);
    const service: Partial<LogService> = {
      propose: async (command, options) => {
        if (this.isFull && options?.evenIfFull !== true) throw new ScriptoriumError('MEMORY_FULL', 'full');
        const result = this.apply(command, options?.outOfLineValue);
        return { index: this.index, result };
      },
      proposeBatch: async (commands) => ({
        firstIndex: this.index + 1,
        results: commands.map((command) => this.apply(command)),
      }),
      read: async (query, { deadlineMillis = 5000, signal } = {}) =>
        await (this.server.read(query, { timeoutMillis: deadlineMillis, signal }) ?? this.#read(query)),
    };
    this.service = service as LogService;
    this.logs = new NamedLogs(this.service);
    this.server = this.#serve();
  }

  readonly #read = async (query: Uint8Array): Promise<Uint8Array> => {
    if (query[0] !== QUERY.sizes && query[0] !== GROUP_QUERY.lagging && query[0] !== QUERY.catalog) this.asked++;
    return new Uint8Array(this.#machine.read(query));
  };

  #serve(): LogServer {
    const host: Partial<LogHost> = {
      read: this.#read,
      readApplied: this.#read,
      readHint: this.#read,
      barrier: () => Promise.resolve(),
      sender: new Sender(this.service, {}),
      dataBlobs: this.dataBlobs,
      flushing: flushThresholdsOf(undefined),
      isLeader: () => false,
      resumeWrites() {},
      loggedMillis: () => this.now,
      setLoggedTimer: systemClock.setTimer,
      logger: silentLogger,
      signal: new AbortController().signal,
    };
    return new LogServer({ ...host, alarms: new Alarms(silentLogger) } as LogHost);
  }

  apply(command: Uint8Array, outOfLineValue?: Uint8Array): Uint8Array {
    if (outOfLineValue !== undefined) this.server.outOfLineValues.check?.(command, outOfLineValue);
    const place = outOfLineValue && this.dataBlobs.place(this.#machine, this.index + 1, outOfLineValue, this.now);
    const context = new Entry(++this.index, 1, this.now, place);
    try {
      return this.#machine.apply(command, context) as Uint8Array;
    } catch (cause) {
      throw new ScriptoriumError('COMMAND_FAILED', (cause as Error).message, { cause });
    } finally {
      this.server.applied(this.#machine.report?.().logs ?? '');
    }
  }

  ask(query: Uint8Array): Uint8Array {
    return this.#machine.read(query);
  }

  snapshot(): Buffer {
    return Buffer.concat([...this.pieces()].flatMap((piece) => [Buffer.from(`${piece.length} `), piece]));
  }

  /** Replaces the state machine by a new one that is restored from a snapshot, and restarts the server. */
  restart(pieces = this.pieces()): void {
    this.#machine = this.#create(undefined);
    this.#machine.restore?.(pieces);
    this.server.stop();
    this.server = this.#serve();
  }

  /** Takes a backup, and returns a function that simulates a restore of the cluster from that backup. */
  backUp(): (holds?: boolean) => void {
    const pieces = this.pieces();
    const lastIndex = this.index;
    return (holds = false) => {
      this.restart(pieces.map((piece) => piece.slice()));
      this.index += 2 ** 32;
      this.#machine.clusterRestored?.({ lastIndex, holds }, new Entry(this.index, 1, this.now));
    };
  }

  pieces(): Uint8Array[] {
    return Array.from(this.#machine.snapshot?.() ?? [], (piece) => new Uint8Array(piece));
  }
}
