/**
 * Builds the dashboard that the admin server serves: one HTML page with its script and style inlined. The page fetches
 * only the state of the cluster, from the server that sent it, and can change nothing. Its content security policy
 * forbids every other script.
 *
 * In this folder, report-page.ts builds the static pages of benchmark and test reports, and html.ts has the helpers for
 * both kinds of page. The code in browser/ runs in the browser.
 */
import { createHash } from 'node:crypto';
import { inlineScript, inlineStyle } from './html.ts';

const digestOf = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

export interface Dashboard {
  readonly html: string;
  /** The value of the header `content-security-policy`. */
  readonly policy: string;
}

const MAIN = `
<header><h1>Scriptorium</h1><span id="verdict" role="status">asking the servers …</span><span id="cluster" class="note"></span></header>
<main>
<div id="tiles" class="columns"></div>
<div class="columns">
<figure><h2>Writes per second</h2><div id="throughput"></div></figure>
<figure><h2>Time until a write is durable</h2><div id="commits"></div></figure>
<figure><h2>Time until each scribe confirms a write</h2><div id="delays"></div></figure>
</div>
<section id="machines" hidden><h2>Shards: the logs of named machines</h2><table class="servers" id="shards"></table></section>
<section><h2>Scribes: they store the log</h2><table class="servers" id="scribes"></table></section>
<div class="columns">
<section><h2>Workers: they run the state machine</h2><table class="servers" id="workers"></table></section>
<section><h2>What happened</h2><ol id="events"></ol></section>
</div>
<div id="services" class="columns"></div>
</main>
<noscript>This page needs JavaScript. <code>scriptorium top</code> shows the same in a terminal.</noscript>`;

export function makeDashboard(): Dashboard {
  const style = inlineStyle();
  const script = inlineScript('dashboard');
  const html = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Scriptorium</title>
<link rel="icon" href="data:,"><style>${style}</style></head><body>${MAIN}
<script type="module">${script}</script></body></html>
`;
  const allowed = [
    "default-src 'none'",
    `script-src ${digestOf(script)}`,
    `style-src ${digestOf(style)}`,
    "connect-src 'self'",
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
  ];
  return { html, policy: allowed.join('; ') };
}
