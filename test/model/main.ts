/**
 * `npm run model -- [--scope WORDS] [--states N] [--depth N] [--trace]`
 *
 * Explores each scope whose name contains WORDS, and prints how far the search got. `--trace` also prints the progress
 * after each depth. Exits with 1 if any scope has a violation.
 */
import { parseArgs } from 'node:util';
import { loadOpened } from '../sim/mutants/patched-core.ts';
import { CLOSED, CLOSED_WITH_TWO_WORKERS, DIRECTED } from './directed.ts';
import { explore } from './scope.ts';

const { values } = parseArgs({
  options: {
    scope: { type: 'string', default: '' },
    states: { type: 'string', default: 'Infinity' },
    depth: { type: 'string', default: 'Infinity' },
    trace: { type: 'boolean', default: false },
  },
});
const progress = (depth: number, states: number): void => console.log(`depth ${depth}: ${states} states`);
const cores = await loadOpened([]);
for (const scope of [...CLOSED, ...CLOSED_WITH_TWO_WORKERS, ...DIRECTED].filter(({ name }) =>
  name.includes(values.scope),
)) {
  const started = process.hrtime.bigint();
  const limits = {
    states: Number(values.states),
    depth: Number(values.depth),
    ...(values.trace ? { progress } : {}),
  };
  const { states, superfluous, rows, depth, closed, localStates, cut, violation, lines } = explore(
    scope,
    cores,
    limits,
  );
  const seconds = Number(process.hrtime.bigint() - started) / 1e9;
  const how = closed ? 'closed' : 'not closed';
  console.log(
    `${scope.name}: ${states} states, depth ${depth}, ${how}; ` +
      `${superfluous} superfluous, ${rows} rows; ${localStates} local states, ${cut} cut; ${seconds.toFixed(1)} s`,
  );
  if (violation === null) continue;
  console.log(`${violation.message}\n${lines.join('\n')}`);
  process.exitCode = 1;
}
