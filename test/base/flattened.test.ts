/** Tests that `flattened` answers every sequence of calls as a plain async generator does. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { flattened } from '../../src/base/flattened.ts';

type Groups = AsyncGenerator<Generator<string, void, undefined>>;
type Flatten = typeof flattened<string>;

async function* plain(groups: Parameters<Flatten>[0]): ReturnType<Flatten> {
  for await (const group of groups) for (const item of group) yield item;
}

/**
 * Flattens groups of letters, and returns all that happened.
 * @param source - Groups between commas. `!` makes its group throw, and the group `?` makes the source throw.
 * @param calls - `n`, `r` and `t` call `next`, `return` and `throw`. `.` awaits the calls so far.
 */
async function eventsOf(flatten: Flatten, source: string, calls: string): Promise<unknown[]> {
  const steps: string[] = [];
  function* lettersOf(group: string): Generator<string, void, undefined> {
    for (const letter of group) {
      steps.push(letter);
      if (letter === '!') throw 'from a group';
      yield letter;
    }
  }
  async function* groups(): Groups {
    try {
      for (const group of source.split(',')) {
        if (group === '?') throw 'from the source';
        yield lettersOf(group);
      }
    } finally {
      steps.push('closed');
    }
  }
  const items = flatten(groups());
  const answers: Promise<unknown>[] = [];
  for (const call of `${calls}.`) {
    if (call === '.') steps.push(`${(await Promise.all(answers)).length} answers`);
    else
      answers.push((call === 'n' ? items.next() : call === 'r' ? items.return() : items.throw('given')).catch(String));
  }
  return [steps, await Promise.all(answers)];
}

const sequencesOf = (length: number): string[] =>
  length === 0 ? [''] : sequencesOf(length - 1).flatMap((start) => [...'nrt.'].map((call) => start + call));

for (const source of ['abc,,de', 'ab!c,d', 'ab,?'])
  test(`every sequence of calls gets the answers of a plain generator: ${source}`, async () => {
    for (const start of ['', 'n.n.'])
      for (const calls of sequencesOf(5).map((end) => start + end))
        assert.deepEqual(await eventsOf(flattened, source, calls), await eventsOf(plain, source, calls), calls);
  });
