/** Reads the options of `XADD` and `XTRIM` as the server replicates them. */
import { keyword } from './effect-scan.ts';

/** How many words each option has, with its name. A threshold may have `=` or `~` before it. */
const WIDTHS: ReadonlyMap<string, number> = new Map(
  Object.entries({
    nomkstream: 1,
    keepref: 1,
    delref: 1,
    acked: 1,
    idmpauto: 2,
    idmp: 3,
    maxlen: 2,
    minid: 2,
    limit: 2,
  }),
);

export interface StreamOptions {
  /** For each option that is given, where its words begin and end. */
  readonly given: ReadonlyMap<string, readonly [start: number, end: number]>;
  /** Position of the first word that is no option: the id of a new entry. */
  readonly end: number;
}

/** `words` begin with the key. */
export function streamOptions(words: readonly Buffer[]): StreamOptions {
  const given = new Map<string, readonly [number, number]>();
  for (let start = 1; ; ) {
    const name = keyword(words[start]);
    const width = WIDTHS.get(name);
    if (width === undefined) return { given, end: start };
    const hasSign = (name === 'maxlen' || name === 'minid') && /^[=~]$/.test(keyword(words[start + 1]));
    const end = start + width + (hasSign ? 1 : 0);
    given.set(name, [start, end]);
    start = end;
  }
}
