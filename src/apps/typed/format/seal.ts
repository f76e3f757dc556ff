/** The last line of a typed machine's bundle, which names the version of the typed runtime (../runtime/bundle.ts). */

const MARK = /^\/\/ typed runtime (\d+)/;

export const markOf = (version: number): string => `// typed runtime ${version}\n`;

/** Returns the version that the last line of a bundle names. Returns NaN for the bundle of a byte-level machine. */
export const markedVersion = (text: string): number =>
  Number(MARK.exec(text.slice(text.lastIndexOf('\n', text.length - 2) + 1))?.[1]);
