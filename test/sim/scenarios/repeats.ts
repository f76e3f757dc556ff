/**
 * C01: simulated clients that number their calls in a session, as the real client does. The first answer to each call
 * is lost, so the call is sent again, often to another worker and while the first attempt is still in flight. The call
 * must be applied once, and both answers must be the same.
 */
import { Session } from '../../../src/node/client/session.ts';
import type { Settlement } from '../../../src/node/worker/proposals/proposals.ts';
import type { Random } from '../../../src/tools/stress/random.ts';
import type { SessionHeader } from '../../../src/wire/batch/session-header.ts';
import { decodeResults } from '../../../src/wire/results.ts';
import { NUMBERED, SYNTHETIC } from '../log-tree.ts';
import { demandAnswer, encodeNumber } from '../machine-thread.ts';
import { demand } from '../violation.ts';
import type { World } from '../world.ts';

const CLIENTS = 2;
/** Calls that a client makes at the same time. */
const AT_ONCE = 3;

interface Answer {
  readonly index: number;
  readonly results: string;
}

interface Call {
  readonly command: number;
  /** Called for each attempt, because the header also says which earlier calls have ended. */
  header(): SessionHeader;
  /** How many answers are still to be lost. */
  toLose: number;
  first: Answer | null;
  done(answer: Answer): void;
}

export class Repeats {
  readonly #world: World;
  readonly #random: Random;
  readonly #answered: { readonly command: number; readonly index: number }[] = [];
  #next = NUMBERED;
  #open = 0;
  #over = false;

  constructor(world: World) {
    this.#world = world;
    this.#random = world.random.fork();
    for (let client = 1; client <= CLIENTS; client++) this.#begin(client);
  }

  get idle(): boolean {
    return this.#over && this.#open === 0;
  }

  stop(): void {
    this.#over = true;
  }

  /** Every state machine has applied each answered call, at the index of its answer. */
  check(): void {
    if (this.#answered.length > 0) this.#world.reach('call is answered twice');
    for (const { site, thread } of this.#world.liveWorkers)
      for (const { command, index } of this.#answered) {
        const applied = thread.numbered.get(command);
        demand(
          applied === index,
          'answered-not-applied',
          () => `${site}: ${command} at ${index}, applied at ${applied}`,
        );
      }
  }

  #begin(key: number): void {
    const header = (): SessionHeader => ({ session: 0, key, sequence: 1, firstOpen: 1, count: 1 });
    const opened = ({ index }: Answer): void => {
      const session = new Session(index, key, 0);
      for (let caller = 0; caller < AT_ONCE; caller++) this.#call(session);
    };
    this.#start({ command: SYNTHETIC, header, toLose: 0, first: null, done: opened });
  }

  #call(session: Session): void {
    if (this.#over) return;
    const command = this.#next++;
    const sequence = session.begin();
    const done = ({ index }: Answer): void => {
      this.#answered.push({ command, index });
      session.end(sequence);
      this.#call(session);
    };
    this.#start({ command, header: () => session.header(sequence, 1), toLose: 1, first: null, done });
  }

  #start(call: Call): void {
    this.#open++;
    let isDone = false;
    let attempts = 0; // each waits twice as long as the one before: slow disks must not drown in attempts
    const attempt = (): void => {
      if (isDone) return;
      const live = this.#world.liveWorkers;
      const leader = this.#world.leader;
      const host =
        leader !== null && this.#random.chance(0.7) ? leader : live.length === 0 ? null : this.#random.pick(live);
      host?.proposeNumbered(call.command, call.header(), (settlement) => {
        if (isDone || !this.#heard(call, settlement)) return;
        isDone = true;
        this.#open--;
        call.done(call.first as Answer);
      });
      const pause = this.#random.pick([2, 20, 100]) * (1 + this.#random.next());
      const longest = this.#world.plan.worker.electionTimeoutMaxMillis;
      this.#world.schedule.after(Math.min(pause * 2 ** attempts++, longest), attempt);
    };
    attempt();
  }

  /** Returns true if the call has all the answers that it needs. */
  #heard(call: Call, settlement: Settlement): boolean {
    if (settlement.kind === 'failed') return false;
    const [result] = decodeResults(settlement.results, 1);
    demand(result?.isExpired !== true, 'session-forgotten', () => `call ${call.command}`);
    const index = result?.repeatedFrom ?? settlement.firstIndex;
    if (result !== undefined && call.command !== SYNTHETIC) demandAnswer(index, encodeNumber(index), result);
    const answer = { index, results: Buffer.from(result?.bytes ?? []).toString('hex') };
    const { first } = call;
    const isSame = first === null || (first.index === index && first.results === answer.results);
    demand(isSame, 'another-answer', () => `call ${call.command}: ${JSON.stringify([first, answer])}`);
    call.first = answer;
    return call.toLose-- <= 0;
  }
}
