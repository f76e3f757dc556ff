/** Opens pages in the Chromium that is on the PATH. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { chromium, type Page } from 'playwright-core';
import { missing } from './missing.ts';

export const NEEDS_BROWSER = { skip: missing('chromium') };

/** Calls `use` with a new page. Fails if the page throws or logs an error, such as a breach of a security policy. */
export async function withPage(use: (page: Page) => Promise<void>): Promise<void> {
  const executablePath = execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim();
  await using browser = await chromium.launch({ executablePath });
  const page = await browser.newPage();
  const errors: string[] = [];
  page.on('pageerror', (error) => errors.push(String(error.stack)));
  page.on('console', (message) => message.type() === 'error' && errors.push(message.text()));
  // An error of the page explains a failed test better than the timeout that follows from it.
  await use(page).finally(() => assert.deepEqual(errors, []));
}
