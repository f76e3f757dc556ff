/**
 * A state machine that sells seats, and can be made to take flawed snapshots. A command or a query is the name of a
 * seat. A command that begins with a zero byte is ignored.
 */
import { threadId } from 'node:worker_threads';
import type { StateMachine } from '../../../../src/node/machine/contract.ts';

export interface SeatsOptions {
  /** `forgets`: snapshots have no seats. `throws`: `restore` throws. `hangs`: a snapshot yields blocks forever. */
  readonly flaw?: 'forgets' | 'throws' | 'hangs';
  /** Limits the ways in which the state can be observed to this one. By default: digest, results and queries. */
  readonly shows?: 'digest' | 'results' | 'queries' | 'summary';
  readonly diesOfEmptyQuery?: boolean;
  readonly refusesEmptyQuery?: boolean;
  /** Added to every result, so that workers answer differently. */
  readonly accent?: string;
  /** If true, the digest differs in each thread, as if the machine were not deterministic. */
  readonly isErratic?: boolean;
}

/**
 * A flaw must affect only one worker, as a faulty host would. Settings are the same on all workers, so a test passes
 * the options in a Node.js flag of the worker's threads. No package uses this condition, so the flag does nothing else.
 */
const FLAG = '--conditions=seats:';
export const flagsFor = (options: SeatsOptions): string[] => [FLAG + JSON.stringify(options)];

export default function createSeats(): StateMachine {
  const options: SeatsOptions = JSON.parse(
    process.execArgv.find((flag) => flag.startsWith(FLAG))?.slice(FLAG.length) ?? '{}',
  );
  const { flaw, shows, accent = '', diesOfEmptyQuery, refusesEmptyQuery, isErratic } = options;
  let sold = new Set<string>();
  const shown = (way: SeatsOptions['shows'], text: string): string => ((shows ?? way) === way ? text : '');
  return {
    apply(command) {
      if (command[0] === 0) return undefined;
      const seat = Buffer.from(command).toString();
      const answer = sold.has(seat) ? 'taken' : 'yours';
      sold.add(seat);
      return Buffer.from(shown('results', answer) + accent);
    },
    read(query) {
      const seat = Buffer.from(query).toString();
      if (seat === '' && diesOfEmptyQuery === true) process.exit(1);
      if (seat === '' && shows === 'summary') return Buffer.from(`${sold.size}`);
      if (seat === '' && refusesEmptyQuery === true) throw new Error('name a seat');
      if (seat === 'thread and time') return Buffer.from(`${threadId} ${performance.now()}`);
      return Buffer.from(shown('queries', `${sold.has(seat)}`));
    },
    digest: () => shown('digest', `${sold.size}${isErratic === true ? ` in thread ${threadId}` : ''}`),
    *snapshot() {
      const sleeper = new Int32Array(new SharedArrayBuffer(4));
      while (flaw === 'hangs') {
        Atomics.wait(sleeper, 0, 0, 2000);
        yield new Uint8Array(256 * 1024);
      }
      yield Buffer.from(JSON.stringify(flaw === 'forgets' ? [] : [...sold]));
    },
    restore([piece]) {
      if (flaw === 'throws') throw new Error('not iterable');
      sold = new Set(JSON.parse(Buffer.from(piece as Uint8Array).toString()));
    },
  };
}
