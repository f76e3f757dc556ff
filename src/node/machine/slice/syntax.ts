/** The syntax tree of a flat module, with the parent of each node and the binding that each name refers to. */
import {
  analyze,
  type CallExpression,
  type FunctionNode,
  type Identifier,
  type MemberExpression,
  type Node,
  type Program,
  parse,
  type Scope,
  type SimpleCallExpression,
} from './acorn.ts';
import type { FlatModule, Original } from './flatten.ts';

export type { CallExpression, MemberExpression, Node, Scope };

/** A variable, a global (also as `globalThis.name`), or a CommonJS module's `exports.name`. */
export interface Binding {
  readonly name: string;
  /** Null unless it is a variable. */
  readonly scope: Scope | null;
  readonly declarations: readonly Identifier[];
  /** Where it is read or assigned, besides its declarations. */
  readonly uses: Node[];
}

/** Methods that call their argument at once, with each item. */
const ITERATING = /^(forEach|map|flatMap|filter|find|findLast|findIndex|some|every|reduce)$/;

export const startOf = (node: Node): number => node.range![0];
export const endOf = (node: Node): number => node.range![1];

export const isFunction = (node: Node | undefined): node is FunctionNode => node?.type.includes('Function') === true;

/** The name of the property that a node reads or defines; empty if there is none, or it is computed. */
export function keyOf(node: Node): string {
  if (!('computed' in node)) return '';
  const key = 'key' in node ? node.key : node.property;
  return key.type === 'Literal' ? String(key.value) : !node.computed && 'name' in key ? key.name : '';
}

export const isIteration = (node: Node): boolean =>
  node.type === 'CallExpression' && ITERATING.test(keyOf(node.callee));

/** `a` of `a.b.c`, and of `(0, a.b)`. */
export function rootOf(node: Node): Node {
  if (node.type === 'SequenceExpression') return rootOf(node.expressions.at(-1)!);
  return node.type === 'MemberExpression' ? rootOf(node.object) : node;
}

/** Calls `visit` for `node` and all within it, parents first, except for the trees that it `skips`. */
export function walk(
  node: Node,
  visit: (node: Node, parent: Node) => void,
  skips?: (node: Node) => boolean,
  parent = node,
): void {
  if (skips?.(node)) return;
  visit(node, parent);
  for (const value of Object.values(node)) {
    if (typeof value?.type === 'string') walk(value, visit, skips, node);
    else if (Array.isArray(value)) for (const item of value) if (item?.type) walk(item, visit, skips, node);
  }
}

export class Syntax {
  readonly flat: FlatModule;
  readonly program: Program;
  readonly calls: SimpleCallExpression[] = [];
  readonly #parents = new Map<Node, Node>();
  readonly #bindings = new Map<Node, Binding>();
  readonly #undeclared = new Map<string, Binding>();

