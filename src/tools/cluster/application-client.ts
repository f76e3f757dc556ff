/**
 * A client for a cluster of embedded nodes. Each node runs inside an application process (`node-main.ts`), which takes
 * calls over HTTP and passes them to its node. Attempts go to the applications in round-robin order. A write is retried
 * only if it is certain that the write was not executed.
 */
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { setTimeout as pause } from 'node:timers/promises';
import { deserialize, serialize } from 'node:v8';
import { isScriptoriumError, ScriptoriumError } from '../../base/errors.ts';
import { decodeError, type EncodedError } from '../../embed/channel/errors.ts';
import { type CallOptions, DEFAULT_DEADLINE_MILLIS, type LogService } from '../../node/client/log-service.ts';

export type Method = 'propose' | 'proposeBatch' | 'proposeEncoded' | 'read' | 'readRanges';

/** An application's answer to one call: the return value or the error. */
export interface Outcome {
  readonly value?: object;
  /** The results of a batch. Errors are encoded, because V8's `serialize` drops the `code` of an `Error`. */
  readonly results?: readonly (Uint8Array | EncodedError)[];
  readonly error?: EncodedError;
}

/** The client waits this long beyond the deadline, so that a running node can report how the call ended. */
const GRACE_MILLIS = 250;
const RETRY_MILLIS = 20;
/** Error codes that mean that the application or its node is down. */
const GONE = ['UNREACHABLE', 'CLOSED', 'CONNECTION_LOST'];

/** Returns a client of the applications at `addresses`. It calls `answered` after each call that succeeds. */
export function applicationClient(addresses: readonly string[], answered: () => void, shard = 0) {
  const agent = new Agent({ keepAlive: true });
  let turn = 0;
  let isClosed = false;

  async function attempt(method: Method, call: Buffer, deadlineMillis: number, signal?: AbortSignal): Promise<unknown> {
    const url = `http://${addresses[turn++ % addresses.length]}/${method}/${deadlineMillis}/${shard}`;
    const sent = request(url, { agent, method: 'POST', signal }).on('error', () => {});
    const late = setTimeout(() => sent.destroy(), deadlineMillis + GRACE_MILLIS);
    const { value, results, error }: Outcome = await once(sent.end(call), 'response')
      .then(async ([response]) => deserialize(await buffer(response)))
      .finally(() => clearTimeout(late))
      .catch((cause: NodeJS.ErrnoException) => {
        const hadNoEffect = cause.code === 'ECONNREFUSED' || method.startsWith('read');
        const code = signal?.aborted ? 'ABORTED' : hadNoEffect ? 'UNREACHABLE' : 'CONNECTION_LOST';
        throw new ScriptoriumError(code, `${url}: ${cause.message}`, {
          outcome: hadNoEffect ? 'not-executed' : 'unknown',
        });
      });
    if (error !== undefined) throw decodeError(error);
    answered();
    return results
      ? { ...value, results: results.map((it) => (it instanceof Uint8Array ? it : decodeError(it))) }
      : value;
  }

  const caller =
    (method: Method) =>
    async (input: unknown, { signal, ...options }: CallOptions = {}): Promise<never> => {
      // Serialize before the first await. Once this function has returned its promise, the caller may reuse the memory
      // of an out-of-line value.
      const call = serialize([input, options]);
      const end = performance.now() + (options.deadlineMillis ?? DEFAULT_DEADLINE_MILLIS);
      for (; !isClosed; await pause(RETRY_MILLIS)) {
        const deadlineMillis = Math.ceil(end - performance.now());
        if (deadlineMillis < 1)
          throw new ScriptoriumError('DEADLINE_BEFORE_SEND', 'no application accepted the call before its deadline');
        try {
          return (await attempt(method, call, deadlineMillis, signal)) as never;
        } catch (cause) {
          if (!isScriptoriumError(cause) || !GONE.includes(cause.code)) throw cause;
          // The call may have been executed, so do not retry it. Always report CONNECTION_LOST: if the node's CLOSED
          // were passed on, the caller would think that this client has been closed.
          if (cause.outcome !== 'not-executed') throw new ScriptoriumError('CONNECTION_LOST', cause.message, { cause });
        }
      }
      throw new ScriptoriumError('CLOSED', 'the client was closed');
    };

  const service: LogService = {
    propose: caller('propose'),
    proposeBatch: caller('proposeBatch'),
    proposeEncoded: caller('proposeEncoded'),
    read: caller('read'),
    readRanges: caller('readRanges'),
  };
  const close = async (): Promise<void> => {
    isClosed = true;
    agent.destroy();
  };
  return { ...service, close };
}
