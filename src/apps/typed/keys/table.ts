/**
 * The table of idempotency keys. A service may send a key with every request, for ever, so the table must forget keys.
 * But a call whose key is forgotten too early runs twice, and nobody notices. The table therefore has two kinds of key:
 * - A key is *guaranteed* during its window. It is never forgotten. If guaranteed keys leave no room, new keys are
 *   refused.
 * - After its window, a key *lingers* until `keepMillis` have passed, or until it is evicted to make room.
 *
 * Each key belongs to a scope, such as a tenant, and no scope may harm the others much:
 * - A scope gets a new key only while its guaranteed keys take less than SHARE_FACTOR times the room that no guaranteed
 *   key takes. So one scope alone can take 8/9 of the table, and several busy scopes end up with equal shares and still
 *   leave room for a newcomer. This is the "dynamic threshold" with which network switches share their buffers
 *   (Choudhury and Hahne, 1998).
 * - An eviction takes the oldest lingering key of the scope that has the most. A busy scope thus displaces its own keys.
 *
 * The keys of one scope with the same lifetime form a *lane*, a queue of records (record.ts) in pages (pages.ts). Within
 * a lane, keys leave their window and expire in the order of their arrival. So a key with a long window holds up no
 * other key, and a deploy that changes the options leaves the lifetime of existing keys alone.
 *
 * Every decision depends only on the log: on the calls, on their timestamps, and on sizes that are counted by a fixed
 * rule. No decision depends on where the records are in memory, because that differs after a restore.
 */

import { heapOfPlaces } from '../../../base/heap.ts';
import { Checksum } from '../../../node/machine/freezing/checksum.ts';
import { frozenValue, joinFrozen, readRows } from '../../../node/machine/freezing/pieces.ts';
import type { FrozenState } from '../../../node/machine/frozen-state.ts';
import { ByteReader } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';
import { type CallOutcome, OUTCOME } from '../format/calls.ts';
import {
  BLOCK_ROW,
  type BlockRow,
  Blocks,
  checksumOfLingering,
  checksumOfRecord,
  forEachRecord,
  KEYS_NAME,
} from './blocks.ts';
import { KeyIndex } from './key-index.ts';
import {
  endsWindowFirst,
  expiresFirst,
  INDEX_BYTES_PER_KEY,
  isEvictedFirst,
  Lane,
  lingersLonger,
  Scope,
  type Section,
  Use,
} from './lanes.ts';
import type { KeyLimits, Lifetime } from './options.ts';
import { Pages } from './pages.ts';
import { Header } from './record.ts';
import { NO_TEMPLATE, Templates } from './templates.ts';

export const SHARE_FACTOR = 8;
/**
 * Lingering keys may fill the table up to this share of `maxBytes`. Under a steady load they take all the room that they
 * get, and every snapshot pays for that room with memory and time.
 */
const LINGERING_SHARE = 3 / 8;
/** However many keys are guaranteed, lingering keys keep this share of `maxBytes`, for the sake of quiet scopes. */
const MIN_LINGERING_SHARE = 1 / 16;
/**
 * Scopes whose lingering keys take less than this share of the table all get the same weight. Among these scopes, an
 * eviction then takes the oldest key, whichever scope has it.
 */
const QUIET_WEIGHT = 1 / 256;
/**
 * One call evicts at most this many keys, so that it is not slow after a deploy has lowered the limits. Evicting this
 * many keys always frees more bytes than the largest new key needs.
 */
const MAX_EVICTED_AT_ONCE = 32_768;
/** To tell a refused caller when to retry, at most this many records of a lane are read. */
const MAX_READ_FOR_RETRY = 128;
const NO_USE = new Use();

const { struct, u32, u64 } = codec;
/**
 * A snapshot has a HEAD, the templates, and the blocks of all lanes in the order of their creation (blocks.ts). The field
 * `mark` tells this format from that of version-4.ts, which begins with a count of pieces that never reaches MARK.
 */
const HEAD = struct({ mark: u32, keys: u32, templates: u32, nextLaneNumber: u64 });
const MARK = 0xffff_ff05;

