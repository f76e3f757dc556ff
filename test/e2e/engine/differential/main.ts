/**
 * `npm run e2e -- redis-differential [PROGRAM …] [--commands 200000] [--seed 1] [--only PATTERN] [--no-controls]`: replays random
 * commands late and compares the contents. Then it takes out each guard, and must find a difference. Exits 1 otherwise.
 */
import { parseArgs } from 'node:util';
import { REDIS_SERVER } from '../servers.ts';
import { CONTROLS } from './controls.ts';
import { type Outcome, runDifferential } from './run.ts';

const COMMANDS_PER_RUN = 25_000;

const { values, positionals } = parseArgs({
  allowPositionals: true,
  allowNegative: true,
  options: {
    commands: { type: 'string', default: '200000' },
    seed: { type: 'string', default: '1' },
    only: { type: 'string', default: '' },
    controls: { type: 'boolean', default: true },
  },
});

function report(what: string, { differences, history }: Outcome, isExpected = false): void {
  const isRight = differences.length > 0 === isExpected;
  console.log(`${isRight ? 'ok    ' : 'FAILED'} ${what}: ${differences.length} differences`);
  if (isRight) return;
  process.exitCode = 1;
  for (const difference of differences.slice(0, 3)) {
    const family = /^\d\/(\d+:\w+:)/.exec(difference)?.[1];
    console.log(
      [difference, ...(family === undefined ? [] : history(family).slice(-25))].join('\n    ').replaceAll('\r\n', ' '),
    );
  }
}

for (const program of positionals.length > 0 ? positionals : [REDIS_SERVER]) {
  let seed = Number(values.seed);
  let guards: readonly string[] = [];
  for (let left = Number(values.commands); left > 0; left -= COMMANDS_PER_RUN, seed++) {
    const count = Math.min(left, COMMANDS_PER_RUN);
    const outcome = await runDifferential({ program, seed, count, only: new RegExp(values.only) });
    report(`${program}, ${count} commands, seed ${seed}`, outcome);
    guards = [...outcome.policy.guards, ...outcome.policy.refused.keys()];
  }
  for (const [without, control] of Object.entries(CONTROLS)) {
    if (!values.controls || !guards.includes(without)) continue;
    report(`${program}, with the guard for ${without}`, await runDifferential({ program, seed, ...control }));
    report(`${program}, without it`, await runDifferential({ program, seed, ...control, without }), true);
  }
}
