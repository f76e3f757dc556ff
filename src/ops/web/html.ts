/** What pages need that load nothing and work offline: escaped text, and their style and script to put into them. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const require = createRequire(import.meta.url);
const read = (file: string): string => readFileSync(require.resolve(file), 'utf8');

export const inlineStyle = (): string => read('uplot/dist/uPlot.min.css') + read('./browser/style.css');

/**
 * Returns uPlot and a module of browser/ as the text of one `<script type="module">`. The modules that it imports take
 * the place of its imports and share its scope. So they must import nothing but types, and no import may be renamed.
 */
export function inlineScript(name: 'dashboard' | 'report'): string {
  const imports = /^import .* from ['"]\.\/(.+)['"];$/gm;
  const script = read(`./browser/${name}.js`).replace(imports, (_, file) => read(`./browser/${file}`));
  return `${read('uplot/dist/uPlot.iife.min.js')}\n${script}`;
}

export const escaped = (text: string): string =>
  text.replaceAll('&', '&amp;').replaceAll('<', '&lt;').replaceAll('"', '&quot;');
