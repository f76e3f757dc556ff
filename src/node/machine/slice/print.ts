/** Writes a slice as a module whose default export is the value of the call. Its text tells nothing of what was left out. */
import type { Original } from './flatten.ts';
import type { Slice } from './slice.ts';
import type { Step, Steps } from './steps.ts';
import { type Binding, endOf, keyOf, type Node, type Scope, startOf, walk } from './syntax.ts';

const BASE_64 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';

type Names = ReadonlyMap<Binding, string>;

export function print(steps: Steps, slice: Slice): string {
  const others = [...slice.kept].filter((step) => step !== steps.result);
  others.sort((one, other) => one.depth - other.depth || startOf(one.node) - startOf(other.node));
  const kept = [...others, steps.result];
  const names = namesIn(steps, kept, slice);
  const substituted = [...slice.bindings].filter((binding) => steps.substitutes.has(binding));
  const lines = substituted.map((binding) => `var ${names.get(binding)} = ${steps.substitutes.get(binding)};`);
  const originals: (Original | undefined)[] = lines.map(() => undefined);
  for (const step of kept) {
    const { line, column } = step.node.loc!.start;
    for (const [offset, text] of statementOf(steps, step, (node) => edited(steps, slice, node, names))
      .split('\n')
      .entries()) {
      lines.push(text);
      const first = offset === 0 ? column : text.search(/\S|$/);
      originals.push(steps.syntax.flat.originalOf({ line: line + offset, column: first }));
    }
  }
  const map = Buffer.from(mapOf(originals)).toString('base64');
  return `${lines.join('\n')}\n//# sourceMappingURL=data:application/json;base64,${map}\n`;
}

/** esbuild has numbered the names that clash, also with the rest of the application. This numbers them anew, without that. */
function namesIn(steps: Steps, kept: readonly Step[], { bindings: shared, properties }: Slice): Names {
  const { syntax } = steps;
  const all = new Set<Binding | undefined>();
  for (const { node } of kept) walk(node, (one) => all.add(syntax.bindingAt(one)), properties.isOmitted);
  const rankOf = (one: Binding): number =>
    one.scope === null ? 0 : shared.has(one) ? 1 : 1 + chainOf(one.scope).length;
  const bindings = [...all].filter((one) => one !== undefined).sort((one, other) => rankOf(one) - rankOf(other));
  const taken = new Map<Scope | null, Set<string>>([[null, new Set(['require'])]]);
  const names = new Map<Binding, string>();
  for (const binding of bindings) {
    const scope = shared.has(binding) ? null : binding.scope;
    const wanted = syntax.nameOf(binding).replace(/^default$|[^\p{ID_Continue}$]/gu, '_');
    const isTaken = (name: string): boolean => chainOf(scope).some((one) => taken.get(one)?.has(name));
    let name = wanted;
    for (let number = 2; binding.declarations.length > 0 && isTaken(name); number++) name = wanted + number;
    if (steps.isRequire(binding)) name = 'require';
    taken.set(scope, (taken.get(scope) ?? new Set<string>()).add(name));
    names.set(binding, name);
  }
  return names;
}

const chainOf = (scope: Scope | null): (Scope | null)[] => (scope === null ? [null] : [scope, ...chainOf(scope.upper)]);

function statementOf(steps: Steps, step: Step, textOf: (node: Node) => string): string {
  const { syntax } = steps;
  const { node } = step;
  const parent = syntax.parentOf(node);
  if (parent.type === 'ImportDeclaration') {
    const clause =
      node.type === 'ImportSpecifier' ? `{ ${syntax.textOf(node.imported)} as ${textOf(node.local)} }` : textOf(node);
    return `import ${clause} from ${syntax.flat.text.slice(startOf(parent.source), endOf(parent))}`;
  }
  const text = textOf(node);
  if (step === steps.result) return `export default (${text});`;
  if (parent.type === 'VariableDeclaration') return `${parent.kind} ${text};`;
  return node.type.endsWith('Expression') ? `(${text});` : text;
}

/** With the new names, and without the omitted properties. Lines keep their numbers. */
function edited({ syntax }: Steps, { properties }: Slice, root: Node, names: Names): string {
  const edits: [start: number, end: number, text: string][] = [];
  const visit = (node: Node, parent: Node): void => {
    const members: readonly Node[] = 'properties' in node ? node.properties : [];
    for (const [at, one] of members.entries()) {
      if (!properties.isOmitted(one)) continue;
      const end = at + 1 < members.length ? startOf(members[at + 1]!) : endOf(node) - 1;
      edits.push([startOf(one), end, syntax.flat.text.slice(startOf(one), end).replace(/[^\n]/g, '')]);
    }
    const binding = syntax.bindingAt(node);
    if (node.type !== 'Identifier' || binding === undefined || names.get(binding) === node.name) return;
    const owner = parent.type === 'AssignmentPattern' && parent.left === node ? syntax.parentOf(parent) : parent;
    const key = owner.type === 'Property' && owner.shorthand ? `${keyOf(owner)}: ` : '';
    edits.push([startOf(node), endOf(node), key + names.get(binding)]);
  };
  walk(root, visit, properties.isOmitted);
  let [text, at] = ['', startOf(root)];
  for (const [start, end, put] of edits.sort(([one], [other]) => one - other)) {
    text += syntax.flat.text.slice(at, start) + put;
    at = end;
  }
  return text + syntax.flat.text.slice(at, endOf(root));
}

/** A source map with one entry for each line. */
function mapOf(originals: readonly (Original | undefined)[]): string {
  const sources = [...new Set(originals.flatMap((one) => one?.source ?? []))];
  let last = [0, 0, 0, 0];
  const lines = originals.map((one) => {
    if (one === undefined) return '';
    const before = last;
    last = [0, sources.indexOf(one.source), one.line, one.column];
    return last.map((value, at) => signedVlq(value - before[at]!)).join('');
  });
  return JSON.stringify({ version: 3, sources, names: [], mappings: lines.join(';') });
}

const signedVlq = (value: number): string => vlq(value < 0 ? 1 - 2 * value : 2 * value);
const vlq = (value: number): string => (value < 32 ? BASE_64[value]! : BASE_64[32 + (value % 32)] + vlq(value >>> 5));
