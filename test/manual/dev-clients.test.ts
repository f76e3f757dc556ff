/** Runs the manual's snippet for a browser against a cluster of `scriptorium dev`. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { compile, movePorts, PATIENT_ELECTION_MILLIS } from '../cli/document-programs.ts';
import { succeedHere } from '../cli/in-process.ts';
import { startDev } from '../cli/program.ts';
import { NEEDS_BROWSER, servePage, withPage } from '../harness/browser.ts';
import { fileOn } from './snippets.ts';

const PATIENT = ['--election-timeout-millis', String(PATIENT_ELECTION_MILLIS)];

test("a web page follows the events of the guide's state machine", NEEDS_BROWSER, async (context) => {
  const folder = await compile({ 'seats.ts': fileOn('guides/typed-machines.md', 'seats.ts') });
  await using dev = await startDev(join(folder, 'data'), ...PATIENT, '--machine', join(folder, 'dist/seats.js'));
  await succeedHere('call', 'hold', '{"seat":"A1","user":"ann"}', '--cluster', dev.clusterFile);
  const html = `<script>${movePorts(fileOn('reference/typed-machines.md', 'page.js'), dev.basePort)}</script>`;
  const url = await servePage(context, html);
  await withPage(async (page) => {
    const [logged] = await Promise.all([page.waitForEvent('console'), page.goto(url)]);
    assert.equal(logged.text(), 'A1 ann');
  });
});
