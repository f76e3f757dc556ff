/**
 * The state machine of the whole-system simulation. Its state lists every command with the version of the code that
 * applied it, and each answer depends on the whole list. So the final state determines what every earlier answer must
 * have been.
 */
import type { StateMachine } from '../../../src/node/machine/contract.ts';

export interface Traits {
  /** The identity of the machine. Most scenarios leave it out, since they have only one machine. */
  readonly name?: string;
  readonly version: number;
  readonly hasDigest: boolean;
  /** Bytes that make a snapshot span several blocks. */
  readonly ballastBytes: number;
  /** What goes wrong with snapshots once the state has `flawFrom` commands. */
  readonly flaw: 'none' | 'loses-first' | 'loses-last' | 'restores-less' | 'throws';
  readonly flawFrom: number;
  /** The only worker that can load the machine, as if the other workers lacked a native package. */
  readonly onlyOn?: string;
  /** The only worker that survives `POISON`, as if it had more memory. */
  readonly survivesOn?: string;
  /** The machine records the Node.js version instead of its own, as if each Node.js computed commands differently. */
  readonly dependsOnNode?: boolean;
  /** Commands have empty results, so only reads and a digest show the state. */
  readonly isSilent?: boolean;
  /** The digest is empty while the state has fewer commands than this. */
  readonly digestFrom?: number;
  /** `POISON` ends the whole process, and not only the thread. */
  readonly isFatal?: boolean;
  /** The processor time that each command takes. */
  readonly workMillis?: number;
}

/** The number of a command that ends the thread. */
export const POISON = 2 ** 32 - 1;

/** A command's number, and the version that applied it. */
export type Line = readonly [command: number, version: number];

/** The answer to the last of these commands. */
export function answerTo(lines: readonly Line[]): string {
  let hash = 0;
  for (const [command, version] of lines) hash = (Math.imul(hash, 31) + command * 7 + version) >>> 0;
  return `${lines.length} ${lines.at(-1)} ${hash}`;
}

function ledger(traits: Traits): StateMachine {
  const { hasDigest, ballastBytes, flaw, flawFrom, onlyOn, survivesOn, isSilent, digestFrom = 0 } = traits;
  const version = traits.dependsOnNode ? Number(process.version) : traits.version;
  if (onlyOn !== undefined && onlyOn !== process.title) throw new Error('a package is not installed');
  let lines: Line[] = [];
  const shows = (one: Traits['flaw']): boolean => flaw === one && lines.length >= flawFrom;
  return {
    apply(command) {
      const number = Buffer.from(command.subarray(0, 4)).readUInt32LE();
      if (number === POISON && traits.isFatal) process.abort();
      else if (number === POISON && survivesOn !== process.title) process.exit(1);
      (process as unknown as { work(millis: number): void }).work(traits.workMillis ?? 0);
      lines.push([number, version]);
      return Buffer.from(isSilent ? '' : answerTo(lines));
    },
    read: () => Buffer.from(JSON.stringify(lines)),
    *snapshot() {
      if (shows('throws')) throw new Error('this state cannot be written');
      yield Buffer.from(
        JSON.stringify(lines.slice(shows('loses-first') ? 1 : 0, shows('loses-last') ? -1 : undefined)),
      );
      yield Buffer.alloc(ballastBytes, lines.length);
    },
    restore(pieces) {
      const [first] = [...pieces];
      lines = JSON.parse(Buffer.from(first as Uint8Array).toString());
      if (shows('restores-less')) lines.shift();
    },
    ...(hasDigest && { digest: () => (lines.length < digestFrom ? '' : answerTo(lines)) }),
  };
}

/** The text of a module with these traits. */
export function sourceOf(traits: Traits): string {
  const plain = `(${ledger})(${JSON.stringify(traits)})`;
  const machine = traits.name === undefined ? plain : `{ ...${plain}, name: ${JSON.stringify(traits.name)} }`;
  return `export default () => { const POISON = ${POISON}; ${answerTo}; return ${machine}; };`;
}
