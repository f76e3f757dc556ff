/** Tries whether an address leads to the host that it is meant to: many hosts have the same private one. */
import { connect } from 'node:net';

const TIMEOUT_MILLIS = 4000;

/** Resolves to null if the listener there says `greeting`, else to why not. */
export function whyNotReached(host: string, port: number, greeting: string): Promise<string | null> {
  return new Promise((resolve) => {
    const socket = connect({ host, port });
    const end = (why: string | null): void => {
      clearTimeout(timer);
      socket.destroy();
      resolve(why);
    };
    const timer = setTimeout(end, TIMEOUT_MILLIS, 'no answer');
    socket.once('data', (said) => end(said.toString() === greeting ? null : 'another machine answers'));
    socket.once('end', () => end('another program answers'));
    socket.on('error', (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
  });
}
