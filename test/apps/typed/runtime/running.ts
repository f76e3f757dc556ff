/**
 * Runs a typed state machine through its byte-level interface, without a cluster. Passing another `Running` to the
 * constructor starts from that one's snapshot, which simulates a restart, a deploy or a rollback.
 */
import { decodeAnswers, encodeOperation, type Operation } from '../../../../src/apps/logs/format/operations.ts';
import { decodePage, encodeRead } from '../../../../src/apps/logs/format/queries.ts';
import {
  decodeOutcomes,
  encodeCalls,
  OUTCOME,
  TYPED_COMMAND,
  TYPED_QUERY,
} from '../../../../src/apps/typed/format/calls.ts';
import { decodeValue, encodeValue } from '../../../../src/apps/typed/values/index.ts';
import type { LogService } from '../../../../src/node/client/log-service.ts';
import type { StateMachine, StateMachineFactory } from '../../../../src/node/machine/contract.ts';
import { Entry } from '../../../../src/node/machine/entry.ts';
import { MemoryDataBlobs } from '../../logs/memory-data-blobs.ts';

export type Seen = [status: string, value: unknown];

export const bytesOf = (kind: number, name: string, input?: unknown, key = ''): Uint8Array =>
  encodeCalls(kind, [{ name, key, input: encodeValue(input) }]);

export function seen(answer: Uint8Array | undefined): Seen {
  const { status, value } = decodeOutcomes(answer!, 1)[0]!;
  return [Object.keys(OUTCOME)[status]!, decodeValue(value)];
}

export class Running {
  readonly machine: StateMachine;
  nowMillis = 1_000_000;
  #index = 0;
  readonly #dataBlobs = new MemoryDataBlobs();
  /** A log service for clients whose reads never wait. */
  readonly service = {
    propose: async (command, options) => ({ result: this.apply(command, options?.outOfLineValue), index: this.#index }),
    read: async (query: Uint8Array) => this.machine.read(query),
  } as LogService;

  constructor(factory: StateMachineFactory, from?: Running) {
    this.machine = factory(undefined);
    if (from === undefined) return;
    this.machine.restore?.(Array.from(from.machine.snapshot?.() ?? [], (piece) => Uint8Array.from(piece)));
    this.nowMillis = from.nowMillis;
    this.#index = from.#index;
  }

  apply(command: Uint8Array, value?: Uint8Array): Uint8Array | undefined {
    const place = value && this.#dataBlobs.place(this.machine, ++this.#index, value);
    return this.machine.apply(command, new Entry(++this.#index, 1, this.nowMillis, place));
  }

  call(name: string, input?: unknown, key?: string): Seen {
    return seen(this.apply(bytesOf(TYPED_COMMAND.calls, name, input, key)));
  }

  query(name: string, input?: unknown): Seen {
    return seen(this.machine.read(bytesOf(TYPED_QUERY.query, name, input)));
  }

  operate(operation: Operation): number {
    return decodeAnswers(this.apply(encodeOperation(operation))!, 1)[0]!.status;
  }

  records(log: string): string[] {
    const page = this.machine.read(encodeRead({ log, from: 0, sinceMillis: 0, limit: 100, waitMillis: 0 }));
    return decodePage(page).records.map(({ bytes }) => Buffer.from(bytes).toString());
  }
}
