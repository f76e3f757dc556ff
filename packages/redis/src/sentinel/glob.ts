/** Matches Redis' glob patterns, which clients of the Sentinel port use to subscribe to channels with `PSUBSCRIBE`. */

/**
 * Splits a pattern into tokens. A token is either a character class such as `[^a-c]`, whose closing bracket may be
 * missing, or a single character, which may be escaped with a backslash.
 */
const TOKEN = /\[(\^?)((?:\\.|[^\]])*)\]?|\\?./gs;
const RANGE = /\\?(.)(?:-(.))?/gs;

/**
 * Returns whether the whole text matches the pattern. It never backtracks, so the time is at most proportional to the
 * length of the text times the length of the pattern.
 */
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
