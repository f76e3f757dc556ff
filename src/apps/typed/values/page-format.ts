/**
 * Writes, checks and decodes the pieces of a snapshot in pages (docs/internals/value-format.md).
 *
 * The first piece, the *head*, holds the root of the state and its digest. Every other piece holds one page. Wherever
 * a large container occurs, a piece has only a *reference*: the kind, size, hash and number of pages of the container.
 * The pages of those containers follow the piece, depth first. So each piece can be checked by itself, and its result
 * can be kept for as long as the page does not change.
 */

import { malformed, ValueReader } from './decode.ts';
import { ValueWriter } from './encode.ts';
import { MalformedValue, PAGED_FORMAT_VERSION, TAG } from './format.ts';
import { AsciiText, digestOf } from './hash.ts';
import { CONTAINER_KINDS, type ContainerKind, isPrimitive, type Primitive } from './kinds.ts';
import { Container, Leaf, type Settled, type Stored } from './nodes.ts';
import type { EncodedPage, Page } from './pages.ts';
import { type FrozenRecord, isArrayRecord, MAX_RECORD_WEIGHT } from './records.ts';
import { BASE_WEIGHT, type Countable, LARGE_WEIGHT, type Tallied, Tally } from './tally.ts';

/** What a piece says about a large container, whose pages follow. */
export interface Reference extends Tallied {
  readonly kind: ContainerKind;
  readonly size: number;
  readonly pageCount: number;
  /** The number of containers around the large container. */
  readonly depth: number;
}

/** What the bytes of a page contain. */
export interface CheckedPage {
  readonly tally: Tally;
  readonly references: readonly Reference[];
  /** The keys of the page's entries; none for an array. */
  readonly keys: readonly Primitive[];
  /** See `EncodedPage.heapBytes`. */
  readonly heapBytes: number;
}

/** The heap that a decoded record or node takes in addition to its weight, roughly. */
const RECORD_HEAP_BYTES = 40;
const NODE_HEAP_BYTES = 256;
/** Up to this many keys, an array finds a repeated key faster than a Set. */
const FEW_KEYS = 16;

const mismatch = () => new MalformedValue('the content of the snapshot does not match its digest');

export class PieceWriter extends ValueWriter {
  constructor() {
    super(Infinity);
  }

  encodeHead(root: Settled): Uint8Array {
    this.length = 0;
    this.byte(PAGED_FORMAT_VERSION);
    this.#value(root);
    this.primitive(digestOf(root));
    return this.take();
  }

  encodePage(container: Container, { start, end }: Page): Uint8Array {
    this.length = 0; // A stack overflow may have interrupted the previous call.
    this.#entries(container, start, end);
    return this.take();
  }

  #value(value: Stored): void {
    if (typeof value !== 'object' || value === null) this.primitive(value);
    else if (value instanceof Leaf) this.leaf(value.value);
    else if (!(value instanceof Container)) this.#record(value);
    else if (value.pages === undefined) this.#entries(value, 0, value.slots.length);
    else {
      this.byte(TAG.reference);
      this.head(TAG[value.kind], value.size);
      for (const number of [value.pages.list.length, value.high, value.low]) this.count(number >>> 0);
    }
  }

  #entries(container: Container, start: number, end: number): void {
    const { kind } = container;
    let count = 0;
    for (let position = start; position < end; position++) if (container.isUsed(position)) count++;
    this.head(TAG[kind], count);
    for (let position = start; position < end; position++) {
      if (!container.isUsed(position)) continue;
      if (kind !== 'array') this.primitive(container.keyAt(position));
      if (kind !== 'set') this.#value(container.valueAt(position) as Stored);
    }
  }

  #record(record: FrozenRecord): void {
    if (isArrayRecord(record)) {
      this.head(TAG.array, record.length);
      for (const item of record) this.#value(item);
      return;
    }
    const names = Object.keys(record);
    this.head(TAG.object, names.length);
    for (const name of names) {
      this.primitive(name);
      this.#value(record[name]);
    }
  }
}

/**
 * Checks the head of a snapshot, and returns its digest and references. Throws `MalformedValue` unless the root matches
 * the digest. The caller must check the references against the pages that follow.
 */
export function checkHead(bytes: Uint8Array): { readonly digest: string; readonly references: readonly Reference[] } {
  const checker = new PieceChecker(bytes);
  checker.version(PAGED_FORMAT_VERSION);
  const digest = digestOf(checker.item(0));
  if (checker.value() !== digest) throw mismatch();
  checker.end();
  return { digest, references: checker.references };
}

/**
 * Checks one page of the container that `owner` refers to, and computes the page's hash. Throws `MalformedValue` for
 * any bytes that `decodePage` could not decode. Only the caller can tell whether a key also occurs in another page.
 */
export function checkPage(bytes: Uint8Array, owner: Reference): CheckedPage {
  const checker = new PieceChecker(bytes);
  const keys: Primitive[] = [];
  const tally = checker.page(owner, keys);
  checker.end();
  return { tally, references: checker.references, keys, heapBytes: tally.weight + checker.extraHeapBytes };
}

