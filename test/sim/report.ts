/** Reports a failing seed: its last events, and a command that repeats the failure with as few faults as possible. */

import { type Cores, realCores } from './cores.ts';
import { type RunKind, type RunResult, replaySeed, runSeed } from './run.ts';
import { LEGEND } from './trace.ts';

/** The most runs that are spent on shrinking one failure. */
const MAX_RUNS = 150;

/**
 * Finds out which faults of a failing seed matter. It leaves out halves of the faults, and then ever smaller parts, as
 * long as the same invariant still breaks. Returns the numbers of the faults that can be left out.
 */
function shrink({ seed, kind, violation, faultCount }: RunResult, cores: Cores): ReadonlySet<number> {
  let leftOut: ReadonlySet<number> = new Set();
  if (violation === null) return leftOut;
  let kept = Array.from({ length: faultCount }, (_, at) => at + 1);
  let runs = 0;
  for (let size = Math.ceil(kept.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < kept.length && runs < MAX_RUNS; ) {
      const part = kept.slice(at, at + size);
      const more = new Set([...leftOut, ...part]);
      runs++;
      if (runSeed(seed, cores, kind, more).violation?.invariant !== violation.invariant) at += size;
      else {
        leftOut = more;
        kept = kept.filter((number) => !more.has(number));
      }
    }
  }
  return leftOut;
}

export function reportFailure(failed: RunResult, cores: Cores, limit = 60): string {
  const { seed, kind, violation, faultCount } = failed;
  const leftOut = shrink(failed, cores);
  const { lines } = replaySeed(seed, cores, limit, kind, leftOut);
  const numbers = [...leftOut].sort((left, right) => left - right);
  const isOnEngine = cores.newDisk !== undefined;
  const kept = { seed, kind, ...(isOnEngine && { engine: 'real' }), leftOut: numbers, found: violation?.invariant };
  return [
    `seed ${seed} breaks ${violation?.message}`,
    `${faultCount - leftOut.size} of its ${faultCount} faults matter`,
    LEGEND,
    ...lines,
    `repeat: npm run sim -- --seed ${seed} --kind ${kind}${isOnEngine ? ' --engine real' : ''} --leave-out '${numbers}' --verbose`,
    `keep: ${JSON.stringify(kept)} in test/seeds/kept.json`,
  ].join('\n');
}

/** Runs the seeds. Fails with the report of the first that breaks an invariant. */
export const checkSeeds = (seeds: readonly number[], kind: RunKind, cores = realCores): RunResult[] =>
  seeds.map((seed) => {
    const result = runSeed(seed, cores, kind);
    if (result.violation !== null) throw new Error(reportFailure(result, cores));
    return result;
  });
