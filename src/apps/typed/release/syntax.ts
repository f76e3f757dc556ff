/** A bundle as a syntax tree with resolved variables, and small questions about its nodes. fingerprints.ts uses both. */

import {
  type AnyNode,
  type CallExpression,
  type Identifier,
  type Program,
  parse,
  type VariableDeclarator,
} from 'acorn';
import { analyze } from 'eslint-scope';

export type Node = AnyNode;
export type FunctionNode = Extract<Node, { type: `${string}Function${string}` | `Function${string}` }>;
export type ClassNode = Extract<Node, { type: 'ClassDeclaration' | 'ClassExpression' }>;

/** The part of a variable of eslint-scope that is used here, with the node types of acorn. */
export interface Variable {
  readonly name: string;
  /** The identifiers that declare the variable. A global variable has none. modules.ts has other nodes here. */
  readonly identifiers: readonly Node[];
  readonly references: readonly { readonly identifier: Identifier; readonly init?: boolean; isWrite(): boolean }[];
  /** The node whose scope has the variable. Null for a global variable. */
  readonly scope: { readonly block: Node } | null;
}

export class Syntax {
  readonly program: Program;
  readonly calls: CallExpression[] = [];
  /** Stands for `globalThis`, and for the global variables that a bundle may have put there. */
  readonly globalObject: Variable = { name: 'globalThis', identifiers: [], references: [], scope: null };
  readonly #parents = new Map<Node, Node>();
  readonly #variables = new Map<Node, Variable>();

  constructor(text: string) {
    this.program = parse(text, { ecmaVersion: 'latest', sourceType: 'module', ranges: true });
    const options = { ecmaVersion: 2022, sourceType: 'module', ignoreEval: true } as const;
    for (const scope of analyze(this.program as never, options).scopes) {
      // The name of a class declares two variables. The outer variable comes first, and is the one that others use.
      for (const variable of scope.variables as unknown as Variable[])
        for (const identifier of variable.identifiers)
          if (!this.#variables.has(identifier)) this.#variables.set(identifier, variable);
      for (const { identifier, resolved } of scope.references) {
        const isBuiltIn = identifier.name !== 'globalThis' && identifier.name in globalThis;
        const variable = (resolved as unknown as Variable | null) ?? (isBuiltIn ? null : this.globalObject);
        if (variable !== null) this.#variables.set(identifier as unknown as Node, variable);
      }
    }
    const pending: Node[] = [this.program];
    for (let node = pending.pop(); node !== undefined; node = pending.pop()) {
      if (node.type === 'CallExpression') this.calls.push(node);
      for (const child of childrenOf(node)) {
        this.#parents.set(child, node);
        pending.push(child);
      }
    }
  }

  parentOf(node: Node): Node | undefined {
    return this.#parents.get(node);
  }

  /** Returns the variable that `node` names. Returns undefined for any other node, and for a built-in such as `Map`. */
  variableOf(node: Node | null | undefined): Variable | undefined {
    return node == null ? undefined : this.#variables.get(node);
  }

  /** Lets an expression such as `exports.Order` name a variable. */
  setVariable(node: Node, variable: Variable): void {
    this.#variables.set(node, variable);
  }

  /** Returns the function, class or initial value with which a variable is declared, if it is declared only once. */
  initialOf({ identifiers, scope }: Variable): Node | undefined {
    const [identifier] = identifiers;
    const declaration = identifiers.length === 1 && identifier !== undefined ? this.parentOf(identifier) : undefined;
    if (declaration?.type === 'FunctionDeclaration' && declaration.id === identifier) return declaration;
    if (isClass(declaration)) return declaration;
    if (declaration?.type === 'AssignmentExpression' && declaration.operator === '=') {
      const block = this.parentOf(this.parentOf(declaration) as Node);
      return isFunction(scope?.block) && block === scope.block.body ? declaration.right : undefined;
    }
    return declaration?.type === 'VariableDeclarator' ? (declaration.init ?? undefined) : undefined;
  }
}

export const isNode = (value: unknown): value is Node =>
  typeof value === 'object' && value !== null && typeof (value as Node).type === 'string';

export function childrenOf(node: Node): Node[] {
  const children: Node[] = [];
  for (const value of Object.values(node))
    if (isNode(value)) children.push(value);
    else if (Array.isArray(value)) for (const item of value) if (isNode(item)) children.push(item);
  return children;
}

export const isFunction = (node: Node | undefined): node is FunctionNode =>
  node?.type === 'FunctionDeclaration' ||
  node?.type === 'FunctionExpression' ||
  node?.type === 'ArrowFunctionExpression';

export const isClass = (node: Node | undefined): node is ClassNode =>
  node?.type === 'ClassDeclaration' || node?.type === 'ClassExpression';

/** Returns the declarator that declares a variable, also as a part of a pattern. */
export function declaratorOf(syntax: Syntax, { identifiers }: Variable): VariableDeclarator | undefined {
  let node = identifiers[0];
  while (node !== undefined && /^(Identifier|Property|RestElement|\w+Pattern)$/.test(node.type))
    node = syntax.parentOf(node);
  return node?.type === 'VariableDeclarator' ? node : undefined;
}

export const contains = (outer: Node, inner: Node): boolean => outer.start <= inner.start && inner.end <= outer.end;

export const isReassigned = ({ references }: Variable): boolean =>
  references.some((reference) => reference.isWrite() && reference.init !== true);

/** Returns the value of a constant string, and undefined for any other node. */
export function textOf(node: Node | undefined): string | undefined {
  if (node?.type === 'Literal') return typeof node.value === 'string' ? node.value : undefined;
  const isConstant = node?.type === 'TemplateLiteral' && node.expressions.length === 0;
  return isConstant ? (node.quasis[0]?.value.cooked ?? undefined) : undefined;
}

/** Returns the name in `object.name` or `{ name: value }`. Returns undefined if the name is computed. */
export function keyOf(node: Node | undefined): string | undefined {
  if (node?.type !== 'MemberExpression' && node?.type !== 'Property') return undefined;
  const key = node.type === 'Property' ? node.key : node.property;
  return !node.computed && key.type === 'Identifier' ? key.name : textOf(key);
}

/** Returns the expression that is called. A bundler writes `(0, module.name)(…)` for a call of an imported function. */
export const calleeOf = ({ callee }: { readonly callee: Node }): Node =>
  callee.type === 'SequenceExpression' ? (callee.expressions.at(-1) as Node) : callee;

/** Returns the name of the called function or method, without the digits that esbuild appends to keep names apart. */
export function calledName(call: { readonly callee: Node }): string | undefined {
  const callee = calleeOf(call);
  return callee.type === 'Identifier' ? callee.name.replace(/\d+$/, '') : keyOf(callee);
}
