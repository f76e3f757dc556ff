/** A seeded random number generator. */
import { Entry } from '../../../service.ts';

/** What a generator of inputs draws from. The same seed gives the same draws. */
export interface Chance {
  /** A number in [0, 1). */
  readonly random: () => number;
  /** A whole number from `min` to `max`, both included. */
  readonly integer: (min: number, max: number) => number;
  /** One of `choices`, which must not be empty. */
  readonly pick: <Choice>(choices: readonly Choice[]) => Choice;
}

export function chanceOf(seed: number): Chance {
  const source = new Entry(seed, 0, 0);
  const random = (): number => source.random();
  const integer = (min: number, max: number): number => min + Math.floor(random() * (max - min + 1));
  return { random, integer, pick: (choices) => choices[integer(0, choices.length - 1)]! };
}
