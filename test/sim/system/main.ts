/** Runs seeds of the whole system: `npm run sim -- system [SCENARIO …] [--seed 1] [--seeds 1] [--trace]`. */
import { parseArgs } from 'node:util';
import { runTask } from './run.ts';
import { SCENARIOS, type ScenarioName } from './scenarios.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { seed: { type: 'string' }, seeds: { type: 'string' }, trace: { type: 'boolean' } },
});
const first = Number(values.seed ?? 1);
for (const scenario of (positionals.length > 0 ? positionals : Object.keys(SCENARIOS)) as ScenarioName[])
  for (let seed = first; seed < first + Number(values.seeds ?? 1); seed++) {
    const before = process.cpuUsage();
    const { violation, trace, events } = await runTask({ scenario, seed });
    const { user, system } = process.cpuUsage(before);
    if (values.trace) console.log(trace.join('\n'));
    const cost = `${events} events, ${Math.round((user + system) / 1000)} ms`;
    console.log(`${scenario} ${seed} (${cost}): ${violation?.message ?? 'ok'}`);
    if (violation !== null) process.exitCode = 1;
  }
