/** The output of the measuring commands. Each has one `Page`, which gives both its HTML file and the terminal's text. */
import { access, constants, mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { ScriptoriumError } from '../../../base/errors.ts';
import { replaceFile } from '../../../ops/operator/files/directories.ts';
import { type Page, pageOf } from '../../../ops/web/report-page.ts';
import { making } from '../../../storage/file-errors.ts';
import { ReportSaver } from '../../../tools/stress/report-saver.ts';
import { badOption, filePath, type Settings, toggle } from '../../options/options.ts';
import { print, runProgress } from '../../output.ts';
import { describePage } from '../../report-text.ts';

export const PAGE_OPTIONS = {
  details: toggle({ description: 'Also print the tables and explanations that the HTML page has.' }),
  html: filePath({ description: 'Write a page with charts and results to this file.' }),
};

/** Prints a report, and writes it as HTML if `html` names a file. */
export async function showPage(page: Page, { details, html }: Settings<typeof PAGE_OPTIONS>): Promise<void> {
  print(describePage(page, details));
  if (html !== undefined) await making(html, writeFile(html, pageOf(page)));
}

/** Rejects if one of the report files cannot be written. Undefined entries are skipped. */
export async function checkWritable(files: readonly (string | undefined)[]): Promise<void> {
  const named = files.filter((path) => path !== undefined);
  if (new Set(named.map((file) => resolve(file))).size < named.length)
    throw badOption('two reports would be written to the same file; give each its own');
  for (const file of named) {
    const found = await stat(file).catch(() => null);
    if (found?.isDirectory()) throw badOption(`${file} is a directory: name a file for the report`);
    await making(file, access(found === null ? dirname(file) : file, constants.W_OK));
  }
}

/** For `stress`, the burn-in and the power test: shows the progress of a long run, and keeps its report up to date. */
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
