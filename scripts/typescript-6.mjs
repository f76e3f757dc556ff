/**
 * Makes the name `typescript` stand for TypeScript 6 in this process. TypeDoc and dependency-cruiser call the
 * compiler's JavaScript API, which TypeScript 7, the compiler of this project, does not have. npm cannot install a peer
 * in a second version, so package.json installs version 6 under an alias. Import this file before loading either tool.
 * Beside TypeScript 7, dependency-cruiser 17.3 reads no .ts file at all, and reports success.
 */
import { createRequire, register } from 'node:module';
import { isMainThread } from 'node:worker_threads';

/** The module hook. Node.js loads this file a second time, in the thread that runs hooks, to get it. */
export const resolve = (specifier, context, next) =>
  next(specifier === 'typescript' ? 'typescript-6' : specifier, context);

if (isMainThread) {
  register(import.meta.url);
  // dependency-cruiser first reads the compiler's version with `require`, which does not pass through module hooks.
  const require = createRequire(import.meta.url);
  const manifest = require.resolve('typescript-6/package.json');
  require(manifest);
  require.cache[require.resolve('typescript/package.json')] = require.cache[manifest];
}
