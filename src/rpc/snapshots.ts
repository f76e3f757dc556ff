/** Reads snapshots of the state machine from one scribe, and stores them on it. */
import { setStallAwareTimeout, systemClock } from '../base/clock.ts';
import { randomHex } from '../base/random.ts';
import { ScriptoriumError } from '../errors.ts';
import { badFrame } from '../wire/byte-reader.ts';
import { checkedBlocks } from '../wire/checked-blocks.ts';
import { type ClientReply, encodeRequest, type SnapshotRequest } from '../wire/client-protocol.ts';
import type { Snapshot } from '../wire/snapshot.ts';
import type { Connection } from './connection.ts';

/** Number of blocks that are read ahead. More would help only on links that are both fast and long. */
const BLOCKS_AHEAD = 8;
/** Number of blocks that are written at once. More would delay the log's own writes on the same disk. */
const BLOCKS_TO_WRITE = 2;
/** How long a scribe's disk may take for one block. A process with a stalled disk still answers pings. */
const TIMEOUT_MILLIS = 60_000;

type Unnumbered<Request> = Request extends SnapshotRequest ? Omit<Request, 'request'> : never;

/**
 * Returns the manifest of the newest snapshot on a scribe, or null if there is none. Rejects with the scribe's refusal, or
 * like `Connection.request`.
 */
export async function describeSnapshot(connection: Connection): Promise<Snapshot | null> {
  return (await ask(connection, { kind: 'describeSnapshot' }, 'snapshotDescription')).snapshot;
}

/** Has a worker take a snapshot. Resolves when a scribe has stored it. Rejects with the worker's refusal. */
export async function requestSnapshot(connection: Connection): Promise<Snapshot> {
  const { snapshot } = await ask(connection, { kind: 'takeSnapshot' }, 'snapshotDescription', Number.POSITIVE_INFINITY);
  if (snapshot === null) throw badFrame('no snapshot in answer to takeSnapshot');
  return snapshot;
}

/**
 * Yields the blocks of a snapshot in order. Do not use them before the generator has ended: only then are they known to be
 * the whole snapshot. Throws BAD_SNAPSHOT if they are not, RANGE_GONE if the scribe has dropped the snapshot, and else
 * like `describeSnapshot`.
 */
export const readSnapshot = (connection: Connection, snapshot: Snapshot): AsyncGenerator<Uint8Array, void> =>
  checkedBlocks(snapshot, connection.address, readBlocks(connection, snapshot));

async function* readBlocks(connection: Connection, { id, blocks }: Snapshot): AsyncGenerator<Uint8Array, void> {
  const asked: Promise<Uint8Array>[] = [];
  let next = 0;
  const askNext = (): void => {
    if (next < blocks) asked.push(handled(readBlock(connection, id.index, next++)));
  };
  while (asked.length < Math.min(blocks, BLOCKS_AHEAD)) askNext();
  for (let block = asked.shift(); block !== undefined; block = asked.shift()) {
    const content = await block;
    askNext();
    yield content;
  }
}

async function readBlock(connection: Connection, index: number, block: number): Promise<Uint8Array> {
  return (await ask(connection, { kind: 'readSnapshot', index, block }, 'snapshotBlock')).bytes;
}

/** Stores one snapshot on one scribe. A scribe takes one upload at a time: a newer one replaces an unfinished one. */
export class SnapshotUpload {
  readonly #connection: Connection;
  readonly #upload = randomHex(16);
  #underWay: Promise<unknown>[] = [];
  #blocks = 0;

  constructor(connection: Connection) {
    this.#connection = connection;
  }

  /**
   * Sends the next block, of at most SNAPSHOT_BLOCK_BYTES. Copies it before returning. Resolves when there is room for
   * another one. Rejects if this or an earlier block was not stored: with SNAPSHOT_REFUSED, with an error of the scribe's
   * disk such as NO_SPACE, or like `Connection.request`. The upload has then failed.
   */
  async block(bytes: Uint8Array): Promise<void> {
    const request = { kind: 'writeSnapshot', upload: this.#upload, block: this.#blocks++, bytes } as const;
    this.#underWay.push(handled(ask(this.#connection, request, 'snapshotStored')));
    if (this.#underWay.length >= BLOCKS_TO_WRITE) await this.#underWay.shift();
  }

  /**
   * Ends the upload. Resolves when the scribe has stored the whole snapshot durably. Rejects like `block`, and with
   * BAD_SNAPSHOT if `snapshot` does not describe the blocks that were sent.
   */
  async complete(snapshot: Snapshot): Promise<void> {
    await Promise.all(this.#underWay);
    await ask(this.#connection, { kind: 'completeSnapshot', upload: this.#upload, snapshot }, 'snapshotStored');
  }
}

/** Prevents an `unhandledRejection` event if `promise` is rejected before anybody awaits it. */
function handled<T>(promise: Promise<T>): Promise<T> {
  promise.catch(() => {});
  return promise;
}

async function ask<Kind extends ClientReply['kind']>(
  connection: Connection,
  message: Unnumbered<SnapshotRequest>,
  expected: Kind,
  timeoutMillis = TIMEOUT_MILLIS,
): Promise<Extract<ClientReply, { kind: Kind }>> {
  const waitsForAll = timeoutMillis === Number.POSITIVE_INFINITY;
  const cancel = waitsForAll ? () => {} : setStallAwareTimeout(systemClock, timeoutMillis, () => connection.close());
  const reply = await connection.request((request) => encodeRequest({ ...message, request })).finally(cancel);
  if (reply.kind === expected) return reply as Extract<ClientReply, { kind: Kind }>;
  if (reply.kind === 'failure') throw new ScriptoriumError(reply.code, reply.message, { outcome: reply.outcome });
  throw badFrame(`${reply.kind} in answer to ${message.kind}`);
}
