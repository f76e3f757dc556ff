/**
 * Generates random operations of all kinds for the state machine of named logs. It uses queries to find the ids, tokens
 * and plans that make most operations take effect.
 */
import {
  GROUP_LETTERS,
  GROUP_OPERATION,
  GROUP_QUERY,
  GROUP_STATUS_QUERY,
  LETTERS_QUERY,
  OFFER,
  OFFER_QUERY,
  RESERVED,
  RESERVED_QUERY,
} from '../../../src/apps/logs/format/groups.ts';
import { decodeAnswers, encodeOperation, OPERATION, type Operation } from '../../../src/apps/logs/format/operations.ts';
import { PLAN, PLAN_QUERY, SWEEP_START } from '../../../src/apps/logs/format/plans.ts';
import { decodeCatalog, encodeCatalogQuery, encodeRead, STATUS_QUERY } from '../../../src/apps/logs/format/queries.ts';
import {
  DESCRIBE_QUERY,
  DESCRIPTION,
  DUE_QUERY,
  EXPIRY,
  STREAM_OPERATION,
} from '../../../src/apps/logs/format/streams.ts';
import { TIER_OPERATION } from '../../../src/apps/logs/format/tiers.ts';
import type { DataBlobRange } from '../../../src/core/types.ts';
import type { BuiltInStateMachine } from '../../../src/node/machine/built-in-contract.ts';
import { Entry } from '../../../src/node/machine/entry.ts';
import type { Random } from '../../../src/tools/stress/random.ts';
import type { Action } from '../../harness/frozen-snapshots.ts';

const QUEUES = ['jobs', 'mails'];
const STREAMS = ['chat', 'fork', 'branch'];
const LOGS = [...QUEUES, ...STREAMS, 'plain', 'failed', 'given-up'];
const GROUPS = ['one', 'other'];
const MEDIA_TYPE = 'application/octet-stream';

/** Returns the answers to all queries about the logs and groups that the operations use. */
export function observeLogs(machine: BuiltInStateMachine): Buffer[] {
  const queries = [encodeCatalogQuery(), Uint8Array.of(GROUP_QUERY.lagging), DUE_QUERY.encode(2 ** 40)];
  for (const log of LOGS) {
    queries.push(STATUS_QUERY.encode(log), DESCRIBE_QUERY.encode(log));
    queries.push(encodeRead({ log, from: 0, sinceMillis: 0, limit: 10_000, waitMillis: 0 }));
    for (const group of GROUPS)
      queries.push(GROUP_STATUS_QUERY.encode({ log, group }), LETTERS_QUERY.encode({ log, group }));
  }
  return queries.map((query) => Buffer.from(machine.read(query)));
}

export class RandomOperations {
  readonly #random: Random;
  readonly #hasMarks: boolean;
  #index = 0;
  #nowMillis = 1000;
  #sequence = 0;
  /** Where the next out-of-line value goes; null before the first data blob is opened for such values. */
  #outOfLine: { dataBlob: number; offset: number } | null = null;
  readonly #reservations: { log: string; id: number; token: number }[] = [];
  readonly #deliveries: { log: string; id: number; token: number; index: number }[] = [];
  readonly #dead: number[] = [];

  constructor(random: Random, hasMarks = true) {
    this.#random = random;
    this.#hasMarks = hasMarks;
  }

