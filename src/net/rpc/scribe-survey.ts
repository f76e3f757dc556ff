/**
 * What a reader of the log knows about the scribes: how far each has come, and who the members are now. It is used only
 * to choose a scribe. A scribe that is silent delays no answer of the others.
 */

import { systemClock } from '../../base/clock.ts';
import { ScriptoriumError } from '../../base/errors.ts';
import { membersOf } from '../../core/quorum.ts';
import type { Configuration, Index } from '../../core/types.ts';
import type { Access } from '../security.ts';
import type { ScribeStatus } from '../status/status.ts';
import { type Connection, isRefusal } from './connection.ts';
import { connectTo, isScribe, statusOver } from './status-queries.ts';

/** After the first answer, the other scribes get this long for theirs. */
const OTHERS_MILLIS = 200;

export interface SurveyedScribe {
  readonly address: string;
  readonly status: ScribeStatus;
}

interface Watched {
  link: Connection | null;
  status: ScribeStatus | null;
  refusal: ScriptoriumError | null;
  asking: Promise<void> | null;
}

export class ScribeSurvey {
  readonly #access: Access;
  readonly #given: readonly string[];
  readonly #watched = new Map<string, Watched>();
  #members: readonly string[] = [];
  #configurationIndex: Index = 0;
  #isClosed = false;
  readonly #waiting = new Set<() => void>();

  constructor(access: Access, addresses: readonly string[]) {
    this.#access = access;
    this.#given = addresses;
  }

  /** The addresses that were given, and those of the newest members. The given ones may be the only way to them. */
  get addresses(): readonly string[] {
    return [...new Set([...this.#given, ...this.#members])];
  }

  /** The scribes that answered when they were last asked, the one with most committed entries first. */
  get answers(): readonly SurveyedScribe[] {
    return [...this.#watched]
      .flatMap(([address, { status }]) => (status === null ? [] : [{ address, status }]))
      .sort((one, other) => other.status.commitIndex - one.status.commitIndex);
  }

  get isComplete(): boolean {
    return this.answers.length >= this.addresses.length;
  }

  /** Why the scribes turn this reader away, if all of them do. */
  get refusal(): ScriptoriumError | null {
    const refusals = this.addresses.map((address) => this.#watched.get(address)?.refusal ?? null);
    return refusals.includes(null) ? null : (refusals[0] ?? null);
  }

  /** The error to report if there are no answers. */
  get silence(): ScriptoriumError {
    const refusal = [...this.#watched.values()].find((watched) => watched.refusal !== null)?.refusal;
    return refusal ?? new ScriptoriumError('UNREACHABLE', `no scribe answers at ${this.addresses.join(', ')}`);
  }

  /** Asks all scribes. Resolves when all have answered or failed, soon after the first answer, or on `close`. */
  ask(): Promise<void> {
    if (this.#isClosed) return Promise.resolve();
    return new Promise((resolve) => {
      let cancel: (() => void) | null = null;
      const end = (): void => {
        cancel?.();
        this.#waiting.delete(end);
        resolve();
      };
      this.#waiting.add(end);
      const asked = new Set<string>();
      let open = 0;
      const askNew = (): void => {
        for (const address of this.addresses.filter((known) => !asked.has(known))) {
          asked.add(address);
          open++;
          void this.#askOnce(address).then((hasAnswered) => {
            if (!this.#waiting.has(end)) return;
            if (hasAnswered) cancel ??= systemClock.setTimer(OTHERS_MILLIS, end);
            open--;
            askNew();
          });
        }
        if (open === 0) end();
      };
      askNew();
    });
  }

  /** Notes the members that the entry `index` names, unless newer ones are known. */
  learn(index: Index, configuration: Configuration): void {
    if (index <= this.#configurationIndex) return;
    this.#members = membersOf(configuration).map(({ address }) => address);
    this.#configurationIndex = index;
    for (const [address, { link }] of this.#watched) {
      if (this.addresses.includes(address)) continue;
      link?.close();
      this.#watched.delete(address);
    }
  }

  /** Closes the links. The next question opens them again. */
  rest(): void {
    for (const { link } of this.#watched.values()) link?.close();
  }

  close(): void {
    this.#isClosed = true;
    this.rest();
    for (const end of this.#waiting) end();
  }

  async #askOnce(address: string): Promise<boolean> {
    const watched = this.#watched.get(address) ?? { link: null, status: null, refusal: null, asking: null };
    this.#watched.set(address, watched);
    watched.asking ??= this.#refresh(address, watched).finally(() => {
      watched.asking = null;
    });
    await watched.asking;
    return watched.status !== null;
  }

  async #refresh(address: string, watched: Watched): Promise<void> {
    try {
      if (watched.link?.isOpen !== true) watched.link = await connectTo(address, this.#access);
      if (this.#isClosed || this.#watched.get(address) !== watched) watched.link.close();
      const status = await statusOver(watched.link);
      watched.status = isScribe(status) ? status : null;
      watched.refusal = null;
      if (watched.status !== null) this.learn(watched.status.configuration.index, watched.status.configuration);
    } catch (error) {
      watched.status = null;
      watched.refusal = isRefusal(error) ? error : null;
    }
  }
}
