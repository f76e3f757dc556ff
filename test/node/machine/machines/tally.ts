/**
 * A state machine that can freeze its state, as the built-in machines do. It counts how often each command was given.
 * A query is a command, and its answer is the count. The first piece of a snapshot says which method has made it.
 */
import type { BuiltInStateMachine } from '../../../../src/node/machine/built-in-contract.ts';
import type { FrozenPiece } from '../../../../src/node/machine/frozen-state.ts';

export interface TallyOptions {
  readonly lacksDigest?: boolean;
  /** `miscounts`: counts each command twice, which no result shows. `failsCheck`: a frozen state fails its check. */
  readonly flaw?: 'miscounts' | 'failsCheck';
  /** `freeze` returns null, as in an older version of a built-in machine. */
  readonly isOld?: boolean;
}

/** No package has such a condition, so the flag has no other effect. It affects only the threads that get it. */
const FLAG = '--conditions=tally:';
export const tallyFlags = (options: TallyOptions): string[] => [FLAG + JSON.stringify(options)];

const pieceOf = (text: string): FrozenPiece => ({ bytes: () => Buffer.from(text) });

export default function createTally(): BuiltInStateMachine {
  const flag = process.execArgv.find((one) => one.startsWith(FLAG));
  const { lacksDigest, flaw, isOld }: TallyOptions = JSON.parse(flag?.slice(FLAG.length) ?? '{}');
  let counts = new Map<string, number>();
  return {
    apply(command) {
      const key = Buffer.from(command).toString();
      counts.set(key, (counts.get(key) ?? 0) + (flaw === 'miscounts' ? 2 : 1));
      return undefined;
    },
    read: (query) => Buffer.from(String(counts.get(Buffer.from(query).toString()) ?? 0)),
    ...(lacksDigest !== true && { digest: () => String([...counts.values()].reduce((sum, count) => sum + count, 0)) }),
    snapshot: () => ['snapshot', ...[...counts].map((entry) => JSON.stringify(entry))].map((text) => Buffer.from(text)),
    restore([, ...pieces]) {
      counts = new Map(pieces.map((piece) => JSON.parse(Buffer.from(piece).toString())));
    },
    freeze() {
      if (isOld === true) return null;
      const entries = [...counts];
      return {
        *pieces() {
          yield pieceOf('freeze');
          for (const entry of entries) yield pieceOf(JSON.stringify(entry));
          if (flaw === 'failsCheck') throw new Error('the pieces have another digest');
        },
        release() {},
      };
    },
  };
}
