/**
 * Refuses a state machine whose module also contains the application or a test.
 *
 * Workers load a machine's module in each state machine thread, and store its code on the scribes. If that module also
 * held the application, the application's server would start in each thread, and its secrets would reach the scribes.
 *
 * A module holds both if the machine is defined in the application's file, or if a bundler has merged the two files.
 * Both cases are recognized from the text of the bundle, before any of the code runs.
 */
import { basename, extname } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { DEFINED_MACHINE_KEY } from './exported-machine.ts';

const IMPORTS_PACKAGE = /(?:require\(|import\(|from ?)["']scriptorium["']/;
const STARTS_SERVER = /\b(?:startNode|startWorker)\b/;
const IMPORTS_TESTING = /(?:require\(|import\(|from ?)["']scriptorium\/testing["']/;

/** Throws BAD_OPTION if `text`, the code of the module at `path`, contains an application or a test. */
export function checkOwnModule(path: string, text: string): void {
  // The string DEFINED_MACHINE_KEY occurs in scriptorium's own code. So if the module contains that string, a bundler
  // has copied scriptorium into the module.
  if (text.includes(DEFINED_MACHINE_KEY))
    throw wrongPlace(path, `the state machine is in ${path}, which a bundler has joined with a copy of scriptorium`);
  const server = IMPORTS_PACKAGE.test(text) ? STARTS_SERVER.exec(text)?.[0] : undefined;
  if (server !== undefined)
    throw wrongPlace(path, `the state machine is in ${path}, together with the application that calls ${server}`);
  if (IMPORTS_TESTING.test(text)) throw wrongPlace(path, `the state machine is in ${path}, together with its test`);
}

/** Returns the error for a machine that is not in a module of its own. `path` is its file, or null if unknown. */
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

If you already have these two files and you bundle the application, build the machine first and import the built file:

  npx scriptorium build --machine ${file} --out ${stem}.built.js

  import machine from './${stem}.built.js';`;
  return new ScriptoriumError('BAD_OPTION', message);
}