export const beginsKeyTable = (piece: Uint8Array): boolean => new ByteReader(piece).u32() === MARK;

/** A key that has just been used for the first time. hashes.ts explains `id` and `fingerprint`. */
interface NewKey {
  readonly scope: string;
  readonly command: string;
  readonly lifetime: Lifetime;
  readonly id: string;
  readonly fingerprint: string;
}

export class KeyTable {
  /** Changed only by `resize`. */
  limits: KeyLimits;
  readonly guaranteed = new Use();
  readonly #lingering = new Use();
  readonly #pages = new Pages();
  readonly #index = new KeyIndex(this.#pages);
  readonly #templates = new Templates();
  /** A lane is closed when it becomes empty, and a scope is removed with its last lane. */
  readonly #scopes = new Map<string, Scope>();
  readonly #blocks = new Blocks(this.#pages);
  #nextLaneNumber = 0;
  readonly #windowEnds = heapOfPlaces(endsWindowFirst);
  readonly #expiries = heapOfPlaces(expiresFirst);
  readonly #evictions = heapOfPlaces(isEvictedFirst);
  /** The sum of the checksums of all records, for the digest. */
  #sum = 0;
  /** The running checksum against which a snapshot is checked. It covers more of each record than `#sum`. */
  readonly #checksum = new Checksum();
  readonly #header = new Header();

  constructor(limits: KeyLimits) {
    this.limits = limits;
  }

  get isEmpty(): boolean {
    return this.#scopes.size === 0;
  }

  get hasLingering(): boolean {
    return this.#lingering.keys > 0;
  }

  get scopes(): Iterable<Scope> {
    return this.#scopes.values();
  }

  /** The time after which `age` has work to do; infinite if the table is empty. */
  get dueMillis(): number {
    return Math.min(
      this.#windowEnds.first?.item.windowEndMillis ?? Infinity,
      this.#expiries.first?.item.expiryMillis ?? Infinity,
    );
  }