/** Throws `MalformedValue` unless `pages`, the tally of all pages of a container, is what `reference` has announced. */
export function checkReference(reference: Reference, pages: Tally): void {
  if (pages.size !== reference.size || pages.high !== reference.high || pages.low !== reference.low) throw mismatch();
  if (pages.weight < LARGE_WEIGHT) throw malformed('a small container in pages');
}

/** Reads a piece without building its containers. */
class PieceChecker extends ValueReader {
  readonly references: Reference[] = [];
  extraHeapBytes = 0;
  /** How many of the values so far would be nodes. A container that holds a node cannot be a record. */
  #nodes = 0;
  /** Stands for the latest string that `item` has returned. */
  readonly #text: AsciiText;

  constructor(bytes: Uint8Array) {
    super(bytes, Infinity);
    this.#text = new AsciiText(bytes);
  }

  page({ kind, depth }: Reference, keys: Primitive[]): Tally {
    if (this.tag() !== TAG[kind]) throw malformed('a page of another kind than its container');
    const tally = this.#content(kind, depth, keys);
    if (tally.size === 0) throw malformed('an empty page');
    return tally;
  }

  item(depth: number): Countable {
    const tag = this.tag();
    if (tag === TAG.utf8 && this.ascii(this.#text)) return this.#text;
    if (tag < TAG.date) return this.primitive(tag);
    if (tag === TAG.reference) return this.#reference(depth);
    const kind = CONTAINER_KINDS[tag];
    if (kind !== undefined) return this.#container(kind, depth);
    const leaf = new Leaf(this.leaf(tag));
    this.#countNode();
    this.extraHeapBytes -= leaf.outerWeight; // The content of a byte array lies outside the heap.
    return leaf;
  }

  #container(kind: ContainerKind, depth: number): Tally {
    const nodesBefore = this.#nodes;
    const keys: Primitive[] = [];
    const tally = this.#content(kind, depth, keys);
    if (tally.weight >= LARGE_WEIGHT) throw malformed('a large container without pages');
    if (hasRepeats(keys)) throw malformed('a key twice');
    const isRecord =
      (kind === 'object' || kind === 'array') && tally.weight <= MAX_RECORD_WEIGHT && this.#nodes === nodesBefore;
    if (isRecord) this.extraHeapBytes += RECORD_HEAP_BYTES;
    else this.#countNode();
    return tally;
  }

  /** Reads the count and the entries of a container or page, and adds their keys to `keys`. */
  #content(kind: ContainerKind, depth: number, keys: Primitive[]): Tally {
    const tally = new Tally(kind);
    for (let left = this.entries(depth); left > 0; left--) {
      if (kind === 'array') tally.addItem(this.item(depth + 1));
      else {
        const key = this.key(kind);
        keys.push(key);
        tally.addEntry(key, kind === 'set' ? undefined : this.item(depth + 1));
      }
    }
    return tally;
  }

  #reference(depth: number): Reference {
    const kind = CONTAINER_KINDS[this.tag()];
    if (kind === undefined) throw malformed('a reference to something that is no container');
    const size = this.entries(depth);
    const pageCount = this.count();
    const high = this.count() | 0;
    const low = this.count() | 0;
    const reference = { kind, size, pageCount, high, low, depth, outerWeight: BASE_WEIGHT };
    this.references.push(reference);
    this.#countNode();
    return reference;
  }

  #countNode(): void {
    this.#nodes++;
    this.extraHeapBytes += NODE_HEAP_BYTES;
  }
}

function hasRepeats(keys: readonly Primitive[]): boolean {
  if (keys.length > FEW_KEYS) return new Set(keys).size < keys.length;
  for (let index = 1; index < keys.length; index++) if (keys.includes(keys[index - 1], index)) return true;
  return false;
}

/** Decodes a head that `checkHead` has accepted. `nested` has the container for each of its references. */
export function decodeHead(bytes: Uint8Array, nested: readonly Container[]): Settled {
  const decoder = new PieceDecoder(bytes, nested);
  decoder.version(PAGED_FORMAT_VERSION);
  return decoder.stored(0);
}

/** Decodes a page that `checkPage` has accepted. `nested` has the container for each of its references. */
export const decodePage = (bytes: Uint8Array, nested: readonly Container[]): ReturnType<EncodedPage['decode']> =>
  new PieceDecoder(bytes, nested).page();

class PieceDecoder extends ValueReader {
  readonly #nested: Iterator<Container>;

  constructor(bytes: Uint8Array, nested: readonly Container[]) {
    super(bytes, Infinity);
    this.#nested = nested.values();
  }

  page(): ReturnType<EncodedPage['decode']> {
    const kind = CONTAINER_KINDS[this.tag()]!;
    const keys: Primitive[] = [];
    const values: Stored[] = [];
    for (let left = this.count(); left > 0; left--) {
      if (kind !== 'array') keys.push(this.key(kind));
      const value = kind === 'set' ? undefined : this.stored(0);
      values.push(isPrimitive(value) || value instanceof Leaf ? value : value.compacted());
    }
    return { keys, values };
  }

  override stored(depth: number, tag = this.tag()): Settled {
    if (tag !== TAG.reference) return super.stored(depth, tag);
    this.tag();
    for (let number = 0; number < 4; number++) this.count();
    return this.#nested.next().value;
  }
}
