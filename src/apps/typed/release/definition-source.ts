/**
 * Finds the source of each handler in a bundle, without running the bundle. It follows the argument of `defineMachine`
 * through object literals, spreads, constants, and calls of functions that return such objects.
 *
 * Some code gives handlers under names that only a run would show, such as a loop over a list. Such code is *opaque*.
 * Opaque code counts as the source of every handler that is not found by name. It also counts as a source of each
 * handler that is listed before it in the same object, because it may overwrite that handler.
 */

import type { CallExpression } from 'acorn';
import { LoadEffects } from './load-effects.ts';
import { Modules } from './modules.ts';
import {
  calledName,
  calleeOf,
  childrenOf,
  contains,
  type FunctionNode,
  isFunction,
  isReassigned,
  keyOf,
  type Node,
  type Syntax,
} from './syntax.ts';

/** A piece of source, or a label that keeps pieces apart. */
export type Source = Node | string;

interface Field {
  readonly value: Node;
  /** What else decides the value: the arguments of the functions that made it, and opaque code after it. */
  readonly context: Source[];
}

/** The fields of an object, as far as the source shows them. */
export class Fields {
  readonly named = new Map<string, Field>();
  readonly opaque: Source[] = [];

  addOpaque(sources: readonly Source[]): void {
    this.opaque.push(...sources);
    for (const { context } of this.named.values()) context.push(...sources);
  }

  sourcesOf(name: string): Source[] {
    const field = this.named.get(name);
    return field === undefined ? this.opaque : [field.value, ...field.context];
  }

  get allSources(): Source[] {
    return [...[...this.named.keys()].sort().flatMap((name) => [name, ...this.sourcesOf(name)]), ...this.opaque];
  }
}

/** Bounds how many constants and calls are followed in a row, because a function may call itself. */
const MAX_DEPTH = 16;

export class DefinitionSource {
  readonly effects: LoadEffects;
  readonly commands: Fields;
  readonly queries: Fields;
  readonly timers: Fields;
  readonly events: Fields;
  /** The fields of the schema of the settings. */
  readonly settings: Fields;
  readonly #syntax: Syntax;
  readonly #modules: Modules;
  readonly #definition = new Fields();

  constructor(syntax: Syntax) {
    this.#syntax = syntax;
    const calls = syntax.calls.filter((call) => calledName(call) === 'defineMachine');
    const call = calls.length === 1 ? calls[0] : undefined;
    this.#modules = new Modules(syntax);
    this.effects = new LoadEffects(syntax, this.#modules, call ?? syntax.program);
    const context = call === undefined ? null : this.#enterAround(call);
    const argument = call?.arguments[0];
    if (context === null || argument === undefined) this.#definition.addOpaque([syntax.program]);
    else this.#addObject(this.#definition, argument, context, 0);
    const handlers = (fields: Fields, { value, context }: Field) => this.#addResult(fields, value, context, 0);
    this.commands = this.#section('commands', handlers);
    this.queries = this.#section('queries', handlers);
    this.timers = this.#section('timers', handlers);
    this.events = this.#section('events', (fields, { value, context }) => this.#addObject(fields, value, context, 0));
    this.settings = this.#section('settings', (fields, field) => this.#addSchema(fields, field));
  }

  /**
   * If `node` is a field of a module's constant object, such as `schemas.order`, returns the expression that gives the
   * field its value. Whoever uses the field does not depend on the object's other fields.
   */
  constantFieldAt(node: Node): Node | undefined {
    let root = node;
    while (root.type === 'MemberExpression' && this.#syntax.variableOf(root) === undefined) root = root.object;
    const variable = root === node ? undefined : this.#syntax.variableOf(root);
    if (variable === undefined) return undefined;
    if (variable.scope?.block !== this.#syntax.program && this.#modules.around(variable) === undefined)
      return undefined;
    const value = this.#constantOf(node);
    if (value === node) return undefined;
    // A method can reach the other fields through `this`.
    const parent = this.#syntax.parentOf(node);
    const isCalled =
      parent?.type === 'CallExpression' ? parent.callee === node : parent?.type === 'TaggedTemplateExpression';
    return !isCalled || (isFunction(value) && !usesThis(value)) ? value : undefined;
  }

  #section(name: string, add: (fields: Fields, field: Field) => void): Fields {
    const fields = new Fields();
    const field = this.#definition.named.get(name);
    if (field === undefined) fields.addOpaque(this.#definition.opaque);
    else add(fields, field);
    return fields;
  }

  /**
   * `defineMachine` may be called in a helper function, and the handlers then depend on the helper's arguments. Returns
   * the arguments of all calls of the functions around `node`, or null if not all these calls can be found. Also
   * records the effects of the blocks around `node`, because those blocks run while the bundle loads.
   */
  #enterAround(node: Node, depth = 0): Source[] | null {
    const context: Source[] = [];
    for (let around: Node | undefined = node; around !== undefined; around = this.#syntax.parentOf(around)) {
      this.effects.add(around);
      const parent = this.#syntax.parentOf(around);
      // esbuild wraps a CommonJS module in a method, which bundle.ts names "module". Its arguments are always the same.
      if (!isFunction(around) || around.params.length === 0 || keyOf(parent) === 'module') continue;
      const name =
        around.type === 'FunctionDeclaration' ? around.id : parent?.type === 'VariableDeclarator' && parent.id;
      const uses = (name ? this.#syntax.variableOf(name) : undefined)?.references.filter(({ init }) => init !== true);
      if (uses === undefined || depth === MAX_DEPTH) return null;
      for (const { identifier } of uses) {
        const call = this.#syntax.parentOf(identifier);
        if (call?.type === 'ExportSpecifier') continue;
        if (call?.type !== 'CallExpression' || call.callee !== identifier || contains(around, call)) return null;
        const outer = this.#enterAround(call, depth + 1);
        if (outer === null) return null;
        context.push(...argumentsOf(call), ...outer);
      }
    }
    return context;
  }

  /** Adds the fields of the object that `node` evaluates to. */
  #addObject(fields: Fields, node: Node, context: readonly Source[], depth: number): void {
    const value = this.#constantOf(node);
    if (value.type === 'CallExpression' && depth < MAX_DEPTH) {
      this.#addResult(fields, calleeOf(value), [...context, ...argumentsOf(value)], depth + 1);
      return;
    }
    if (value.type !== 'ObjectExpression' || depth === MAX_DEPTH) {
      fields.addOpaque([node, ...context]);
      return;
    }
    for (const property of value.properties) {
      const name = keyOf(property);
      if (property.type === 'SpreadElement') this.#addObject(fields, property.argument, context, depth + 1);
      else if (name === undefined || property.kind !== 'init') fields.addOpaque([property, ...context]);
      else fields.named.set(name, { value: property.value, context: [...context] });
    }
  }

  /** Adds the fields of the object that the function `callee` returns. */
  #addResult(fields: Fields, callee: Node, context: readonly Source[], depth: number): void {
    const called = this.#constantOf(callee);
    const result = isFunction(called) ? resultOf(called) : undefined;
    if (result === undefined) {
      fields.addOpaque(['result of', callee, ...context]);
      return;
    }
    this.effects.add((called as FunctionNode).body);
    this.#addObject(fields, result, context, depth);
  }

  /** Adds the fields of a schema such as `z.object({ … })`. In any other schema, each setting may depend on all. */
  #addSchema(fields: Fields, { value, context }: Field): void {
    const schema = this.#constantOf(value);
    const isPlain = schema.type === 'CallExpression' && /^(object|strictObject)$/.test(calledName(schema) ?? '');
    const shape = isPlain && schema.arguments.length === 1 ? schema.arguments[0] : undefined;
    if (shape === undefined) fields.addOpaque([value, ...context]);
    else this.#addObject(fields, shape, context, 0);
  }

