/** For `--require`: runs main.mjs in place of this checkout's `scriptorium`. Its copies, such as mutants, run as they are. */
const Module = require('node:module');
const { join } = require('node:path');

const PROGRAM = join(__dirname, '../../dist/src/cli/main.js');

const { runMain } = Module;
Module.runMain = (entry = process.argv[1]) => runMain(entry === PROGRAM ? join(__dirname, 'main.mjs') : entry);