  digest(): string {
    const { guaranteed } = this;
    return [guaranteed.keys, guaranteed.bytes, this.#lingering.keys, this.#lingering.bytes, this.#sum].join(' ');
  }

  /** Returns the address of the record with this id, or null. The address is valid until the table changes. */
  find(id: string): number | null {
    this.#header.setId(id);
    return this.#index.find(this.#header);
  }

  /** Returns the outcome in the record at `address`, or null if the record has another fingerprint. */
  outcomeAt(address: number, fingerprint: string): CallOutcome | null {
    const header = this.#header;
    const valueAt = this.#pages.read(address, header.bytes);
    if (!header.hasFingerprint(fingerprint)) return null;
    const bytes = new Uint8Array(header.valueBytes);
    this.#pages.read(valueAt, bytes);
    return { status: header.status, value: this.#templates.expand({ template: header.template, bytes }) };
  }

  /** Returns the limit that keeps `scope` from getting another key, or null if there is room. */
  limitReachedBy(scope: string): keyof KeyLimits | null {
    return this.#limitReached(this.#scopes.get(scope)?.guaranteed ?? NO_USE, 0, 0);
  }

  /** Stores a key that the table does not have. `limitReachedBy` must have found room for it. */
  add({ scope, command, lifetime, id, fingerprint }: NewKey, { status, value }: CallOutcome, millis: number): void {
    // A refusal would be a poor template for the results of its command.
    const stored =
      status === OUTCOME.returned ? this.#templates.compress(command, value) : { template: NO_TEMPLATE, bytes: value };
    const lane = this.#laneOf(scope, lifetime) ?? this.#openLane(scope, lifetime, this.#nextLaneNumber++);
    const header = this.#header;
    const address = lane.end;
    header.setId(id);
    header.setCall(fingerprint, millis, status, stored);
    this.#blocks.appending(lane, header);
    lane.end = this.#pages.append(this.#pages.append(address, header.bytes), stored.bytes);
    this.#count(lane, -1);
    this.#register(lane, address);
    this.#count(lane, 1);
    if (lane.guaranteed.keys === 1) this.#windowEnds.update(lane.inWindowEnds, true);
    // With its first guaranteed key, the lane's overhead stops counting as lingering (see `#count`). That changes the
    // scope's place in the order of evictions.
    if (lane.guaranteed.keys === 1 && lane.lingering.keys > 0) this.#reorder(lane);
    this.#evict();
  }

  /**
   * Lets time pass: ends the window of keys, and forgets expired keys. It does each for at most `maxKeys` keys, so that
   * the first call after a long pause is not slow. Returns whether there was anything to do.
   */
  age(nowMillis: number, maxKeys: number): boolean {
    if (this.dueMillis >= nowMillis) return false;
    for (let left = maxKeys; left > 0; left--) {
      const lane = this.#windowEnds.first?.item;
      if (lane === undefined || lane.windowEndMillis >= nowMillis) break;
      this.#endWindow(lane);
    }
    for (let left = maxKeys; left > 0; left--) {
      const lane = this.#expiries.first?.item;
      if (lane === undefined || lane.expiryMillis >= nowMillis) break;
      this.#forget(lane);
    }
    this.#evict();
    return true;
  }

  /** Changes the limits. Guaranteed keys stay even if they exceed the new limits. */
  resize(limits: KeyLimits): void {
    this.limits = limits;
    // The order of evictions depends on the limits.
    for (const { lanes } of this.#scopes.values()) this.#reorder(lanes[0] as Lane);
    this.#evict();
  }

  /** Forgets lingering keys although the table has room for them, because the memory is needed for something else. */
  evictLingering(): void {
    for (let left = MAX_EVICTED_AT_ONCE; left > 0 && this.hasLingering; left--)
      this.#forget(this.#evictions.first?.item.oldest as Lane);
  }

  /**
   * Returns the time after which a scope that has reached a limit has room again, unless other calls take that room. It
   * is the time at which enough of the scope's own keys have left their window. If even all of them are not enough,
   * other scopes have filled the table, and it is the time at which the next of their keys leaves its window.
   */
  roomAfterMillis(name: string): number {
    const scope = this.#scopes.get(name);
    const lanes = scope?.lanes.filter(({ guaranteed }) => guaranteed.keys > 0) ?? [];
    const use = scope?.guaranteed ?? NO_USE;
    if (this.#limitReached(use, use.keys, use.bytes) !== null) return this.#windowEnds.first!.item.windowEndMillis;
    const afterAll = Math.max(...lanes.map(({ lastMillis, windowMillis }) => lastMillis + windowMillis));
    return Math.min(afterAll, ...lanes.map((lane) => this.#roomThrough(lane)));
  }

  freeze(): FrozenState {
    const keys = this.guaranteed.keys + this.#lingering.keys;
    const head = { mark: MARK, keys, templates: this.#templates.count, nextLaneNumber: this.#nextLaneNumber };
    return joinFrozen([
      frozenValue(KEYS_NAME, HEAD, head),
      this.#templates.freeze(),
      this.#blocks.freeze(this.#checksum.value),
    ]);
  }

  /** Fills an empty table from a snapshot. `head` is its first piece, and `next` returns the others. */
  restore(head: Uint8Array, next: () => Uint8Array): void {
    const { keys, templates, nextLaneNumber } = HEAD.decode(head);
    this.#nextLaneNumber = nextLaneNumber;
    this.#templates.restore(templates, next);
    this.#index.reserve(Math.min(keys, this.limits.maxKeys));
    const lingeringKeysOf = new Map<Lane, number>();
    for (const row of readRows(next, BLOCK_ROW)) {
      const lane = this.#laneOf(row.scope, row) ?? this.#openLane(row.scope, row, row.lane);
      if (!lingeringKeysOf.has(lane)) lingeringKeysOf.set(lane, row.lingeringKeys);
      this.#restoreBlock(lane, row);
    }
    for (const [lane, lingeringKeys] of lingeringKeysOf) {
      if (lane.guaranteed.keys < lingeringKeys) throw damaged();
      this.#count(lane, 1);
      this.#windowEnds.update(lane.inWindowEnds, true);
      while (lane.lingering.keys < lingeringKeys) this.#endWindow(lane);
    }
    if (this.guaranteed.keys + this.#lingering.keys !== keys) throw damaged();
  }

  #restoreBlock(lane: Lane, { lane: number, endsPartition, records }: BlockRow): void {
    let address = lane.end;
    this.#blocks.open(lane, endsPartition).bytes = records.length;
    lane.end = this.#pages.append(address, records);
    const isWhole = forEachRecord(records, this.#header, () => {
      this.#register(lane, address);
      address = this.#pages.skip(address, this.#header.recordBytes);
    });
    if (!isWhole || records.length === 0 || number !== lane.number) throw damaged();
  }

  /**
   * Returns the limit that a scope has reached, or null. `use` counts the scope's guaranteed keys. The answer assumes
   * that `leftKeys` of these keys, with `leftBytes` in all, have already left their window.
   */
  #limitReached(use: Use, leftKeys: number, leftBytes: number): keyof KeyLimits | null {
    const { guaranteed, limits } = this;
    if (use.keys - leftKeys >= SHARE_FACTOR * (limits.maxKeys - guaranteed.keys + leftKeys)) return 'maxKeys';
    return use.bytes - leftBytes >= SHARE_FACTOR * (limits.maxBytes - guaranteed.bytes + leftBytes) ? 'maxBytes' : null;
  }

  /**
   * Returns a time after which the scope has room again, counting only the keys that leave their window in this lane.
   * Returns Infinity if all keys of the lane would not free enough room.
   */
  #roomThrough({ scope, guaranteed, windowMillis, lastMillis }: Lane): number {
    if (this.#limitReached(scope.guaranteed, guaranteed.keys, guaranteed.bytes) !== null) return Infinity;
    const header = this.#header;
    let address = guaranteed.start;
    let bytes = 0;
    for (let keys = 1; keys <= MAX_READ_FOR_RETRY; keys++) {
      this.#pages.read(address, header.bytes);
      bytes += header.recordBytes + INDEX_BYTES_PER_KEY;
      if (this.#limitReached(scope.guaranteed, keys, bytes) === null) return header.millis + windowMillis;
      address = this.#pages.skip(address, header.recordBytes);
    }
    return lastMillis + windowMillis;
  }

  #laneOf(name: string, lifetime: Lifetime): Lane | null {
    for (const lane of this.#scopes.get(name)?.lanes ?? [])
      if (lane.windowMillis === lifetime.windowMillis && lane.keepMillis === lifetime.keepMillis) return lane;
    return null;
  }

  #openLane(name: string, lifetime: Lifetime, number: number): Lane {
    const scope = this.#scopes.get(name) ?? new Scope(name);
    const lane = new Lane(scope, lifetime, number, this.#pages.open());
    this.#scopes.set(name, scope);
    scope.lanes.push(lane);
    return lane;
  }

  /** Makes the record at `address`, whose header is in `#header`, the newest guaranteed key of its lane. */
  #register(lane: Lane, address: number): void {
    const header = this.#header;
    this.#index.add(header, address);
    this.#templates.hold(header.template);
    this.#sum = (this.#sum + header.checksum) | 0;
    this.#checksum.add(checksumOfRecord(lane, header));
    lane.lastMillis = header.millis;
    push(lane.guaranteed, header);
  }

  /** Turns the oldest guaranteed key of the lane into a lingering key. */
  #endWindow(lane: Lane): void {
    const { guaranteed } = lane;
    const header = this.#header;
    this.#blocks.endingWindow(lane);
    this.#count(lane, -1);
    this.#pages.read(guaranteed.start, header.bytes);
    push(lane.lingering, header);
    this.#checksum.add(checksumOfLingering(lane));
    this.#shift(guaranteed, this.#pages.skip(guaranteed.start, header.recordBytes));
    this.#count(lane, 1);
    this.#windowEnds.update(lane.inWindowEnds, guaranteed.keys > 0);
    this.#reorder(lane);
  }

  /** Forgets the oldest lingering key of the lane. */
  #forget(lane: Lane): void {
    const { lingering, scope } = lane;
    const header = this.#header;
    this.#count(lane, -1);
    this.#pages.read(lingering.start, header.bytes);
    this.#blocks.dropping(lane, header.recordBytes, this.#pages.skip(lingering.start, header.recordBytes));
    this.#index.remove(header, lingering.start);
    this.#templates.release(header.template);
    this.#sum = (this.#sum - header.checksum) | 0;
    this.#checksum.add(-checksumOfRecord(lane, header) - checksumOfLingering(lane));
    this.#shift(lingering, this.#pages.drop(lingering.start, header.recordBytes));
    this.#count(lane, 1);
    this.#reorder(lane);
    if (lingering.keys + lane.guaranteed.keys > 0) return;
    this.#pages.close(lane.end);
    scope.lanes.splice(scope.lanes.indexOf(lane), 1);
    if (scope.lanes.length === 0) this.#scopes.delete(scope.name);
    // A snapshot leaves out an empty table, so a copy that restores it begins with the number 0 too.
    if (this.isEmpty) this.#nextLaneNumber = 0;
  }

  /** Takes the first record, whose header is in `#header`, out of a section. The second record is at `next`. */
  #shift(section: Section, next: number): void {
    const header = this.#header;
    section.add(-1, -header.recordBytes - INDEX_BYTES_PER_KEY);
    section.start = next;
    if (section.keys === 0) return;
    this.#pages.read(next, header.bytes);
    section.firstMillis = header.millis;
  }

  #evict(): void {
    const { guaranteed, limits } = this;
    const { maxBytes } = limits;
    const wanted = Math.max(LINGERING_SHARE * maxBytes - guaranteed.bytes, MIN_LINGERING_SHARE * maxBytes);
    const roomBytes = Math.min(wanted, maxBytes - guaranteed.bytes);
    const roomKeys = limits.maxKeys - guaranteed.keys;
    const lingering = this.#lingering;
    for (let left = MAX_EVICTED_AT_ONCE; left > 0 && lingering.keys > 0; left--) {
      if (lingering.keys <= roomKeys && lingering.bytes <= roomBytes) return;
      this.#forget(this.#evictions.first?.item.oldest as Lane);
    }
  }

  /**
   * Adds a lane to the totals of its scope and of the table, or subtracts it if `sign` is -1. The lane's own bytes count
   * as guaranteed while it has a guaranteed key, because only then can no eviction free them.
   */
  #count({ scope, guaranteed, lingering, ownBytes }: Lane, sign: 1 | -1): void {
    const isGuaranteed = guaranteed.keys > 0;
    const guaranteedBytes = sign * (guaranteed.bytes + (isGuaranteed ? ownBytes : 0));
    const lingeringBytes = sign * (lingering.bytes + (!isGuaranteed && lingering.keys > 0 ? ownBytes : 0));
    scope.guaranteed.add(sign * guaranteed.keys, guaranteedBytes);
    this.guaranteed.add(sign * guaranteed.keys, guaranteedBytes);
    scope.lingering.add(sign * lingering.keys, lingeringBytes);
    this.#lingering.add(sign * lingering.keys, lingeringBytes);
  }

  /** Updates the order of expiries and of evictions after the lingering keys of `changed` have changed. */
  #reorder(changed: Lane): void {
    const { scope } = changed;
    const { maxKeys, maxBytes } = this.limits;
    this.#expiries.update(changed.inExpiries, changed.lingering.keys > 0);
    scope.oldest = null;
    for (const lane of scope.lanes)
      if (lane.lingering.keys > 0 && (scope.oldest === null || lingersLonger(lane, scope.oldest))) scope.oldest = lane;
    scope.weight = Math.max(QUIET_WEIGHT, scope.lingering.keys / maxKeys, scope.lingering.bytes / maxBytes);
    this.#evictions.update(scope.inEvictions, scope.oldest !== null);
  }
}

/** Counts the record with this header as the last record of a section. */
function push(section: Section, header: Header): void {
  if (section.keys === 0) section.firstMillis = header.millis;
  section.add(1, header.recordBytes + INDEX_BYTES_PER_KEY);
}

const damaged = (): Error => new Error('the snapshot has a damaged table of idempotency keys');
