/** For `--require`: runs main.mjs in place of this checkout's `scriptorium`. Its copies, such as mutants, run as they are. */
const Module = require('node:module');
const { join } = require('node:path');

const PROGRAM = join(__dirname, '../../dist/src/cli/main.js');

// These come as one file anyway, which the tests must run.
const isBundled = ['status', 'check'].includes(process.argv[2]);

const { runMain } = Module;
Module.runMain = (entry = process.argv[1]) =>
  runMain(entry === PROGRAM && !isBundled ? join(__dirname, 'main.mjs') : entry);
