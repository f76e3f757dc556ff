/** The logs that have changed last, in that order. A log is here once, so a few busy ones push no others out. */

interface Change {
  readonly log: string;
  sequence: number;
  older: Change | null;
  newer: Change | null;
}

export class RecentChanges {
  readonly #maxLogs: number;
  readonly #byLog = new Map<string, Change>();
  #oldest: Change | null = null;
  #newest: Change | null = null;
  /** The number of the latest change that is no longer known. */
  #forgotten = 0;

  constructor(maxLogs: number) {
    this.#maxLogs = maxLogs;
  }

  /** The number of the latest change. */
  get sequence(): number {
    return this.#newest?.sequence ?? 0;
  }

  add(log: string): void {
    const sequence = this.sequence + 1;
    const known = this.#byLog.get(log);
    if (known !== undefined) this.#unlink(known);
    const change = known ?? { log: copyOf(log), sequence, older: null, newer: null };
    if (known === undefined) this.#byLog.set(change.log, change);
    change.sequence = sequence;
    change.older = this.#newest;
    change.newer = null;
    if (this.#newest === null) this.#oldest = change;
    else this.#newest.newer = change;
    this.#newest = change;
    if (this.#byLog.size > this.#maxLogs) this.#forget(this.#oldest as Change);
  }

  /** The logs whose last change came after `sequence`, oldest first; null if some are forgotten. Visits no others. */
  since(sequence: number): readonly Pick<Change, 'log' | 'sequence'>[] | null {
    if (sequence < this.#forgotten || sequence > this.sequence) return null;
    const changes: Change[] = [];
    for (let change = this.#newest; change !== null && change.sequence > sequence; change = change.older)
      changes.push(change);
    return changes.reverse();
  }

  #forget(change: Change): void {
    this.#forgotten = change.sequence;
    this.#byLog.delete(change.log);
    this.#unlink(change);
  }

  #unlink({ older, newer }: Change): void {
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
  }
}

/** V8 keeps all of a long text alive for as long as a slice of it is. */
const copyOf = (name: string): string => Buffer.from(name, 'latin1').toString('latin1');
