/**
 * Runs a machine's code in the thread of a test, under the guards that a worker has, and leaves no trace of them.
 *
 * A worker installs its guards once, in a thread that runs nothing else. A test's thread also has the test's own clock,
 * fake timers and mocks, which may change between any two calls. A machine's code is synchronous, so the same guards
 * are installed just before it runs, and removed right after it. No code of the test can run in between.
 */
import * as childProcess from 'node:child_process';
import * as crypto from 'node:crypto';
import * as dns from 'node:dns';
import * as fs from 'node:fs';
import * as fsPromises from 'node:fs/promises';
import * as http from 'node:http';
import * as https from 'node:https';
import Module from 'node:module';
import * as net from 'node:net';
import * as os from 'node:os';
import { performance } from 'node:perf_hooks';
import * as processModule from 'node:process';
import * as timers from 'node:timers';
import * as timersPromises from 'node:timers/promises';
import * as util from 'node:util';
import { ScriptoriumError } from '../../../base/errors.ts';
import { refuseLateWork, TIMERS } from '../../../node/machine/late-work.ts';
import { MAX_FRAMES } from '../../typed/guards/frames.ts';
import { guardHost } from '../../typed/guards/host.ts';
import { patch, temporarily } from '../../typed/guards/patches.ts';
import { replace } from '../../typed/guards/scope.ts';
import { withTemporaryGuards } from '../../typed/runtime/determinism.ts';
import { watchingBuiltIns } from './built-in-watch.ts';

/** Returns the real `Date`, even if fake timers have replaced the global one with a subclass or a wrapper. */
function realDate(): DateConstructor {
  let prototype = Object.getPrototypeOf(new Date(0));
  while (!Object.hasOwn(prototype, 'getTime')) prototype = Object.getPrototypeOf(prototype);
  return prototype.constructor;
}

/** Fake timers replace these globals. A machine gets the real ones: a fake `Date` could not be stored in its state. */
const REAL_GLOBALS = { Date: realDate(), Intl, performance };

/** The modules of Node.js whose functions tests commonly fake. */
const MOCKED_MODULES: readonly object[] = [
  childProcess,
  crypto,
  dns,
  fs,
  fsPromises,
  http,
  https,
  net,
  os,
  processModule,
  timers,
  timersPromises,
  util,
];

/**
 * The guards reach a named import, such as `import { randomUUID } from 'node:crypto'`, through `syncBuiltinESMExports`.
 * That function would also copy the test's mocks of Node's modules into their named imports, where they would remain
 * after the test has restored the module. So this function takes the mocks off the modules for the time of the call.
 */
function setMocksAside(): void {
  for (const namedImports of MOCKED_MODULES) {
    const module: object = Reflect.get(namedImports, 'default');
    for (const name of Object.keys(module)) {
      const { value, writable } = Object.getOwnPropertyDescriptor(module, name)!;
      const imported: unknown = Reflect.get(namedImports, name);
      if (writable && value !== imported && Object(imported) === imported) patch(module, name, { value: imported });
    }
  }
}

/** Runs `work`, which calls a `TypedMachine`, under the guards. Afterwards every global is as it was before. */
export function guarded<Result>(work: () => Result): Result {
  if (Object.isFrozen(Math))
    throw new ScriptoriumError(
      'BAD_OPTION',
      'testMachine cannot install its guards, because the built-in objects are frozen; run the test without --frozen-intrinsics',
    );
  return temporarily(() => {
    setMocksAside();
    try {
      return temporarily(() => {
        for (const [name, value] of Object.entries(REAL_GLOBALS)) patch(globalThis, name, { value });
        patch(Error, 'stackTraceLimit', { value: MAX_FRAMES });
        for (const name of TIMERS) replace(globalThis, name, () => refuseLateWork(name));
        guardHost();
        return withTemporaryGuards(() => watchingBuiltIns(work));
      });
    } finally {
      Module.syncBuiltinESMExports();
    }
  });
}
