/**
 * Follows the event log of one sending shard, and proposes its events to one receiving shard. service.ts explains the
 * model. A follower keeps nothing that matters: after any failure it begins again at the receiver's cursor.
 */
import { crc32 } from 'node:zlib';
import { shardOf } from '../../../base/shard-of.ts';
import type { CallOptions, LogService } from '../../../node/client/log-service.ts';
import { asJson } from '../../logs/client/decoder.ts';
import { WAIT_MILLIS } from '../../logs/client/long-polls.ts';
import { readPage } from '../../logs/client/page-fetcher.ts';
import { Position } from '../../logs/client/position.ts';
import { RecordTraces } from '../../logs/client/record-traces.ts';
import { logIdAt } from '../../logs/format/epochs.ts';
import type { LogRecord, Page } from '../../logs/format/queries.ts';
import { describeMachine, resultOf } from '../client/outcomes.ts';
import { decodeOutcomes } from '../format/calls.ts';
import { RUNTIME_WITH } from '../format/runtimes.ts';
import { encodeValue } from '../values/index.ts';
import { readCursors } from './client.ts';
import {
  type Deliver,
  EVENT_HEAD_BYTES,
  encodeDelivery,
  isEnded,
  isSamePlace,
  MAX_DELIVERED_BYTES,
  MAX_DELIVERED_EVENTS,
  ORIGINS_PER_SHARD,
  type Place,
  type Progress,
  progressIn,
  senderShardOf,
  sourcesIn,
  withoutPosition,
} from './format.ts';
import { SourceHold } from './hold.ts';
import type { Receive, Receiving } from './options.ts';
import type { SourceState } from './status.ts';

/** Events for other shards move the cursor at most this often, because each move is a log entry. So does the hold. */
const SAVE_MILLIS = 1000;
const TRACES_MILLIS = 1000;
const READ_MILLIS = WAIT_MILLIS + 5000;

/** The receiving shard. */
export interface Receiver extends Pick<Receiving, 'name' | 'position' | 'shards'> {
  readonly client: LogService;
  loggedMillis(): number;
}

/** The sending shard. */
export interface Sender {
  readonly client: Pick<LogService, 'read' | 'propose'>;
  /** The number of the shard in the cluster. */
  readonly shard: number;
  /** The number of its machine's first shard. An earlier machine of the same name had lower numbers. */
  readonly firstShard: number;
}

/** What one page of the source delivers. `cause` says what the obstacle is. */
type Step = Pick<Deliver, 'to' | 'obstacle' | 'events'> & { readonly cause?: unknown };

export class Follower {
  readonly #receive: Receive;
  readonly #receiver: Receiver;
  readonly #sender: Sender;
  readonly #origin: number;
  readonly #state: SourceState;
  readonly #traces: RecordTraces;
  readonly #hold: SourceHold;
  /** The events after this index of the source are still needed, so the hold should be here. */
  #heldIndex = 0;
  #heldAt = Number.NEGATIVE_INFINITY;
  /** The move of the hold that is under way, if any. */
  #moving: Promise<void> | null = null;
  /** Whether the receiver has said that it accepts trace contexts. It is asked again after each failure. */
  #acceptsTraces = false;

  /** The follower keeps `state` up to date. */
  constructor(receive: Receive, receiver: Receiver, sender: Sender, state: SourceState) {
    this.#receive = receive;
    this.#receiver = receiver;
    this.#sender = sender;
    this.#origin = sender.shard * ORIGINS_PER_SHARD + (receive.key === undefined ? 0 : crc32(receive.key));
    this.#state = state;
    this.#hold = new SourceHold(sender.client, receive.event, receiver);
    this.#traces = new RecordTraces((query, options) => sender.client.read(query, options));
  }

