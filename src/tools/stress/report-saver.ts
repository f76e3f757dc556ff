/** Keeps the report of a long run on the disk, so that an interrupted run still leaves a recent report. */

/** Saving stalls the load, and takes longer as the report grows. So the pause grows with the age of the run. */
const PAUSE = { leastMillis: 5000, mostMillis: 60_000, shareOfAge: 0.01 };

export class ReportSaver<Report> {
  readonly #write: (report: Report) => Promise<void>;
  readonly #note: (text: string) => void;
  readonly #beganAt = performance.now();
  #nextAt = 0;
  #saved = Promise.resolve(true);

  /**
   * @param write - Stores a report. Its calls never overlap.
   * @param note - Is told when `write` begins to fail. A report that cannot be saved does not end the run.
   */
  constructor(write: (report: Report) => Promise<void>, note: (text: string) => void) {
    this.#write = write;
    this.#note = note;
  }

  /** Saves `report()` after all earlier reports. Resolves with whether that has worked. */
  save(report: () => Report): Promise<boolean> {
    this.#nextAt = Infinity;
    this.#saved = this.#saved.then(async (wasSaved) => {
      try {
        await this.#write(report());
        return true;
      } catch (error) {
        if (wasSaved) this.#note(`the report was not updated: ${(error as Error).message}`);
        return false;
      } finally {
        const now = performance.now();
        const pauseMillis = Math.max(PAUSE.leastMillis, PAUSE.shareOfAge * (now - this.#beganAt));
        this.#nextAt = now + Math.min(pauseMillis, PAUSE.mostMillis);
      }
    });
    return this.#saved;
  }

  /** Like `save`, but does nothing while the last report is recent. */
  saveIfDue(report: () => Report): void {
    if (performance.now() >= this.#nextAt) void this.save(report);
  }

  /** Resolves when the reports that were asked for until now are saved, or have failed. */
  async settled(): Promise<void> {
    await this.#saved;
  }
}
