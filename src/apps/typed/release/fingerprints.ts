/**
 * Gives each command and query of a bundle a fingerprint. If a handler has the same fingerprint in two bundles, it is
 * unchanged, and a caller with one bundle may use it while the other bundle runs (../client/code-check.ts).
 *
 * The handler's own text is not enough, because its meaning also lies in shared schemas, constants, helpers and
 * libraries. The whole bundle is too much, because every edit would then change every handler. So a fingerprint is a
 * hash of the handler, its schema, and all that they reach:
 * - the declarations of their variables, and the statements that change those variables (load-effects.ts);
 * - of a constant object or a CommonJS module, only the fields that they use (modules.ts);
 * - the timers that they set, the schemas of the events that they emit, and the settings that they read
 *   (context-uses.ts).
 *
 * The hash is taken over the syntax tree, with numbers in place of the names of variables. So neither formatting counts,
 * nor the renaming with which esbuild keeps the names of different modules apart. The machine's `version`, its
 * migrations and the version of the runtime do not count either.
 *
 * Parsing a bundle with its libraries blocks a thread for most of a second. fingerprint-thread.ts runs this file.
 */

import { createHash } from 'node:crypto';
import type { Bundle } from '../../../node/machine/code.ts';
import type { Fingerprints, HandlerFingerprints } from '../format/fingerprints.ts';
import { type ContextUse, contextUsesAt } from './context-uses.ts';
import { DefinitionSource, type Fields, type Source } from './definition-source.ts';
import { contains, isFunction, isNode, keyOf, type Node, Syntax, type Variable } from './syntax.ts';

/** The fields of a node that depend only on how the source is written. */
const SPELLING = new Set(['start', 'end', 'range', 'raw', 'shorthand']);

/** What a fingerprint needs of one piece of source. */
interface Summary {
  readonly hash: string;
  /** The variables that are declared outside the piece, in the order of their first use. */
  readonly outer: readonly Variable[];
  readonly uses: readonly ContextUse[];
}

export function fingerprintsOf({ text, settings }: Pick<Bundle, 'text' | 'settings'>): Fingerprints {
  return new Fingerprinter(text, settings).all();
}

class Fingerprinter {
  readonly #syntax: Syntax;
  readonly #definition: DefinitionSource;
  readonly #settings: Readonly<Record<string, unknown>>;
  readonly #summaries = new Map<Node, Summary>();
  readonly #sources = new Map<Variable, Source[]>();
  readonly #fields = new Map<Node, Variable>();

  constructor(text: string, settings = '{}') {
    this.#syntax = new Syntax(text);
    this.#definition = new DefinitionSource(this.#syntax);
    this.#settings = JSON.parse(settings);
  }