  /** Delivers until something goes wrong, and rejects with the reason. Resolves if somebody else has moved the cursor. */
  async follow(signal: AbortSignal): Promise<void> {
    for await (const _ of this.#pages(signal, true));
  }

  /** Holds the source at the cursor as this follower has seen it last. Before the first page, that is its beginning. */
  async hold(options: CallOptions = {}): Promise<void> {
    if (this.#hold.index !== this.#heldIndex) await this.#hold.moveTo(this.#heldIndex, options);
  }

  /** Like `follow`, but ends at the end of the source. Resolves with whether any event was for the receiving shard. */
  async catchUp(): Promise<boolean> {
    let hasDelivered = false;
    for await (const count of this.#pages(new AbortController().signal, false)) {
      hasDelivered ||= count > 0;
      if (this.#state.waiting === 0) break;
    }
    await this.hold();
    return hasDelivered;
  }

  /** Deals with one page of the source after the other, and yields how many of its events were delivered. */
  async *#pages(signal: AbortSignal, mayWait: boolean): AsyncGenerator<number, void> {
    this.#acceptsTraces = false;
    const state = this.#state;
    const { client, loggedMillis } = this.#receiver;
    const ask = (query: Uint8Array) => this.#sender.client.read(query, { signal, deadlineMillis: READ_MILLIS });
    const cursors = await readCursors(client, { signal });
    let progress = progressIn(cursors, state.source);
    state.stuckAt = progress.obstacle?.index ?? null;
    /** The last record that was read. All records between the cursor and this one are for other shards. */
    let seen = { ...progress.cursor, origin: progress.cursor.origin || this.#firstOrigin(cursors) };
    let savedAt = Number.NEGATIVE_INFINITY;
    const isSettled = (): boolean =>
      seen.index === progress.cursor.index && (this.#hold.index === seen.index || this.#hold.isRefused);
    // The first read does not wait, so that a gap is found at once.
    for (let waitMillis = 0; ; waitMillis = isSettled() ? WAIT_MILLIS : SAVE_MILLIS) {
      signal.throwIfAborted();
      const position = new Position(this.#receive.event, seen.index + 1, 0, seen.logId);
      const page = await readPage(ask, position.query(mayWait ? waitMillis : 0, MAX_DELIVERED_EVENTS));
      const step = this.#gapIn(page, position, seen) ?? this.#stepThrough(page, seen, progress.obstacle !== null);
      // After a restore of the sender, the cursor may lie in a history that is lost. A skip goes on after the obstacle.
      this.#heldIndex = Math.min(progress.cursor.index, step.obstacle?.index ?? Number.POSITIVE_INFINITY);
      if (mayWait) this.#moveHoldIfDue(signal);
      state.waiting = Math.max(0, page.nextIndex - 1 - seen.index);
      state.behindSinceMillis = page.records[0]?.timestampMillis ?? state.behindSinceMillis;
      const isDue = step.to.index > progress.cursor.index && loggedMillis() - savedAt >= SAVE_MILLIS;
      const isNews =
        step.obstacle === null ? progress.obstacle !== null : !isSamePlace(progress.obstacle, step.obstacle);
      // A delivery needs a cursor as soon as it holds its source. Without one, nobody could end it (unlisted.ts).
      if (step.events.length > 0 || isDue || isNews || progress.cursor.origin === 0) {
        const next = await this.#propose(progress.cursor, step, signal);
        if (next === null) return;
        progress = next;
        savedAt = loggedMillis();
      }
      if (step.obstacle !== null) {
        await this.#moving;
        throw step.cause;
      }
      seen = step.to;
      this.#heldIndex = progress.cursor.index;
      state.waiting = page.nextIndex - 1 - seen.index;
      state.failures = 0;
      state.cause = null;
      if (state.waiting === 0) state.behindSinceMillis = null;
      yield step.events.length;
    }
  }

  /**
   * Returns the origin of a source that has no cursor yet. A sender that was created again with another number of shards
   * has sources with new names. They begin with an origin of the deleted sender, so that they too wait for a skip.
   */
  #firstOrigin(cursors: ReadonlyMap<string, number>): number {
    const origins = sourcesIn(cursors)
      .filter((source) => withoutPosition(source) === withoutPosition(this.#state.source))
      .map((source) => progressIn(cursors, source).cursor.origin);
    return origins.find((origin) => origin < this.#sender.firstShard * ORIGINS_PER_SHARD) ?? this.#origin;
  }

  /**
   * Resolves with the new progress, or with null if the cursor was not at `from`. Rejects if a call has failed.
   *
   * Each event gets a log entry of its own, so that an operator who skips an entry gives up no other event. The entries
   * are proposed together. Each begins where the previous entry ends, so none takes effect after an entry that has failed.
   */
  async #propose(from: Place, { to, obstacle, events }: Step, signal: AbortSignal): Promise<Progress | null> {
    const { command } = this.#receive;
    const ends = [...events.slice(0, -1).map(({ logId, index }) => ({ origin: to.origin, logId, index })), to];
    const traces = await this.#tracesOf(events, signal);
    const commands = ends.map((end, at) =>
      encodeDelivery({
        source: this.#state.source,
        command,
        from: ends[at - 1] ?? from,
        to: end,
        obstacle: end === to ? obstacle : null,
        events: events.slice(at, at + 1),
        trace: traces[at],
      }),
    );
    const answers = await Promise.allSettled(commands.map((bytes) => this.#receiver.client.propose(bytes, { signal })));
    let progress: Progress | null = null;
    for (const answer of answers) {
      if (answer.status === 'rejected') throw answer.reason;
      const [first, last] = decodeOutcomes(answer.value.result, 2);
      progress = resultOf(command, first!) as Progress;
      this.#state.stuckAt = progress.obstacle?.index ?? null;
      if (resultOf(command, last!) !== true) return null;
      if (events.length > 0) this.#state.failures = 0;
    }
    return progress;
  }

  /** Moves the hold in the background. A sender that cannot write must not keep its events from being delivered. */
  #moveHoldIfDue(signal: AbortSignal): void {
    const nowMillis = this.#receiver.loggedMillis();
    if (this.#moving !== null || this.#hold.index === this.#heldIndex || nowMillis - this.#heldAt < SAVE_MILLIS) return;
    this.#heldAt = nowMillis;
    const end = (): void => {
      this.#moving = null;
    };
    this.#moving = this.hold({ signal }).then(end, end);
  }

  /** Resolves with the trace context of each event. A trace that cannot be continued must not hold up the delivery. */
  async #tracesOf(events: Step['events'], signal: AbortSignal): Promise<readonly (string | undefined)[]> {
    try {
      const traces = await Promise.all(
        events.map(({ logId, index }) =>
          this.#traces.traceparentOf(this.#receive.event, { logId, index }, { deadlineMillis: TRACES_MILLIS }),
        ),
      );
      if (traces.every((trace) => trace === undefined)) return [];
      this.#acceptsTraces ||=
        (await describeMachine(this.#receiver.client, { signal })).runtime >= RUNTIME_WITH.tracedDeliveries;
      return this.#acceptsTraces ? traces : [];
    } catch {
      return [];
    }
  }

  /** Returns the step that reports the obstacle if `page` does not continue at `seen`, and otherwise null. */
  #gapIn(page: Page, position: Position, seen: Place): Step | null {
    const { from, event } = this.#receive;
    if (page.id === 0) throw new Error(`${from} has no event log ${event}; declare it in the machine's \`events\``);
    const stopAt = (index: number, cause: Error): Step => {
      const obstacle = { origin: this.#origin, logId: logIdAt(page, index), index };
      return { to: seen, obstacle, events: [], cause };
    };
    if (senderShardOf(seen) !== this.#sender.shard)
      return stopAt(0, new Error(`the machine ${from} was deleted and created again, so events may have been lost`));
    const gap = position.gapBefore(page);
    if (gap?.code === 'RANGE_GONE') return stopAt(page.firstIndex - 1, gap);
    if (gap !== null) {
      // Ids only grow. So the first epoch with a higher id than the cursor's begins where the two histories part.
      const epochs = [{ id: page.id, firstIndex: 1 }, ...page.epochs];
      const parting = epochs.find(({ id }) => id > seen.logId)?.firstIndex ?? 1;
      return stopAt(Math.min(parting - 1, seen.index), gap);
    }
    if (seen.origin === this.#origin) return null;
    if (isEnded(seen)) return stopAt(seen.index, new Error('this delivery was ended; a skip resumes it at its cursor'));
    const risk = 'an event that only some shards have passed would be delivered twice or never';
    return stopAt(seen.index, new Error(`the option \`key\` has changed, so ${risk}`));
  }

  /**
   * Picks the events of `page` that are for the receiving shard, up to MAX_DELIVERED_BYTES in all. While the
   * delivery is stuck, it picks only one, so that the retries do not fill the receiver's log.
   */
  #stepThrough({ records }: Page, seen: Place, isStuck: boolean): Step {
    const events: Deliver['events'][number][] = [];
    let to = seen;
    let bytes = 0;
    for (const record of records) {
      const place = { origin: this.#origin, logId: record.logId, index: record.index };
      let input: Uint8Array | null;
      try {
        input = this.#inputOf(record);
      } catch (cause) {
        return { to, obstacle: place, events, cause };
      }
      if (input !== null) {
        bytes += EVENT_HEAD_BYTES + input.length;
        if (bytes > MAX_DELIVERED_BYTES || (isStuck && events.length > 0)) break;
        events.push({ logId: record.logId, index: record.index, input });
      }
      to = place;
    }
    return { to, obstacle: null, events };
  }

  /** Returns the input for the command, or null if the event is for another shard. Throws if the event is unusable. */
  #inputOf({ bytes }: LogRecord): Uint8Array | null {
    const { key } = this.#receive;
    const { position, shards } = this.#receiver;
    const event = asJson(bytes);
    if (key !== undefined) {
      const value: unknown = Object(event)[key];
      if (typeof value !== 'string') throw new Error(`the field ${key} of the event does not hold a string`);
      if (shardOf(value, shards) !== position) return null;
    }
    const input = encodeValue(event, 'input');
    if (EVENT_HEAD_BYTES + input.length <= MAX_DELIVERED_BYTES) return input;
    throw new Error(`the event has ${input.length} bytes, which is too large for a command`);
  }
}
