/** Opens pages in the Chromium that is on the PATH. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { TestContext } from 'node:test';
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

/** Serves one page until the test ends. Returns its URL. */
export async function servePage(context: TestContext, html: string): Promise<string> {
  const site = createServer((_, response) => response.setHeader('content-type', 'text/html').end(html));
  await once(site.listen(0, '127.0.0.1'), 'listening');
  context.after(() => site.close());
  return `http://127.0.0.1:${(site.address() as AddressInfo).port}/`;
}
