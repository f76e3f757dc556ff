/**
 * The reads for all watched queries of one client. However many there are, a bounded number of requests is under way, so
 * that commands and queries still pass: the first wait with a request each, and all others share one that waits for any
 * change, after which they ask again in turn.
 */
import { idleClock, type LogService } from '../../../service.ts';
import { FollowReads, tryRead, WAIT_MILLIS } from '../../logs/client/follow-reads.ts';
import { ANY_CHANGE, decodeWatchReply, encodeWatchRequest, NO_HASH, type WatchReply } from '../format/watch.ts';

/** A quarter of the queries that a link takes. */
export const MAX_WAITING_READS = 1024;
/** For the reply, after the wait is over. */
const REPLY_MILLIS = 5000;

export class WatchReads {
  readonly #service: LogService;
  readonly #plainReads: FollowReads;
  #waitingReads = 0;
  /** The hash of the last answer to ANY_CHANGE, and the request that waits for another. */
  #mark = NO_HASH;
  #nextMark: Promise<void> | null = null;

  constructor(service: LogService) {
    this.#service = service;
    this.#plainReads = new FollowReads(service, {});
  }

  /** Resolves as soon as the answer may differ from `knownHash`, or earlier. Null, or that same hash, means: ask again. */
  async next(query: Uint8Array, knownHash: string, signal: AbortSignal): Promise<WatchReply | null> {
    if (knownHash !== NO_HASH && this.#waitingReads < MAX_WAITING_READS)
      return await this.#waitAlone(query, knownHash, signal);
    const mark = this.#mark; // from before the read, so that no change falls in between
    const request = encodeWatchRequest({ waitMillis: 0, knownHash, query });
    const reply = decodeWatchReply(await this.#plainReads.ask(request, signal));
    while (reply.hash === knownHash && mark === this.#mark && !signal.aborted) {
      this.#nextMark ??= this.#waitForAnyChange();
      await this.#nextMark;
    }
    return reply;
  }

  async #waitAlone(query: Uint8Array, knownHash: string, signal: AbortSignal): Promise<WatchReply | null> {
    const release = (): void => void this.#waitingReads--;
    this.#waitingReads++;
    try {
      return await this.#wait(query, knownHash, signal);
    } finally {
      // A worker does not hear of an abort over the network, so the request counts until its time is up.
      if (signal.aborted) idleClock.setTimer(WAIT_MILLIS, release);
      else release();
    }
  }

  async #waitForAnyChange(): Promise<void> {
    try {
      this.#mark = (await this.#wait(ANY_CHANGE, this.#mark, undefined))?.hash ?? this.#mark;
    } finally {
      this.#nextMark = null;
    }
  }

  async #wait(query: Uint8Array, knownHash: string, signal: AbortSignal | undefined): Promise<WatchReply | null> {
    const request = encodeWatchRequest({ waitMillis: WAIT_MILLIS, knownHash, query });
    const reply = await tryRead(this.#service, request, WAIT_MILLIS + REPLY_MILLIS, signal);
    return reply === null ? null : decodeWatchReply(reply);
  }
}
