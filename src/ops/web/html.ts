/**
 * Helpers for the HTML pages of the dashboard and of reports. They inline styles and scripts, so that a page works
 * offline, and they escape text.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
const read = (file: string): string => readFileSync(require.resolve(file), 'utf8');

export const inlineStyle = (): string => read('uplot/dist/uPlot.min.css') + read('./browser/style.css');

/**
 * Returns the text for a page's `<script type="module">`: the chart library uPlot, followed by the module `name` from
 * the folder browser/. Each `import` line of that module is replaced with the text of the imported file, so all code
 * shares one scope. This works only if no import renames with `as`, and the imported files import nothing but types.
 */
export function inlineScript(name: 'dashboard' | 'report'): string {
  const imports = /^import .* from ['"]\.\/(.+)['"];$/gm;
  const script = read(`./browser/${name}.js`).replace(imports, (_, file) => read(`./browser/${file}`));
  return `${read('uplot/dist/uPlot.iife.min.js')}\n${script}`;
}

export const escaped = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;');
