/** What all states of one search share: the cores under test, the participants, the timing and the bounds. */

import type { WorkerOptions } from '../../src/core/effects.ts';
import type { PeerKey } from '../../src/core/messages.ts';
import type { Configuration, LoggedConfiguration, Quorums } from '../../src/core/types.ts';
import { WORKER_OPTIONS } from '../core/worker/bench.ts';
import type { Cores } from '../sim/cores.ts';
import { Envelopes } from './envelopes.ts';
import { describeConfiguration, LogNodes } from './log-nodes.ts';
import { type Cast, nameOf, scribeName } from './names.ts';

/** The limits of a search. Every state within them is explored, and none beyond. */
export interface Bounds {
  /** The highest term. A campaign is followed until it is known to be for a higher term. */
  readonly term: number;
  /** Highest index of any log. */
  readonly index: number;
  /** The total number of crashes. */
  readonly crashes: number;
  /** Who may crash: scribes, workers that lead or have led, or those that never have. Default: everybody. */
  readonly crashing?: 'scribe' | 'leader' | 'learner';
  /** How many ticks, for timeouts and heartbeats, each process of a worker may have. */
  readonly ticks: number;
  /** Commands and reads that clients ask for. */
  readonly commands: number;
  readonly reads: number;
  /** How many events are skipped as covered by others (local-states.ts). `more` requires that no log is truncated. */
  readonly covering: 'none' | 'some' | 'more';
}

export const OPTIONS: WorkerOptions = Object.freeze({
  ...WORKER_OPTIONS,
  heartbeatMillis: 10,
  electionTimeoutMinMillis: 15,
  electionTimeoutMaxMillis: 15,
});

export class Setting {
  readonly cores: Cores;
  readonly cast: Cast;
  readonly nodes = new LogNodes();
  readonly envelopes: Envelopes;
  readonly options: WorkerOptions;
  bounds: Bounds;
  /** How many incarnations of each worker are linked from the start. */
  readonly incarnations: number;
  readonly #quorums: Quorums | undefined;
  readonly #configurations = new Map<string, Configuration>();
  readonly #known = new Map<Configuration, string>();

  constructor(cores: Cores, cast: Cast, bounds: Bounds, options: WorkerOptions, quorums?: Quorums) {
    this.cores = cores;
    this.cast = cast;
    this.bounds = bounds;
    this.options = options;
    this.#quorums = quorums;
    this.incarnations = bounds.covering === 'more' ? bounds.crashes + 1 : 1;
    this.envelopes = new Envelopes(cast, this.nameOf);
  }

  /** The processes of a worker that are linked to from the start. */
  processesOf(slot: number): readonly PeerKey[] {
    return Array.from({ length: this.incarnations }, (_, at): PeerKey => `worker:${nameOf(this.cast, slot)}${at}`);
  }

  get slots(): number {
    return this.cast.scribes + this.cast.workers;
  }

  /** Returns a short name for an interned batch or configuration. */
  readonly nameOf = (value: object): string | undefined => {
    const node = this.nodes.of(value as never);
    return node === undefined ? this.#known.get(value as Configuration) : `n${node.number}`;
  };

  /** Interns a configuration. */
  configuration(like: Configuration): Configuration {
    const text = describeConfiguration(like);
    const known = this.#configurations.get(text);
    if (known !== undefined) return known;
    const configuration = Object.freeze({ ...like });
    this.#configurations.set(text, configuration);
    this.#known.set(configuration, `c${text}`);
    return configuration;
  }

  /** Returns the configuration of the first `count` scribes, as formatting writes it. */
  members(count: number): Configuration {
    const scribes = Array.from({ length: count }, (_, at) => {
      const name = scribeName(at);
      return { scribeId: name, storageUuid: name, address: name };
    });
    return this.configuration(this.#quorums === undefined ? { scribes } : { scribes, quorums: this.#quorums });
  }

  /** Returns the configuration with which a worker is started. */
  contact(count: number): LoggedConfiguration {
    return { id: { index: 0, term: 0 }, configuration: this.members(count) };
  }
}