  constructor(flat: FlatModule) {
    this.flat = flat;
    const sourceType = 'module';
    this.program = parse(flat.text, { ecmaVersion: 'latest', sourceType, ranges: true, locations: true }) as Program;
    walk(this.program, (node, parent) => {
      this.#parents.set(node, parent);
      if (node.type === 'CallExpression') this.calls.push(node);
    });
    const { scopes, globalScope } = analyze(this.program, { ecmaVersion: 2026, sourceType, ignoreEval: true });
    for (const { name, scope, identifiers: declarations, references } of scopes.flatMap((one) => one.variables)) {
      // The name of a class is a variable both inside and outside of it.
      const binding = this.bindingAt(declarations[0]) ?? { name, scope, declarations, uses: [] };
      for (const node of declarations) this.#bindings.set(node, binding);
      for (const { identifier } of references) this.#use(binding, identifier as Identifier);
      if (this.isExports(binding)) this.#bindProperties(binding.uses, `exports@${startOf(scope.block)}.`);
    }
    for (const { identifier } of globalScope!.through) this.#use(this.#named(identifier.name), identifier as Node);
    const globalObject = [...this.#named('globalThis').uses, ...this.#named('global').uses];
    const aliases = globalObject.flatMap((node) => this.assignedTo(node)?.uses ?? []);
    this.#bindProperties([...globalObject, ...aliases], '');
  }

  /** The program is its own parent. */
  parentOf(node: Node): Node {
    return this.#parents.get(node)!;
  }

  /** From `node` itself outwards. */
  *around(node: Node): Generator<Node> {
    for (let at = node; at !== this.program; at = this.parentOf(at)) yield at;
    yield this.program;
  }

  bindingAt(node: Node | null | undefined): Binding | undefined {
    return node ? this.#bindings.get(node) : undefined;
  }

  /** The binding whose value `node` becomes. */
  assignedTo(node: Node): Binding | undefined {
    if (node.type === 'FunctionDeclaration' || node.type === 'ClassDeclaration') return this.bindingAt(node.id);
    const parent = this.parentOf(node);
    if (parent.type === 'VariableDeclarator') return this.bindingAt(parent.id);
    return parent.type === 'AssignmentExpression' && parent.right === node ? this.bindingAt(parent.left) : undefined;
  }

  /** The first value that a binding gets. */
  valueOf(binding: Binding | undefined): Node | undefined {
    for (const node of binding ? [...binding.declarations, ...binding.uses] : []) {
      const parent = this.parentOf(node);
      if (parent.type === 'AssignmentExpression' && parent.left === node) return parent.right;
      if (!('id' in parent) || parent.id !== node) continue;
      if (parent.type !== 'VariableDeclarator') return parent;
      if (parent.init) return parent.init;
    }
    return undefined;
  }

  /** The call that calls `node`, or a method of it. */
  callOf(node: Node): SimpleCallExpression | undefined {
    const parent = this.parentOf(node);
    if ('callee' in parent)
      return parent.callee === node || isIteration(parent) ? (parent as SimpleCallExpression) : undefined;
    return parent !== node && rootOf(parent) === rootOf(node) ? this.callOf(parent) : undefined;
  }

  /** `b` of `b()`, `a.b()` and `(0, a.b)()`, also if it was imported under another name. */
  calledName({ callee }: CallExpression): string {
    const last = callee.type === 'SequenceExpression' ? callee.expressions.at(-1)! : callee;
    if (last.type !== 'Identifier') return keyOf(last);
    const declaration = this.parentOf(this.bindingAt(last)?.declarations[0] ?? last);
    return declaration.type === 'ImportSpecifier' ? this.textOf(declaration.imported) : keyOf(declaration) || last.name;
  }

  /** Whether `node` is in a function within `outer` that is not called on the spot. */
  isDeferred(node: Node, outer: Node): boolean {
    for (const one of this.around(node)) {
      if (isFunction(one) && (one.async || this.callOf(one) === undefined)) return true;
      if (one.type === 'PropertyDefinition' && !one.static) return true;
      if (one === outer) break;
    }
    return false;
  }

  /** Whether an expression is there only for its effect. */
  isDiscarded(node: Node): boolean {
    const parent = this.parentOf(node);
    switch (parent.type) {
      case 'SequenceExpression':
        return parent.expressions.at(-1) !== node || this.isDiscarded(parent);
      case 'LogicalExpression':
        return parent.right === node && this.isDiscarded(parent);
      case 'ConditionalExpression':
        return parent.test !== node && this.isDiscarded(parent);
      case 'AwaitExpression':
      case 'ChainExpression':
        return this.isDiscarded(parent);
      case 'UnaryExpression':
        return parent.operator === 'void';
      default:
        return parent.type === 'ExpressionStatement';
    }
  }

  /** Whether it is the parameter `exports` of the function in which esbuild wraps a CommonJS module. */
  isExports({ name, scope }: Binding): boolean {
    return /^exports\d*$/.test(name) && scope !== null && /\.c?[jt]sx?$/.test(keyOf(this.parentOf(scope.block)));
  }

  textOf(node: Node | undefined): string {
    return node ? this.flat.text.slice(startOf(node), endOf(node)) : '';
  }

  originalOf(node: Node): Original | undefined {
    return this.flat.originalOf(node.loc!.start);
  }

  /** As the source has it. */
  nameOf({ name, declarations: [first] }: Binding): string {
    return (first && this.originalOf(first)?.name) ?? name.replace(/@\d+/, '');
  }

  #named(name: string): Binding {
    const binding = this.#undeclared.get(name) ?? { name, scope: null, declarations: [], uses: [] };
    this.#undeclared.set(name, binding);
    return binding;
  }

  #use(binding: Binding, node: Node): void {
    if (this.#bindings.has(node)) return;
    this.#bindings.set(node, binding);
    binding.uses.push(node);
  }

  #bindProperties(objects: readonly Node[], prefix: string): void {
    for (const member of objects.map((node) => this.parentOf(node)))
      if (member.type === 'MemberExpression' && keyOf(member) !== '')
        this.#use(this.#named(prefix + keyOf(member)), member);
  }
}
