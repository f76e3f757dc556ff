/**
 * The `skip` option of tests that need uWebSockets.js. That package is optional, and has binaries only for some
 * versions of Node.js and glibc. If it fails to load for any other reason, the tests fail.
 */
import { loadUws } from '../../../src/net/links/transport/uws-port.ts';

const library = await loadUws();

export const IS_UWS_INSTALLED = !(
  library instanceof Error &&
  'code' in library &&
  library.code === 'ERR_MODULE_NOT_FOUND'
);

function whyUwsDoesNotLoad(): string | false {
  if (!(library instanceof Error)) return false;
  if (!IS_UWS_INSTALLED) return 'uWebSockets.js is not installed';
  if (!library.message.includes('supports only Node.js versions')) throw library;
  return `the installed uWebSockets.js has no binary for Node.js ${process.version} on this system`;
}

export const UWS_DOES_NOT_LOAD = whyUwsDoesNotLoad();
