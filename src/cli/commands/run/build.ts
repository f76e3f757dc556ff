/**
 * `build`: bundles a state machine into one module ahead of time. An application that is itself bundled needs this,
 * because the source files of its state machine do not exist at run time.
 */
import { existsSync } from 'node:fs';
import { writeBuiltMachine } from '../../../embed/write-built-machine.ts';
import { defineCommand, EXIT } from '../../command.ts';
import { badOption, filePath, outputPath } from '../../options/options.ts';
import { json } from '../../options/shared.ts';
import { print, printJson } from '../../output.ts';

const options = {
  machine: filePath({ description: 'The state-machine module. It may be TypeScript.' }),
  out: outputPath({
    description: 'The module to write; it must end in .js or .mjs. Its type declarations go in the same directory.',
  }),
  json,
};

export const build = defineCommand({
  name: 'build',
  examples: ['--machine src/seats.ts --out src/seats.built.js'],
  options,
  async run({ machine, out, json: asJson }) {
    if (machine === undefined) throw badOption('--machine is needed');
    if (!existsSync(machine)) throw badOption(`--machine: there is no file ${machine}`);
    if (out === undefined) throw badOption('--out is needed');
    const built = await writeBuiltMachine({ module: machine, out });
    if (asJson) printJson(built);
    else print(`built the state machine into ${out}, with the hash ${built.hash}; import it in place of ${machine}`);
    return EXIT.done;
  },
});
