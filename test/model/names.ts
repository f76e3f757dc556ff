/**
 * The names and slots of the participants. Each scribe has a slot, followed by a slot for each worker. Scribes are
 * named `Sa`, `Sb` …, workers `Wx`, `Wy`, and a worker's incarnations `Wx0`, `Wx1`. These names are easy to find and
 * replace inside any string of a state.
 */
import type { Peer } from '../../src/core/effects.ts';
import type { PeerKey } from '../../src/core/messages.ts';

export const scribeName = (at: number): string => `S${String.fromCharCode(97 + at)}`;
const workerName = (at: number): string => `W${String.fromCharCode(120 + at)}`;

export interface Cast {
  readonly scribes: number;
  readonly workers: number;
}

/** Returns the name of the participant in a slot. */
export const nameOf = ({ scribes }: Cast, slot: number): string =>
  slot < scribes ? scribeName(slot) : workerName(slot - scribes);

/** The slot that a peer's key belongs to. */
export function slotOf({ scribes }: Cast, key: PeerKey): number {
  return key.startsWith('scribe:') ? key.charCodeAt(8) - 97 : scribes + key.charCodeAt(8) - 120;
}

/** Returns the peer that a key belongs to, as a handshake would report it. */
export function peerOf(key: PeerKey): Peer {
  const name = key.slice(7);
  if (key.startsWith('scribe:')) return { role: 'scribe', storageUuid: name, scribeId: name };
  const workerId = name.slice(0, 2);
  return { role: 'worker', identity: { workerId, incarnation: name, address: workerId } };
}

/** A permutation of interchangeable participants. States that differ only by a symmetry count as one. */
export interface Symmetry {
  /** For each old slot, the new slot. */
  readonly slots: readonly number[];
  readonly rename: (text: string) => string;
}

function permutations(items: readonly number[]): number[][] {
  if (items.length === 0) return [[]];
  return items.flatMap((first) => permutations(items.filter((item) => item !== first)).map((rest) => [first, ...rest]));
}

const range = (from: number, count: number): number[] => Array.from({ length: count }, (_, at) => from + at);

/**
 * Returns all permutations of the first `alike` scribes, combined with all permutations of the workers. The identity
 * comes first, and is the only symmetry if `alike` is 0.
 */
export function symmetries(cast: Cast, alike: number): readonly Symmetry[] {
  const fixed = range(alike, cast.scribes - alike);
  const workers = range(cast.scribes, cast.workers);
  const found: Symmetry[] = [];
  for (const first of permutations(range(0, alike))) {
    for (const last of alike === 0 ? [workers] : permutations(workers)) {
      const slots = [...first, ...fixed, ...last];
      found.push({ slots, rename: renaming(cast, slots) });
    }
  }
  return found;
}

function renaming(cast: Cast, slots: readonly number[]): (text: string) => string {
  const to = new Map(slots.map((slot, from) => [nameOf(cast, from), nameOf(cast, slot)]));
  const known = new Map<string, string>();
  return (text) => {
    let renamed = known.get(text);
    if (renamed === undefined) {
      renamed = text.replace(/S[a-e]|W[xyz]/g, (name) => to.get(name) ?? name);
      known.set(text, renamed);
    }
    return renamed;
  };
}