  /** Follows constants, and fields of constant objects, that nothing changes. Returns the expression at the end. */
  #constantOf(node: Node, depth = 0): Node {
    if (depth === MAX_DEPTH) return node;
    if (isFreezing(node)) return this.#constantOf(node.arguments[0] ?? node, depth + 1);
    const variable = this.#syntax.variableOf(node);
    if (node.type === 'MemberExpression' && variable === undefined) {
      const object = this.#constantOf(node.object, depth + 1);
      const properties = object.type === 'ObjectExpression' ? object.properties : [];
      const found = properties.findLast((property) => (keyOf(property) ?? keyOf(node)) === keyOf(node));
      const isCertain = found?.type === 'Property' && found.kind === 'init' && keyOf(found) !== undefined;
      return isCertain ? this.#constantOf(found.value, depth + 1) : node;
    }
    if (variable === undefined || isReassigned(variable) || this.effects.writersOf(variable).length > 0) return node;
    const initial = this.#syntax.initialOf(variable);
    return initial === undefined ? node : this.#constantOf(initial, depth + 1);
  }
}

const argumentsOf = (call: CallExpression): Source[] => ['arguments', ...call.arguments];

const isFreezing = (node: Node): node is CallExpression =>
  node.type === 'CallExpression' &&
  node.callee.type === 'MemberExpression' &&
  node.callee.object.type === 'Identifier' &&
  `${node.callee.object.name}.${keyOf(node.callee)}` === 'Object.freeze';

const usesThis = ({ body }: FunctionNode): boolean => findIn(body, (node) => node.type === 'ThisExpression', true);

/**
 * Returns the expression that a function returns. Returns undefined if the function has several, or if its result may
 * depend on more than its parameters and variables.
 */
function resultOf(called: FunctionNode): Node | undefined {
  const { body } = called;
  if (usesThis(called)) return undefined;
  if (body.type !== 'BlockStatement') return body;
  const last = body.body.findLast((statement) => statement.type !== 'FunctionDeclaration');
  if (last?.type !== 'ReturnStatement') return undefined;
  const hasOthers = findIn(body, (node) => node.type === 'ReturnStatement' && node !== last, false);
  return hasOthers ? undefined : (last.argument ?? undefined);
}

/** Whether a node in `node` matches. Inner functions are left out, except for arrow functions if `inArrows` is set. */
function findIn(node: Node, matches: (node: Node) => boolean, inArrows: boolean): boolean {
  if (isFunction(node) && !(inArrows && node.type === 'ArrowFunctionExpression')) return false;
  return matches(node) || childrenOf(node).some((child) => findIn(child, matches, inArrows));
}
