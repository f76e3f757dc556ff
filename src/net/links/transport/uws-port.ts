/**
 * Loads the optional library uWebSockets.js, and opens a port for one of its apps (the library's word for a server).
 */

import { createServer } from 'node:net';
import { ScriptoriumError } from '../../../base/errors.ts';
import { listen as listenTcp } from '../../listen.ts';
import { hasDescriptors } from './uws-limiter.ts';
import type { ListenSocket, TemplatedApp, Uws } from './uws-types.ts';

/** The name is computed, so that a bundler does not try to include this optional native package. */
const PACKAGE = ['uWebSockets', 'js'].join('.');
const EXCLUSIVE_PORT = 1;
/** The interval between checks for free file descriptors. */
const DESCRIPTORS_MILLIS = 500;

export async function loadUws(): Promise<Uws | Error> {
  try {
    const module: Uws & { default?: Uws } = await import(/* webpackIgnore: true */ PACKAGE);
    return module.default ?? module;
  } catch (cause) {
    return cause instanceof Error ? cause : new Error(String(cause));
  }
}

/**
 * Makes a uWebSockets.js app listen on the port `asked`, or on a free port if `asked` is 0. The returned function
 * `stop` closes the port, but leaves existing connections open.
 * @throws PORT_IN_USE, ADDRESS_UNAVAILABLE, BAD_OPTION.
 */
export async function listenOn(
  library: Uws,
  app: TemplatedApp,
  host: string,
  asked: number,
): Promise<{ readonly port: number; stop(): void }> {
  const wanted = asked === 0 ? await freePort(host) : asked;
  let socket = await bind(app, host, wanted);
  if (socket === false) {
    app.close();
    // The library gives no reason for the failure. So try the port with Node.js, whose error says why.
    await freePort(host, wanted);
    throw new ScriptoriumError('PORT_IN_USE', `cannot listen on ${host}:${wanted}: another process was using the port`);
  }
  const port = library.us_socket_local_port(socket);
  const stopAccepting = (): void => {
    if (socket !== false) library.us_listen_socket_close(socket);
    socket = false;
  };
  let isStopped = false;
  // If no file descriptor is free, uWebSockets.js retries `accept` in a busy loop. So close the port until a descriptor
  // is free again.
  const watch = setInterval(() => {
    if (!hasDescriptors()) stopAccepting();
    else if (socket === false)
      void bind(app, host, port).then((again) => {
        socket = again;
        if (isStopped) stopAccepting();
      });
  }, DESCRIPTORS_MILLIS).unref();
  const stop = (): void => {
    isStopped = true;
    clearInterval(watch);
    stopAccepting();
  };
  return { port, stop };
}

function bind(app: TemplatedApp, host: string, port: number): Promise<ListenSocket | false> {
  return new Promise((resolve) => {
    // Without the exclusive flag, a second process could listen on this port and receive half of the links.
    app.listen(host, port, EXCLUSIVE_PORT, resolve);
  });
}

/**
 * Finds a free port, or checks that the port `wanted` is free.
 *
 * uWebSockets.js could choose a free port itself, but its socket would then lack SO_REUSEADDR. Without that option,
 * `listenOn` could not reopen the port after closing it for lack of file descriptors.
 */
async function freePort(host: string, wanted = 0): Promise<number> {
  const server = createServer();
  const port = await listenTcp(server, host, wanted);
  await new Promise((resolve) => server.close(resolve));
  return port;
}