  all(): Fingerprints {
    const of = (fields: Fields, isCommand: boolean): HandlerFingerprints => ({
      named: new Map([...fields.named.keys()].map((name) => [name, this.#hash(fields.sourcesOf(name), isCommand)])),
      others: fields.opaque.length === 0 ? null : this.#hash(fields.opaque, isCommand),
    });
    return { command: of(this.#definition.commands, true), query: of(this.#definition.queries, false) };
  }

  /**
   * Hashes `sources` and all that they reach. Variables are numbered in the order in which the walk meets them, so an
   * edit in code that the walk does not reach changes no number.
   */
  #hash(sources: readonly Source[], isCommand: boolean): string {
    const hash = createHash('sha256');
    const numbers = new Map<Variable, number>();
    const followed = new Set<string>();
    const queue = [...sources];
    const numberOf = (variable: Variable): number => {
      if (!numbers.has(variable)) {
        numbers.set(variable, numbers.size);
        queue.push('variable', ...this.#sourcesOf(variable));
      }
      return numbers.get(variable) as number;
    };
    for (const source of queue) {
      if (typeof source === 'string') {
        hash.update(JSON.stringify(source));
        continue;
      }
      const summary = this.#summaryOf(source);
      hash.update(`${summary.hash} ${summary.outer.map(numberOf)};`);
      for (const use of summary.uses) {
        const label = JSON.stringify(use);
        // A query can neither set a timer nor emit an event.
        if (followed.has(label) || !(isCommand || use.of === 'settings')) continue;
        followed.add(label);
        queue.push(label, ...this.#sourcesOfUse(use));
      }
    }
    return hash.digest('base64url');
  }

  #sourcesOfUse({ of, name }: ContextUse): Source[] {
    const { timers, commands, events, settings } = this.#definition;
    const from = (fields: Fields): Source[] => (name === null ? fields.allSources : fields.sourcesOf(name));
    if (of === 'emit') return from(events);
    if (of === 'after')
      return name !== null && timers.named.has(name) ? from(timers) : [...from(timers), ...from(commands)];
    const readsAll = name === null || settings.opaque.length > 0;
    return [JSON.stringify([readsAll ? this.#settings : this.#settings[name]]), ...from(settings)];
  }

  /** Returns the source that declares, assigns or changes a variable, in the order of the bundle. */
  #sourcesOf(variable: Variable): Source[] {
    const known = this.#sources.get(variable);
    if (known !== undefined) return known;
    const block = variable.scope?.block ?? this.#syntax.program;
    const writes = variable.references.filter((reference) => reference.isWrite()).map(({ identifier }) => identifier);
    const pieces = [...variable.identifiers, ...writes].map((identifier) => this.#pieceAround(identifier, block));
    const sources = [...new Set([...pieces, ...this.#definition.effects.writersOf(variable)])]
      .sort((one, other) => one.start - other.start)
      .flatMap((piece): Source[] => {
        const parent = this.#syntax.parentOf(piece);
        if (parent?.type === 'ImportDeclaration') return [piece, parent.source];
        return isFunction(parent) ? [`parameter ${parent.params.indexOf(piece as never)}`, piece] : [piece];
      });
    this.#sources.set(variable, sources);
    return sources;
  }

  /** Returns the statement, declarator, import or parameter of `block` that contains `node`. */
  #pieceAround(node: Node, block: Node): Node {
    const body = isFunction(block) ? block.body : block;
    let inner = node;
    for (let piece = node; ; ) {
      const parent = this.#syntax.parentOf(piece);
      if (parent === undefined) return piece;
      if (parent === block || (parent === body && body.type === 'BlockStatement'))
        return piece.type === 'VariableDeclaration' || piece.type === 'ImportDeclaration' ? inner : piece;
      inner = piece;
      piece = parent;
    }
  }

  /** Lets a field of a constant object count as a variable of its own, unless the object is inside `piece`. */
  #fieldAt(node: Node, piece: Node): Variable | undefined {
    const value = this.#definition.constantFieldAt(node);
    if (value === undefined || contains(piece, value)) return undefined;
    const variable = this.#fields.get(value) ?? { name: '', identifiers: [], references: [], scope: null };
    this.#fields.set(value, variable);
    this.#sources.set(variable, [value]);
    return variable;
  }

  #summaryOf(piece: Node): Summary {
    const known = this.#summaries.get(piece);
    if (known !== undefined) return known;
    const tokens: string[] = [];
    const inner = new Map<Variable, number>();
    const outer = new Map<Variable, number>();
    const uses: ContextUse[] = [];
    const write = (value: unknown): void => {
      if (Array.isArray(value)) {
        tokens.push(`[${value.length}`);
        for (const item of value) write(item);
      } else if (!isNode(value)) tokens.push(typeof value === 'object' ? JSON.stringify(value) : literal(value));
      else writeNode(value);
    };
    const writeNode = (node: Node): void => {
      const variable = this.#syntax.variableOf(node) ?? this.#fieldAt(node, piece);
      if (variable !== undefined) {
        const isInner = variable.scope !== null && contains(piece, variable.scope.block);
        const numbers = isInner ? inner : outer;
        if (!numbers.has(variable)) numbers.set(variable, numbers.size);
        // A variable that nothing declares, such as `arguments`, is known only by its name. So is an export.
        const name = node.type !== 'Identifier' ? variable.name : variable.identifiers.length === 0 ? node.name : '';
        tokens.push(`${isInner ? 'inner' : 'outer'} ${numbers.get(variable)} ${name}`);
        return;
      }
      uses.push(...contextUsesAt(this.#syntax, node));
      for (const [field, value] of Object.entries(node)) {
        if (SPELLING.has(field)) continue;
        // In `{ name }` and `import { name }`, one identifier may be both a fixed name and a variable.
        if (field === 'imported') write(value.name ?? value.value);
        else write(field === 'key' ? (keyOf(node) ?? value) : value);
      }
    };
    write(piece);
    const hash = createHash('sha256').update(tokens.join('\n')).digest('base64url');
    const summary = { hash, outer: [...outer.keys()], uses };
    this.#summaries.set(piece, summary);
    return summary;
  }
}

const literal = (value: unknown): string => (typeof value === 'string' ? JSON.stringify(value) : String(value));
