/**
 * Decides which fault of a stress run comes next, and how much time is left.
 *
 * A run begins with a kill, however short it is. Faults come in rounds, otherwise in a random order. A fault cannot be cut
 * short, because the cluster must be whole for the final checks. So a run with a time limit begins only a fault that is
 * expected to end in time. A fault that has come before is expected to take as long again. Any other fault is expected to
 * exceed its typical duration by the same factor as the faults so far.
 */
import { formatSpan } from '../../base/format.ts';
import { sum } from '../../base/statistics.ts';
import { Random } from './random.ts';

/** Rough durations with the recovery, on a quiet host. */
const SHORT_SECONDS = 4;
const LONGER_SECONDS: Readonly<Partial<Record<string, number>>> = {
  'exchange-addresses': 12,
  'lossy-deploy': 20,
  'replace-host': 20,
  'sick-scribe': 12,
  'snapshot-rot': 10,
  'stale-list': 15,
  'upgrade-code': 10,
  deploy: 10,
  members: 8,
  restart: 8,
  scale: 20,
  snapshot: 6,
  wipe: 8,
};
/** A fault may begin if it is expected to end at most this long after the time limit. */
const OVERTIME_SECONDS = 5;
/**
 * A long fault varies most with the host and the size of the log. Until it has come once, it must fit this many times, so
 * that it does not take most of a run.
 */
const UNTRIED_MARGIN = 3;
/** The duration of a run that has neither faults nor a time limit. */
const WATCH_SECONDS = 60;

export class Schedule {
  /** The time limit. It is infinite if the run is one round. */
  readonly seconds: number;
  readonly #names: readonly string[];
  readonly #typical: typeof LONGER_SECONDS;
  readonly #random: Random;
  readonly #begun = new Set<string>();
  readonly #tookSeconds = new Map<string, number>();
  /** The faults of this round that have not begun. */
  #left: string[];
  #round = 1;
  #current: { readonly name: string; readonly startSeconds: number } | null = null;

  /** `typicalSeconds` has the faults that take longer on this target than on a local cluster. */
  constructor(seed: number, names: readonly string[], seconds?: number, typicalSeconds: typeof LONGER_SECONDS = {}) {
    this.seconds = seconds ?? (names.length === 0 ? WATCH_SECONDS : Infinity);
    this.#names = names;
    this.#left = [...names];
    this.#random = new Random(seed);
    this.#typical = { ...LONGER_SECONDS, ...typicalSeconds };
  }

  /** The faults that have never begun. */
  get missed(): string[] {
    return [...new Set(this.#names)].filter((name) => !this.#begun.has(name));
  }

  /** The fault that has begun and not ended. */
  get current(): string | null {
    return this.#current?.name ?? null;
  }

  isOver(nowSeconds: number): boolean {
    return this.seconds === Infinity ? this.#left.length === 0 : nowSeconds >= this.seconds;
  }

  /** Chooses the next fault. Returns null if no fault fits into the time that is left. */
  begin(nowSeconds: number, lastInRound: readonly string[] = []): string | null {
    const lastSeconds = this.seconds + OVERTIME_SECONDS;
    const endsInTime = (name: string): boolean => {
      const isUntried = name in this.#typical && !this.#tookSeconds.has(name);
      return nowSeconds + (isUntried ? UNTRIED_MARGIN : 1) * this.#expected(name) <= lastSeconds;
    };
    // Neither the margin nor a slow start may leave a run without any fault, if its shortest fault fits the whole limit.
    const shortest = Math.min(lastSeconds, ...this.#names.map((name) => this.#expected(name)));
    const fits = (name: string): boolean => {
      if (this.#begun.size > 0) return endsInTime(name);
      return this.#names.includes('kill') ? name === 'kill' : endsInTime(name) || this.#expected(name) <= shortest;
    };
    if (!this.#names.some(fits)) return null;
    if (!this.#left.some(fits)) {
      this.#left = [...this.#names];
      this.#round += 1;
    }
    const fitting = this.#left.filter(fits);
    const early = fitting.filter((name) => !lastInRound.includes(name));
    const name = this.#random.pick(early.length > 0 ? early : fitting);
    this.#left.splice(this.#left.indexOf(name), 1);
    this.#begun.add(name);
    this.#current = { name, startSeconds: nowSeconds };
    return name;
  }

  /** Notes that the cluster has recovered from the current fault. */
  end(nowSeconds: number): void {
    if (this.#current !== null) this.#tookSeconds.set(this.#current.name, nowSeconds - this.#current.startSeconds);
    this.#current = null;
  }

  /** Returns a text such as `fault 3 of 22: kill; 2 min 10 s left`. */
  describe(nowSeconds: number): string {
    const left = this.#timeLeft(nowSeconds);
    if (this.#current === null) return `no fault now; ${left}`;
    const round = this.#round > 1 ? `round ${this.#round}, ` : '';
    const { length } = this.#names;
    return `${round}fault ${length - this.#left.length} of ${length}: ${this.#current.name}; ${left}`;
  }

  #timeLeft(nowSeconds: number): string {
    const span = (seconds: number): string => formatSpan(1000 * Math.max(1, Math.round(seconds)));
    if (nowSeconds > this.seconds) return `${span(nowSeconds - this.seconds)} over time`;
    if (this.seconds !== Infinity) return `${span(this.seconds - nowSeconds)} left`;
    const current = this.#current;
    const rest = current === null ? 0 : Math.max(0, current.startSeconds + this.#expected(current.name) - nowSeconds);
    return `about ${span(rest + sum(this.#left.map((name) => this.#expected(name))))} left`;
  }

  #expected(name: string): number {
    const typical = (fault: string): number => this.#typical[fault] ?? SHORT_SECONDS;
    const took = this.#tookSeconds;
    const factor = took.size === 0 ? 1 : sum([...took.values()]) / sum([...took.keys()].map(typical));
    return took.get(name) ?? factor * typical(name);
  }
}
