/**
 * Refuses a state machine that is not a module of its own.
 *
 * Workers load a machine's module again in each of their threads, and store its code on the scribes. If that module is the
 * application, its server would start again in each thread, and its secrets would be stored. This happens when the machine is
 * defined in the application's file, or when a bundler has joined the two. Both are recognized here from the text of the bundle,
 * before any of it runs.
 */
import { basename, extname } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { DEFINED_MACHINE_KEY } from './exported-machine.ts';

const IMPORTS_PACKAGE = /(?:require\(|import\(|from ?)["']scriptorium["']/;
const STARTS_SERVER = /\b(?:startNode|startWorker)\b/;
const IMPORTS_TESTING = /(?:require\(|import\(|from ?)["']scriptorium\/testing["']/;

/** Throws BAD_OPTION if `text`, the code of the module at `path`, is more than a state machine. */
export function checkOwnModule(path: string, text: string): void {
  if (text.includes(DEFINED_MACHINE_KEY))
    throw wrongPlace(path, `the state machine is in ${path}, which a bundler has joined with a copy of scriptorium`);
  const server = IMPORTS_PACKAGE.test(text) ? STARTS_SERVER.exec(text)?.[0] : undefined;
  if (server !== undefined)
    throw wrongPlace(path, `the state machine is in ${path}, together with the application that calls ${server}`);
  if (IMPORTS_TESTING.test(text)) throw wrongPlace(path, `the state machine is in ${path}, together with its test`);
}

/** The error for a machine that is not a module of its own. `path` is the file that has it, if there is one. */
export function wrongPlace(path: string | null, problem: string): ScriptoriumError {
  const application = path === null ? 'app.js' : basename(path);
  const stem = application.startsWith('machine.') ? 'rules' : 'machine';
  const file = stem + (extname(application) || '.js');
  const message = `${problem}. Workers load a state machine in threads of their own, so it must be a module of its own:

  // ${file}
  import { defineMachine } from 'scriptorium/machine';
  export default defineMachine({ name, state, commands });

  // ${application}
  import machine from './${file}';
  const node = await startNode({ directory, machine });

If you have these two files, and bundle the application, then build the machine beforehand, and import what was built:

  npx scriptorium build --machine ${file} --out ${stem}.built.js

  import machine from './${stem}.built.js';`;
  return new ScriptoriumError('BAD_OPTION', message);
}
