import { once } from 'node:events';
import { createServer } from 'node:http';
import { createAdapter } from '@socket.io/redis-adapter';
import { Redis } from 'ioredis';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';

/** A message that is published while its subscriber connects again is lost, as with any Redis. */
const TIMEOUT_MILLIS = 500;

async function serve(address) {
  const publisher = new Redis(address).on('error', () => {});
  const subscriber = publisher.duplicate().on('error', () => {});
  const http = createServer();
  const server = new Server(http, { adapter: createAdapter(publisher, subscriber) });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  return { server, url: `http://127.0.0.1:${http.address().port}` };
}

export default async function start(address) {
  const [one, other] = await Promise.all([serve(address), serve(address)]);
  const browser = io(other.url, { transports: ['websocket'] });
  await once(browser, 'connect');
  return {
    async step(number) {
      const heard = once(browser, `hello ${number}`, { signal: AbortSignal.timeout(TIMEOUT_MILLIS) });
      one.server.emit(`hello ${number}`);
      await heard;
    },
  };
}
