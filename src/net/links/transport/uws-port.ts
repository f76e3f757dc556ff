/** Loads uWebSockets.js, and has one of its apps listen. */

import { createServer } from 'node:net';
import { ScriptoriumError } from '../../../base/errors.ts';
import { listen as listenTcp } from '../../listen.ts';
import { hasDescriptors } from './uws-limiter.ts';
import type { ListenSocket, TemplatedApp, Uws } from './uws-types.ts';

/** In a variable, so that a bundler does not look for this optional, native package. */
const PACKAGE = ['uWebSockets', 'js'].join('.');
const EXCLUSIVE_PORT = 1;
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
 * Has an app of uWebSockets.js listen. Port 0 picks a free one. `stop` ends the listening, and leaves connections open.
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
    await freePort(host, wanted); // the library gives no reason, but Node does
    throw new ScriptoriumError('PORT_IN_USE', `cannot listen on ${host}:${wanted}: another process used it`);
  }
  const port = library.us_socket_local_port(socket);
  const deafen = (): void => {
    if (socket !== false) library.us_listen_socket_close(socket);
    socket = false;
  };
  let isStopped = false;
  // If no file descriptor is free, uWebSockets.js retries `accept` in a busy loop. So close the port until one is free.
  const watch = setInterval(() => {
    if (!hasDescriptors()) deafen();
    else if (socket === false)
      void bind(app, host, port).then((again) => {
        socket = again;
        if (isStopped) deafen();
      });
  }, DESCRIPTORS_MILLIS).unref();
  const stop = (): void => {
    isStopped = true;
    clearInterval(watch);
    deafen();
  };
  return { port, stop };
}

function bind(app: TemplatedApp, host: string, port: number): Promise<ListenSocket | false> {
  return new Promise((resolve) => {
    // Without the exclusive flag, a second process could listen on this port and receive half of the links.
    app.listen(host, port, EXCLUSIVE_PORT, resolve);
  });
}

/** Finds a free port. If uWebSockets.js chose it, the port would lack SO_REUSEADDR and could not be reopened later. */
async function freePort(host: string, wanted = 0): Promise<number> {
  const server = createServer();
  const port = await listenTcp(server, host, wanted);
  await new Promise((resolve) => server.close(resolve));
  return port;
}
