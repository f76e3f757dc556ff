/** A link over which the log of one scribe is read, one request at a time. It takes no part in the protocol. */

import { setStallAwareTimeout, systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { silentLogger } from '../../base/log.ts';
import type { Message, PeerKey, ReadReply } from '../../core/messages.ts';
import type { EntryId } from '../../core/types.ts';
import { callerKey } from '../links/client-limits.ts';
import { Links } from '../links/links.ts';
import { LOG_READER } from '../links/permission.ts';
import { selectTransport } from '../links/transport/select.ts';
import type { Transport } from '../links/transport/transport.ts';
import type { Access } from '../security.ts';

/** The most that a scribe sends at once. On a busy machine, each request waits for its turn. */
const READ_BYTES = 4 * 1024 * 1024;
/** What a gentle reader asks for at once on a short link. */
const THROTTLED_READ_BYTES = 128 * 1024;
/** On a long link it asks for that much for every 2 ms of a round trip, so that the distance does not slow it down. */
const THROTTLED_MILLIS = 2;
const LINK_MILLIS = 4000;
/** Milliseconds to wait for the answer of a connected scribe. A dead connection is detected much earlier. */
const ANSWER_MILLIS = 60_000;

export interface LogReaderOptions extends Access {
  /** Address of the scribe, `host:port`. */
  readonly address: string;
  /** Last entry that is not wanted. Default: read from the first entry on. */
  readonly after?: EntryId;
  /** Asked before each request. If it returns true, little is read, so that no server is busy with it for long. */
  readonly isThrottled?: () => boolean;
}

interface Waiting {
  resolve(message: Message | null): void;
}

const throttledBytes = (roundTripMillis: number): number =>
  Math.min(READ_BYTES, THROTTLED_READ_BYTES * Math.max(1, Math.floor(roundTripMillis / THROTTLED_MILLIS)));

export class ReadLink {
  readonly #links: Links;
  readonly #address: string;
  readonly #isThrottled: () => boolean;
  /** The shortest time in which a request was answered; null before the first answer. */
  #roundTripMillis: number | null = null;
  #peer: PeerKey | null = null;
  #waiting: Waiting | null = null;
  #closing: Promise<void> | null = null;

  private constructor(
    transport: Transport,
    { clusterId, security, address, isThrottled = () => false }: LogReaderOptions,
  ) {
    this.#isThrottled = isThrottled;
    this.#address = address;
    this.#links = new Links({
      transport,
      clusterId,
      // Servers announce an address where others can reach them. This client accepts no connections: it uses a dummy.
      identity: { role: 'worker', id: LOG_READER, key: callerKey(security), address: '127.0.0.1:0' },
      log: silentLogger,
      clock: systemClock,
      copyFrames: true, // the transport reuses the memory of a frame, but batches are read later
      handlers: {
        linkUp: (from) => this.#up(from),
        linkDown: () => this.#settle(null),
        message: (_from, message) => {
          if (message.kind === 'readReply') this.#settle(message);
        },
        client: () => undefined,
      },
    });
  }

  /** Aborting `signal` closes the link, also while it is being opened. */
  static async open(options: LogReaderOptions, signal?: AbortSignal): Promise<ReadLink> {
    const reader = new ReadLink(await selectTransport('ws', options.security), options);
    const up = reader.#next('no link', LINK_MILLIS);
    reader.#links.want(new Set([options.address]));
    signal?.addEventListener('abort', () => void reader.close(), { once: true });
    if (signal?.aborted === true) void reader.close();
    try {
      await up;
      if (reader.#peer === null) throw reader.#unreachable('the link ended');
    } catch (error) {
      const failure = reader.#links.status().wanted[0]?.failure ?? null;
      await reader.close(); // stops the endless attempts to connect to the scribe
      throw failure === null ? error : reader.#unreachable(failure);
    }
    return reader;
  }

  async read(request: number, prev: EntryId): Promise<ReadReply> {
    const answer = this.#next('no answer', ANSWER_MILLIS);
    const maxBytes = this.#isThrottled() ? throttledBytes(this.#roundTripMillis ?? 0) : READ_BYTES;
    const sentAt = systemClock.now();
    const sent =
      this.#closing === null && this.#links.send(this.#peer!, { kind: 'read', request, prev, asOf: null, maxBytes });
    if (!sent) this.#settle(null);
    const message = await answer;
    if (message?.kind !== 'readReply') throw this.#unreachable('the link ended');
    this.#roundTripMillis = Math.min(this.#roundTripMillis ?? Number.POSITIVE_INFINITY, systemClock.now() - sentAt);
    return message;
  }

  close(): Promise<void> {
    this.#settle(null);
    this.#closing ??= this.#links.close();
    return this.#closing;
  }

  #up(from: PeerKey): void {
    this.#peer = from;
    this.#settle(null);
  }

  #settle(message: Message | null): void {
    this.#waiting?.resolve(message);
    this.#waiting = null;
  }

  #next(otherwise: string, millis: number): Promise<Message | null> {
    return new Promise((resolve, reject) => {
      const cancel = setStallAwareTimeout(systemClock, millis, () =>
        reject(this.#unreachable(`${otherwise} in ${millis} ms`)),
      );
      this.#waiting = {
        resolve: (message) => {
          cancel();
          resolve(message);
        },
      };
    });
  }

  #unreachable(why: string): ScriptoriumError {
    return new ScriptoriumError('UNREACHABLE', `scribe at ${this.#address}: ${why}`);
  }
}
