/**
 * Answers the `state` query, which shows one page of the user's state to an operator. Large values are truncated, so
 * that the answer has a bounded size. This file reads the value store's nodes (values/nodes.ts) directly, because the
 * proxies that handlers use (drafts) cannot list an object's keys one page at a time.
 */
import { type CallOutcome, OUTCOME } from '../format/calls.ts';
import type { CheckedDefinition } from '../format/definition.ts';
import { MAX_PAGE_ENTRIES, type StatePage, type StateRequest } from '../format/state.ts';
import { thaw } from '../values/build.ts';
import { isIndex, stepTo } from '../values/kinds.ts';
import { Container, isRecord, Leaf, List, type Stored } from '../values/nodes.ts';
import { unwrap } from '../values/walk.ts';
import { outcomeOf } from './outcomes.ts';
import type { Parts } from './parts.ts';

/**
 * The size of a page is estimated as a weight: 1 for each character or byte, plus VALUE_WEIGHT for each value.
 * Containers count as values, so a limit on the weight also keeps the nesting shallow enough to be encoded.
 */
const VALUE_WEIGHT = 20;
/** One entry of a page is cut short at this weight. */
const ENTRY_WEIGHT = 4096;
/** A page takes no further entries once it has this weight. */
const PAGE_WEIGHT = 512 * 1024;
const TEXT_PAGE_LENGTH = 65_536;

type Pair = [key: unknown, value: unknown];

export function statePage({ version }: CheckedDefinition, { store }: Parts, request: StateRequest): CallOutcome {
  return store.view((state) => {
    let node: unknown = unwrap(state as object);
    let path = 'state';
    for (const step of request.steps) {
      const found = node instanceof Container ? find(node, step) : undefined;
      if (found === undefined) return outcomeOf(OUTCOME.unknown, `${path} has no ${JSON.stringify(step)}`);
      path += stepTo((node as Container).kind, found[0]);
      node = found[1];
    }
    return outcomeOf(OUTCOME.returned, { version, ...new PageWriter().page(node, request) } satisfies StatePage);
  });
}

/** Finds the entry that one step of a path names. A step is text, so "7" also matches the keys `7` and `7n`. */
function find(node: Container, step: string): Pair | undefined {
  const keys =
    node instanceof List
      ? [isIndex(step) && Number(step)]
      : [step, Number(step), /^-?\d{1,1000}$/.test(step) && BigInt(step), true, false, null, undefined];
  const position = keys.map((key) => (String(key) === step ? node.find(key) : -1)).find((found) => found >= 0);
  return position === undefined ? undefined : pairAt(node, position);
}

/** A record is returned as a node, so that the rest of this file meets only one form of container. */
function pairAt(node: Container, position: number): Pair {
  const key = node.keyAt(position);
  const value = node.kind === 'set' ? key : (node.valueAt(position) as Stored);
  return [key, isRecord(value) ? thaw(value) : value];
}

function* pairsOf(node: Container, from: number): Generator<Pair> {
  if (node instanceof List) {
    for (let index = from; index < node.size; index++) yield pairAt(node, node.head + index);
    return;
  }
  let skipped = 0;
  for (const position of node.positions()) if (skipped++ >= from) yield pairAt(node, position);
}

function assembled({ kind }: Container, pairs: readonly Pair[]): object {
  if (kind === 'map') return new Map(pairs);
  const values = pairs.map(([, value]) => value);
  return kind === 'array' ? values : kind === 'set' ? new Set(values) : Object.fromEntries(pairs);
}

const isText = (value: unknown): value is string | Uint8Array =>
  typeof value === 'string' || value instanceof Uint8Array;

class PageWriter {
  #weight = 0;
  #isAbridged = false;

  page(node: unknown, { from, limit }: StateRequest): Omit<StatePage, 'version'> {
    const pageOf = (value: unknown, size: number | null, count: number) => {
      const next = size !== null && from + count < size ? from + count : null;
      return { value, size, next, isAbridged: this.#isAbridged };
    };
    const value = node instanceof Leaf ? node.value : node;
    if (isText(value)) return pageOf(value.slice(from, from + TEXT_PAGE_LENGTH), value.length, TEXT_PAGE_LENGTH);
    if (!(value instanceof Container)) return pageOf(value, null, 0);
    const pairs: Pair[] = [];
    for (const pair of pairsOf(value, from)) {
      if (pairs.length >= Math.min(limit, MAX_PAGE_ENTRIES) || this.#weight >= PAGE_WEIGHT) break;
      pairs.push(this.#pair(pair, this.#weight + ENTRY_WEIGHT));
    }
    return pageOf(assembled(value, pairs), value.size, pairs.length);
  }

  #pair([key, value]: Pair, maxWeight: number): Pair {
    return [this.#copy(key, maxWeight), this.#copy(value, maxWeight)];
  }

  /** Copies a node into plain data. Containers are cut short once the page's weight has reached `maxWeight`. */
  #copy(node: unknown, maxWeight: number): unknown {
    const value = node instanceof Leaf ? node.value : node;
    this.#weight += VALUE_WEIGHT + (isText(value) ? Math.min(value.length, ENTRY_WEIGHT) : 0);
    if (typeof value === 'bigint') this.#weight += value.toString(16).length;
    if (isText(value) && value.length > ENTRY_WEIGHT) {
      const start = typeof value === 'string' ? value.slice(0, ENTRY_WEIGHT) : '';
      return start + this.#more(value.length - start.length);
    }
    if (!(value instanceof Container)) return value;
    const pairs: Pair[] = [];
    for (const pair of pairsOf(value, 0)) {
      if (this.#weight >= maxWeight) return assembled(value, [...pairs, ['…', this.#more(value.size - pairs.length)]]);
      pairs.push(this.#pair(pair, maxWeight));
    }
    return assembled(value, pairs);
  }

  #more(count: number): string {
    this.#isAbridged = true;
    return `… ${count} more`;
  }
}
