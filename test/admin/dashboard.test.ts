/** The dashboard as a browser shows it, served by the admin server from made-up figures. */
import assert from 'node:assert/strict';
import { rmSync } from 'node:fs';
import { test } from 'node:test';
import { startAdminServer } from '../../src/admin/admin-server.ts';
import type { OverviewText } from '../../src/operator/monitor/overview-text.ts';
import { missing, runCommand } from '../../src/tools/cluster/command.ts';
import { temporary } from '../cli/program.ts';

const MARKUP = '<img src=x onerror="document.title=1">';

const FIGURES: OverviewText = {
  clusterId: 'c1',
  health: 'warning',
  problems: [`scribe b: slow ${MARKUP}`],
  figures: [
    { label: 'Leader', value: 'w2', note: 'for 1 min', health: 'good', ageMillis: 60_000 },
    { label: 'Last failover', value: '1 min ago', note: 'w2 leads instead of w1', health: 'good', ageMillis: 60_000 },
  ],
  tables: [
    { title: 'Scribes', head: ['scribe', 'state'], rows: [{ health: 'warning', cells: ['b', 'slow'], why: MARKUP }] },
    { title: 'Workers', head: ['worker', 'state'], rows: [{ health: 'good', cells: ['w2', 'ok'], why: '' }] },
  ],
  charts: {
    intervalMillis: 2000,
    throughput: [{ name: 'entries', values: [1, 2, 3] }],
    commits: [{ name: 'p50', values: [null, 800, 900] }],
    scribes: [{ name: 'b', values: [null, null, 40_000] }],
  },
  events: [{ kind: 'leader', ageMillis: 60_000, ago: '1 min', text: 'w2 leads instead of w1' }],
};

test('a browser shows the figures, the charts and the events, and takes no text for markup', {
  skip: missing('chromium'),
}, async () => {
  const folder = temporary();
  const server = await startAdminServer({
    host: '127.0.0.1',
    port: 0,
    whyNotReady: () => null,
    status: () => ({}),
    metrics: () => '',
    cluster: async () => FIGURES,
  });
  try {
    const { stdout } = await runCommand(
      'chromium',
      ...[
        '--headless',
        '--no-sandbox',
        '--disable-gpu',
        `--user-data-dir=${folder.path}`,
        '--virtual-time-budget=2000',
      ],
      '--dump-dom',
      `http://${server.address}/`,
    );
    const shown = stdout.replace(/<(script|style)>[\s\S]*?<\/\1>/g, '');
    assert.match(shown, /Leader<\/div><div class="value">w2<\/div><div class="note">since .*for 1 min</);
    assert.match(shown, /<td class="state">slow: &lt;img/);
    assert.match(shown, /w2 leads instead of w1<\/span>/);
    assert.equal(shown.match(/<canvas/g)?.length, 3);
    assert.doesNotMatch(shown, /<img/);
  } finally {
    await server.close();
    rmSync(folder.path, { recursive: true, force: true, maxRetries: 5 });
  }
});
