/** The output of the long runs: `stress`, the burn-in and the power test. One `Page` gives the files and the terminal's text. */
import { mkdir, readdir } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { replaceFile } from '../../../ops/operator/files/directories.ts';
import { type Page, pageOf } from '../../../ops/web/report-page.ts';
import { making } from '../../../storage/file-errors.ts';
import { ReportSaver } from '../../../tools/stress/report-saver.ts';
import { describePage } from '../../bench-table.ts';
import { print, runProgress } from '../../output.ts';

/** Shows the progress of a run, and keeps its report up to date. */
export class Reporter<Report> {
  readonly progress = runProgress();
  readonly directory: string;
  readonly saver: ReportSaver<Report>;
  readonly #toPage: (report: Report) => Page;

  constructor(directory: string, toPage: (report: Report) => Page, jsonName = 'report.json') {
    this.directory = resolve(directory);
    this.#toPage = toPage;
    this.saver = new ReportSaver(async (report) => {
      const page = toPage(report);
      await replaceFile(join(this.directory, jsonName), `${JSON.stringify(page.report, null, 2)}\n`);
      await replaceFile(join(this.directory, 'report.html'), pageOf(page));
    }, this.progress.note);
  }

  /** Creates the directory if it is missing. Rejects with NOT_EMPTY if it holds files. */
  async makeDirectory(): Promise<void> {
    const { directory } = this;
    await making(directory, mkdir(directory, { recursive: true }));
    if ((await readdir(directory)).length > 0)
      throw new ScriptoriumError('NOT_EMPTY', `${directory} is not empty; choose another directory with --out-dir`);
  }

  /** Saves the final report, and prints it without its tables. Resolves with whether the report was saved. */
  async finish(report: Report): Promise<boolean> {
    const isSaved = await this.saver.save(() => report);
    this.progress.end();
    const where = isSaved ? `Report: ${join(this.directory, 'report.html')}` : 'The report could not be saved.';
    print(`\n${describePage({ ...this.#toPage(report), tables: [] }, true)}\n${where}`);
    return isSaved;
  }
}