  readonly next = (live: BuiltInStateMachine): Action => {
    const random = this.#random;
    const index = ++this.#index;
    this.#nowMillis += random.integer(0, 20);
    const nowMillis = this.#nowMillis;
    const entry = (value?: DataBlobRange) => new Entry(index, 1, nowMillis, value);
    const apply =
      (operation: Operation, value?: DataBlobRange): Action =>
      (machine) => {
        const result = Buffer.from(machine.apply(encodeOperation(operation), entry(value))!);
        if (operation.kind === GROUP_OPERATION.receive)
          this.#reservations.splice(-1, 1, {
            log: operation.log,
            id: operation.id,
            token: decodeAnswers(result, 1)[0]!.value,
          });
        return result;
      };
    if (random.chance(0.002)) {
      const holds = random.chance(0.2);
      return (machine) => machine.clusterRestored!({ lastIndex: index - 1, holds }, entry());
    }
    if (this.#outOfLine === null || random.chance(0.005)) {
      this.#outOfLine = { dataBlob: index, offset: 0 };
      return (machine) => machine.packOpened!(index, entry());
    }
    if (random.chance(0.04)) {
      const value = { ...this.#outOfLine, length: 100 };
      this.#outOfLine.offset += value.length;
      const records = { offset: 0, isJson: false, runs: [{ count: 2, bytes: value.length }] };
      return apply({ kind: OPERATION.append, log: random.pick(LOGS), fence: 0, at: 0, cursor: null, records }, value);
    }
    const subject = random.pick([this.#onLog, this.#onGroup, this.#onGroup, this.#onStream, this.#ofFlusher]);
    return apply(subject.call(this, live));
  };

  #records(): Uint8Array[] {
    const random = this.#random;
    const record = () => Buffer.alloc(random.chance(0.02) ? 15_000 : random.integer(0, 40), random.integer(0, 255));
    return Array.from({ length: random.integer(1, 6) }, record);
  }

  #onLog(live: BuiltInStateMachine): Operation {
    const random = this.#random;
    const log = random.pick(LOGS);
    const found = DESCRIPTION.decode(live.read(DESCRIBE_QUERY.encode(log)));
    const firstIndex = typeof found === 'string' ? 1 : found.firstIndex;
    const cursor = { name: random.pick(GROUPS), position: random.pick([0, this.#index]) };
    const append = { kind: OPERATION.append, log, fence: 0, at: 0, cursor: null, records: this.#records() };
    if (random.chance(0.015)) return { kind: OPERATION.delete, log, fence: 0 };
    if (this.#hasMarks && random.chance(0.1))
      return {
        ...append,
        log: 'marked',
        mark: { lane: 1 + Math.floor(this.#sequence / 5), sequence: 1 + (this.#sequence++ % 5) },
      };
    if (this.#hasMarks && random.chance(0.1))
      return random.pick<Operation>([
        { kind: OPERATION.hold, log, cursor: { ...cursor, name: `delivery:${cursor.name}` } },
        {
          kind: OPERATION.setCursor,
          log,
          fence: 0,
          cursor: { name: 'slow', position: 1 },
          basedOn: { log: random.pick(LOGS), logId: 0, index: 1 },
        },
        { kind: OPERATION.truncatePrefix, log, fence: 0, upTo: firstIndex + 2, dropUnread: true },
      ]);
    return random.pick<Operation>([
      append,
      append,
      { ...append, log: random.pick(QUEUES) },
      { ...append, log: `small-${random.integer(0, 600)}`, cursor: { ...cursor, position: this.#index } },
      { kind: OPERATION.setCursor, log, fence: 0, cursor },
      {
        kind: OPERATION.truncatePrefix,
        log,
        fence: 0,
        upTo: firstIndex + random.integer(-3, 3) + 3 * Number(firstIndex < 3),
      },
      { kind: OPERATION.truncatePrefix, log: random.pick(QUEUES), fence: 0, upTo: random.integer(0, 50) },
      { kind: OPERATION.acquire, log: 'lock' },
      { kind: OPERATION.releaseHold },
      { kind: TIER_OPERATION.setRetention, log, fence: 0, retention: random.pick([{}, { maxBytes: 40_000 }]) },
    ]);
  }

  #onGroup(live: BuiltInStateMachine): Operation {
    const random = this.#random;
    const log = random.pick(QUEUES);
    const group = random.pick(GROUPS);
    const found = GROUP_LETTERS.decode(live.read(LETTERS_QUERY.encode({ log, group })));
    if (found === null || random.chance(0.02)) {
      const deadLetter = random.pick(['failed', 'failed', 'given-up']);
      const settings = {
        ackMillis: 500,
        maxPending: random.integer(5, 20),
        maxDeliveries: random.integer(1, 3),
        deadLetter,
      };
      return { kind: GROUP_OPERATION.open, log, group, from: 0, settings };
    }
    if (random.chance(0.003)) return { kind: GROUP_OPERATION.remove, log, group };
    const { id, letters } = found;
    const query = OFFER_QUERY.encode({ log, id, nowMillis: this.#nowMillis, max: 1, waitMillis: 0 });
    const { exhausted, trimmed } = OFFER.decode(live.read(query))!;
    if (trimmed > 0 && random.chance(0.5)) return { kind: GROUP_OPERATION.skipTrimmed, log, id };
    if (exhausted.length > 0 && random.chance(0.4)) {
      const { index } = random.pick(exhausted);
      this.#dead.push(index);
      return { kind: GROUP_OPERATION.deadLetter, log, id, index, record: random.pick([null, Buffer.from('job')]) };
    }
    if (letters.from < letters.end && random.chance(0.1)) {
      const index = random.pick(this.#dead.slice(-5));
      return { kind: GROUP_OPERATION.sendBack, log, id, logId: letters.logId, after: 0, letter: letters.from, index };
    }
    if (this.#reservations.length === 0 || random.chance(0.2)) {
      this.#reservations.push({ log, id, token: 0 }); // the answer brings the token
      return { kind: GROUP_OPERATION.receive, log, id, max: 3 };
    }
    return this.#settlement(live);
  }

  #settlement(live: BuiltInStateMachine): Operation {
    const random = this.#random;
    const { ack, release, extend, renew, cancel, deliver, deliverShared } = GROUP_OPERATION;
    const millis = random.integer(0, 1000);
    const reservation = random.pick(this.#reservations.slice(-3));
    const [record] = RESERVED.decode(live.read(RESERVED_QUERY.encode(reservation)));
    if (this.#deliveries.length > 0 && (record === undefined || random.chance(0.3))) {
      const kind = random.pick([ack, release, release, release, extend, renew, cancel, deliverShared]);
      return { kind, millis, ...random.pick(this.#deliveries.slice(-3)) };
    }
    const delivery = { ...reservation, index: record?.index ?? 1 };
    this.#deliveries.push(delivery);
    return { kind: random.pick([deliver, deliverShared]), millis, ...delivery };
  }

  #onStream(live: BuiltInStateMachine): Operation {
    const random = this.#random;
    const log = random.pick(STREAMS);
    const records = this.#records();
    if (typeof DESCRIPTION.decode(live.read(DESCRIBE_QUERY.encode(log))) === 'string') {
      const source = random.pick(LOGS);
      const found = DESCRIPTION.decode(live.read(DESCRIBE_QUERY.encode(source)));
      const lastIndex = typeof found === 'string' ? 0 : random.integer(found.firstIndex - 1, found.nextIndex - 1);
      const fork =
        typeof found === 'string' ? null : { source, sourceId: found.id, lastIndex, anchor: 0, subOffset: 0 };
      const expiry = random.pick([
        { expiry: EXPIRY.never, expiryValue: 0 },
        { expiry: EXPIRY.ttl, expiryValue: 2 },
        { expiry: EXPIRY.at, expiryValue: this.#nowMillis + 3000 },
      ]);
      const settings = { contentType: MEDIA_TYPE, ...expiry };
      return { kind: STREAM_OPERATION.create, log, settings, retention: {}, closes: false, fork, records };
    }
    if (random.chance(0.04)) return { kind: STREAM_OPERATION.delete, log };
    const fields = { log, mediaType: MEDIA_TYPE, at: 0, origin: 0, closes: random.chance(0.02), records };
    const append = { kind: STREAM_OPERATION.append, ...fields, streamSequence: '', producer: null };
    const producer = {
      id: `writer ${random.integer(0, 3)}`,
      epoch: random.integer(0, 1),
      sequence: random.integer(0, 2),
    };
    return random.pick<Operation>([
      { ...append, producer },
      { ...append, producer },
      { ...append, streamSequence: `${this.#index}` },
      { kind: STREAM_OPERATION.renew, log },
      { kind: STREAM_OPERATION.retain, log, retention: random.pick([{}, { maxAgeMillis: 5000 }]) },
    ]);
  }

  #ofFlusher(live: BuiltInStateMachine): Operation {
    const random = this.#random;
    if (random.chance(0.8)) return this.#onLog(live);
    const [dataBlob] = decodeCatalog(live.read(encodeCatalogQuery())).writing;
    if (dataBlob === undefined) return { kind: TIER_OPERATION.openDataBlob };
    const sizes = { enoughBytes: 200_000, extentBytes: 1000, nowMillis: this.#nowMillis, victims: [] };
    const query = PLAN_QUERY.encode({ isFlush: random.chance(0.4), from: SWEEP_START, ...sizes });
    const { flushes, compactions, trims } = PLAN.decode(live.read(query));
    const [trim] = trims;
    if (trim?.extent != null && trim.extent.count > 1 && random.chance(0.5)) {
      const { firstIndex, dataBlob, offset, oldestMillis } = trim.extent;
      return {
        kind: TIER_OPERATION.cut,
        ...trim,
        firstIndex: firstIndex + 1,
        dataBlob,
        offset,
        skip: 12,
        oldestMillis,
      };
    }
    const merges = compactions.map(({ log, id, extents }) => {
      const sum = (field: 'count' | 'bytes') => extents.reduce((all, extent) => all + extent[field], 0);
      return { log, id, ...extents[0]!, count: sum('count'), bytes: sum('bytes') };
    });
    const moves = random.subset([...flushes.map(({ move }) => move), ...merges], 0.7);
    return { kind: TIER_OPERATION.commitDataBlob, dataBlob, moves };
  }
}
