/**
 * Forwards the log messages and the printed text of the node's thread, and of the threads that it starts, to the
 * application's thread, which writes them. The sender never waits, and drops output if too much is pending. Node's own
 * forwarding of stdout and stderr is not used, because it would block a state machine that prints while the application
 * is busy.
 */
import type { MessagePort } from 'node:worker_threads';
import type { Logger } from '../../base/log.ts';
import { cloneable } from './errors.ts';
import type { Output } from './messages.ts';

const MAX_UNREAD_BYTES = 4 * 1024 * 1024;
/** The estimated size of a message, in addition to any printed bytes. */
const MESSAGE_BYTES = 512;

const sizeOf = (output: Output): number => MESSAGE_BYTES + (output.kind === 'print' ? output.bytes.length : 0);

/**
 * Redirects stdout and stderr of the node's thread to `port`, and returns a logger that also writes to `port`. `unread`
 * is a counter in shared memory. It holds the number of bytes that the application's thread has yet to write.
 */
export function redirectOutput(port: MessagePort, unread: Int32Array): Logger {
  let dropped = 0;
  const post = (output: Output): void => {
    Atomics.add(unread, 0, sizeOf(output));
    port.postMessage(output);
  };
  const send = (output: Output): void => {
    // Ordinary output may fill only half of the limit. The other half is reserved for warnings and errors.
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
    // Replace only the write method and not the stream, because Node.js calls private methods of the stream.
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

/** Writes output from the node's thread. Called in the application's thread. */
export function writeOutput(output: Output, unread: Int32Array, log: Logger): void {
  Atomics.sub(unread, 0, sizeOf(output));
  if (output.kind === 'log') log[output.level](output.fields, output.message);
  else print(process[output.stream], output.bytes);
}

const ignore = (): void => {};

/**
 * Writes to a stream and ignores errors, so that a closed pipe does not end the process. A failed write first calls
 * its callback, and then emits an `error` event, which would throw without a listener. So the callback adds a listener.
 */
export function print(stream: NodeJS.WriteStream, text: string | Uint8Array): void {
  stream.write(text, (error) => error && stream.off('error', ignore).once('error', ignore));
}
