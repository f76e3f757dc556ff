/** Matches Redis' glob patterns, by which a client of the Sentinel port names channels. */

/** A class such as `[^a-c]`, which need not be closed, or else one character, which may be escaped. */
const TOKEN = /\[(\^?)((?:\\.|[^\]])*)\]?|\\?./gs;
const RANGE = /\\?(.)(?:-(.))?/gs;

/** It never backtracks, so the time is at most the length of the text times that of the pattern. */
export function matchesGlob(pattern: string, text: string): boolean {
  // The lengths of the prefixes of the text that match the pattern so far, in ascending order.
  let ends = [0];
  for (const token of pattern.matchAll(TOKEN)) {
    const [shortest] = ends;
    if (shortest === undefined) return false;
    if (token[0] === '*') ends = Array.from({ length: text.length + 1 - shortest }, (_, more) => shortest + more);
    else ends = ends.filter((end) => end < text.length && accepts(token, text[end]!)).map((end) => end + 1);
  }
  return ends.includes(text.length);
}

function accepts([token, negation, members]: RegExpExecArray, character: string): boolean {
  if (members === undefined) return token === '?' || token.at(-1) === character;
  const ranges = [...members.matchAll(RANGE)].map(([, one = '', other = one]) => [one, other].sort());
  return ranges.some(([low, high]) => character >= low! && character <= high!) !== (negation === '^');
}
