/** Helpers that open an HTTP port with a test's own handler, and send raw bytes to it. */

import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import type { Exchange, Handler } from '../../../../src/apps/streams/http/exchange.ts';
import { HttpPort, type HttpPortOptions } from '../../../../src/apps/streams/http/port.ts';
import { Alarms } from '../../../../src/base/alarms/alarms.ts';
import { silentLogger } from '../../../../src/base/log.ts';
import { splitAddress } from '../../../../src/net/address.ts';
import { LOOPBACK_ONLY } from '../../../../src/net/security.ts';
import { UWS_DOES_NOT_LOAD } from '../../../net/links/uws-skip.ts';

export const LIBRARIES = [
  { library: 'node', transport: 'ws', skip: false },
  { library: 'uws', transport: 'uws', skip: UWS_DOES_NOT_LOAD },
] as const;

export const echo = (exchange: Exchange): void => exchange.respond(200, {}, exchange.body);

export async function openHttp(
  context: TestContext,
  options: Partial<HttpPortOptions>,
  handle: Handler['handle'] = echo,
  close = (): void => {},
): Promise<HttpPort> {
  const defaults = {
    host: '127.0.0.1',
    port: 0,
    security: LOOPBACK_ONLY,
    log: silentLogger,
    alarms: new Alarms(silentLogger),
  };
  const port = await HttpPort.open({ ...defaults, ...options }, { handle, close });
  context.after(() => port.close());
  return port;
}

export const headOf = (line: string, ...headers: readonly string[]): string =>
  [`${line} HTTP/1.1`, 'Host: localhost', ...headers, '', ''].join('\r\n');

/** Connects to the port and sends `bytes`. The returned socket reads nothing until the caller reads from it. */
export function send(context: TestContext, { address }: HttpPort, bytes: string): Socket {
  const socket = connect(splitAddress(address)).on('error', () => {});
  socket.write(bytes, 'latin1');
  context.after(() => socket.destroy());
  return socket;
}

export async function statusOn(socket: Socket): Promise<number> {
  const [first] = await once(socket, 'data');
  socket.destroy();
  return Number(String(first).split(' ')[1]);
}

export const closing = (socket: Socket): Promise<unknown> =>
  new Promise((resolve) => socket.resume().once('close', resolve));
