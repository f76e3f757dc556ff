/**
 * Logs and printed text of the node's thread and of those below it. The application's thread writes them, and nobody waits for
 * that: through Node's own streams, a state machine that prints would stand still while the application is busy.
 */
import { inspect } from 'node:util';
import type { MessagePort } from 'node:worker_threads';
import { type Logger, silentLogger } from '../../base/log.ts';
import { cloneable } from './errors.ts';
import type { Output } from './messages.ts';

const MAX_UNREAD_BYTES = 4 * 1024 * 1024;
/** An estimate. */
const MESSAGE_BYTES = 512;

const sizeOf = (output: Output): number => MESSAGE_BYTES + (output.kind === 'print' ? output.bytes.length : 0);

/** In the node's thread. `unread`: a number in shared memory, the bytes that the application's thread has yet to write. */
export function redirectOutput(port: MessagePort, unread: Int32Array): Logger {
  let dropped = 0;
  const post = (output: Output): void => {
    Atomics.add(unread, 0, sizeOf(output));
    port.postMessage(output);
  };
  const send = (output: Output): void => {
    // Chatter must not crowd out warnings.
    const isWarning = output.kind === 'log' && (output.level === 'warn' || output.level === 'error');
    if (Atomics.load(unread, 0) > (isWarning ? MAX_UNREAD_BYTES : MAX_UNREAD_BYTES / 2)) {
      dropped++;
      return;
    }
    const message = 'output was dropped while the application was busy';
    if (dropped > 0) post({ kind: 'log', level: 'warn', fields: { dropped }, message });
    dropped = 0;
    post(output);
  };
  for (const stream of ['stdout', 'stderr'] as const) {
    // The stream itself must stay: Node.js calls private methods of it.
    process[stream]._writev = (chunks, done) => {
      for (const { chunk, encoding } of chunks)
        send({ kind: 'print', stream, bytes: new Uint8Array(Buffer.from(chunk, encoding)) });
      done();
    };
  }
  const at = (level: keyof Logger) => (fields: object, message: string) =>
    send({ kind: 'log', level, fields: cloneable(fields), message });
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') };
}

/** In the application's thread. */
export function writeOutput(output: Output, unread: Int32Array, log: Logger): void {
  Atomics.sub(unread, 0, sizeOf(output));
  if (output.kind === 'log') log[output.level](output.fields, output.message);
  else print(process[output.stream], output.bytes);
}

const ignore = (): void => {};

/** A pipe whose reader has gone must not end the process. The stream emits its error right after this callback. */
function print(stream: NodeJS.WriteStream, text: string | Uint8Array): void {
  stream.write(text, (error) => error && stream.off('error', ignore).once('error', ignore));
}

/** For a node without a logger. */
export function stderrLogger(name = 'node'): Logger {
  const at = (level: string) => (fields: object, message: string) => {
    const details = inspect(fields, { breakLength: Number.POSITIVE_INFINITY });
    print(process.stderr, `scriptorium ${name} ${level}: ${message}${details === '{}' ? '' : ` ${details}`}\n`);
  };
  return { ...silentLogger, warn: at('warning'), error: at('error') };
}
