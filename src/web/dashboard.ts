/**
 * The dashboard: one page that loads nothing but the state of the cluster, from the server that sent it. It can change
 * nothing, and its policy lets the browser run no other script than its own.
 */
import { createHash } from 'node:crypto';
import { DASHBOARD_SCRIPT } from './dashboard-script.ts';
import { vendored } from './html.ts';

const STYLE = `
:root { color-scheme: light dark; --ink: #1d2430; --faint: #5b6472; --line: #dde1e8; --ground: #f6f7f9; --card: #fff; --good: #2b8a3e; --warning: #b35c00; --bad: #c92a2a; --mark: #9c36b5 }
@media (prefers-color-scheme: dark) { :root { --ink: #e6e9ef; --faint: #9aa3b2; --line: #343b47; --ground: #101318; --card: #191d24; --good: #69db7c; --warning: #ffa94d; --bad: #ff8787; --mark: #da77f2 } }
* { box-sizing: border-box }
body { font: 15px/1.45 system-ui, sans-serif; max-width: 82rem; margin: 0 auto; padding: 1rem; color: var(--ink); background: var(--ground) }
header { display: flex; flex-wrap: wrap; gap: .3rem 1rem; align-items: baseline; margin-bottom: .8rem }
h1 { font-size: 1.25rem; margin: 0 } h2 { font-size: 1rem; margin: 0 0 .4rem }
#cluster, .note, figcaption { color: var(--faint); font-size: .87rem }
#verdict { font-weight: 600 }
.good { --tone: var(--good) } .warning { --tone: var(--warning) } .bad { --tone: var(--bad) }
#verdict, .state, .warning .value, .bad .value { color: var(--tone) }
#figures { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(14rem, 100%), 1fr)); gap: .8rem }
section, figure, .figure { margin: 0; padding: .8rem 1rem; background: var(--card); border: 1px solid var(--line); border-radius: 6px; min-width: 0 }
.figure { border-left: 4px solid var(--tone) }
.value { font-size: 1.5rem; font-weight: 600; line-height: 1.25; overflow-wrap: anywhere }
.columns { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(24rem, 100%), 1fr)); gap: .8rem; margin: .8rem 0 }
.scroll { overflow-x: auto } table { border-collapse: collapse; width: 100% }
td, th { padding: .25rem .7rem .25rem 0; border-bottom: 1px solid var(--line); text-align: left; font-variant-numeric: tabular-nums; white-space: nowrap }
th { color: var(--faint); font-weight: 500; font-size: .87rem } td:first-child { font-weight: 600 } td.state { white-space: normal; min-width: 9rem }
#events { list-style: none; margin: 0; padding: 0; max-height: 22rem; overflow-y: auto } #events li { display: flex; gap: .8rem; padding: .2rem 0; border-bottom: 1px solid var(--line) }
#events time { flex: 0 0 10.5rem; color: var(--faint); font-variant-numeric: tabular-nums } #events .leader { font-weight: 600 } #events .fault, #events .lost { color: var(--bad) }
.u-legend { color: var(--ink); font-size: .85rem; text-align: left } .u-legend td, .u-legend th { border: 0; padding: 0 .2rem; color: inherit }
.stale main { opacity: .45 }
`;

const digestOf = (text: string): string => `'sha256-${createHash('sha256').update(text).digest('base64')}'`;

export interface Dashboard {
  readonly html: string;
  /** The value of the header `content-security-policy`. */
  readonly policy: string;
}

const MAIN = `
<header><h1>Scriptorium</h1><span id="verdict" role="status">asking the servers …</span><span id="cluster"></span></header>
<main>
<div id="figures"></div>
<div class="columns" id="charts"></div>
<section class="scroll"><h2>Scribes: they store the log</h2><table id="scribes"></table></section>
<div class="columns">
<section class="scroll"><h2>Workers: they run the state machine</h2><table id="workers"></table></section>
<section><h2>What happened</h2><ol id="events"></ol></section>
</div>
</main>
<noscript>This page needs JavaScript. <code>scriptorium top</code> shows the same in a terminal.</noscript>`;

export function makeDashboard(): Dashboard {
  const style = `${vendored('uPlot.min.css')}${STYLE}`;
  const script = `${vendored('uPlot.iife.min.js')}\n${DASHBOARD_SCRIPT}`;
  const html = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width"><title>Scriptorium</title>
<link rel="icon" href="data:,"><style>${style}</style></head><body>${MAIN}
<script>${script}</script></body></html>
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
