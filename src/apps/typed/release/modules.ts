/**
 * Finds the modules that esbuild has wrapped in functions, and the exports of those that are CommonJS.
 *
 * The exports of an ES module are plain variables in a bundle. The exports of a CommonJS module, which is what `tsc` often
 * makes, are fields of one object: `exports.Order` in the module, and `schemas_1.Order` in its users. If that object
 * counted as one variable, an edit of one schema would change every handler that uses the module. So each such field is
 * made a variable of its own, unless the module uses its `exports` in a way that the source does not show.
 */

import {
  calledName,
  childrenOf,
  declaratorOf,
  type FunctionNode,
  isFunction,
  isReassigned,
  keyOf,
  type Node,
  type Syntax,
  textOf,
  type Variable,
} from './syntax.ts';

/** The helpers of esbuild and of `tsc` that wrap the result of `require`. All but the last keep its fields. */
const INTEROP = /^__(toESM|importStar|importDefault)$/;

interface Module {
  /** The variable whose call loads the module, such as `require_schemas`. */
  readonly loader: Variable;
  readonly wrapper: FunctionNode;
  readonly exports: Map<string, Variable>;
}

export class Modules {
  readonly #syntax: Syntax;
  readonly #byLoader = new Map<Variable | undefined, Module>();
  readonly #byWrapper = new Map<Node | undefined, Module>();

  constructor(syntax: Syntax) {
    this.#syntax = syntax;
    for (const call of syntax.calls) {
      const [table] = call.arguments;
      const property = table?.type === 'ObjectExpression' ? table.properties[0] : undefined;
      const declarator = syntax.parentOf(call);
      const loader = declarator?.type === 'VariableDeclarator' ? syntax.variableOf(declarator.id) : undefined;
      // bundle.ts gives each wrapper the name "module".
      if (loader === undefined || property?.type !== 'Property' || keyOf(property) !== 'module') continue;
      if (!isFunction(property.value) || !/^__(commonJS|esm)$/.test(calledName(call) ?? '')) continue;
      const module = { loader, wrapper: property.value, exports: this.#exportsOf(property.value) };
      this.#byLoader.set(loader, module);
      this.#byWrapper.set(module.wrapper, module);
    }
    for (const call of syntax.calls) {
      const module = this.#byLoader.get(syntax.variableOf(call.callee));
      if (module !== undefined) this.#linkImports(call, module);
    }
  }

  get all(): Iterable<Module> {
    return this.#byWrapper.values();
  }

  /** Returns the module in whose outermost scope the variable is, if the module is wrapped. */
  around(variable: Variable): Module | undefined {
    return this.#byWrapper.get(variable.scope?.block);
  }

  /** Returns the module from which the variable has its value, as in `const { round } = require_money()`. */
  importedBy(variable: Variable): Module | undefined {
    let value: Node | null | undefined = declaratorOf(this.#syntax, variable)?.init;
    while (value?.type === 'MemberExpression') value = value.object;
    if (value?.type === 'CallExpression' && INTEROP.test(calledName(value) ?? '')) value = value.arguments[0];
    return value?.type === 'CallExpression' ? this.#byLoader.get(this.#syntax.variableOf(value.callee)) : undefined;
  }

  /** Makes a variable of each export. Its identifiers are the targets of the assignments that give it a value. */
  #exportsOf(wrapper: FunctionNode): Map<string, Variable> {
    const syntax = this.#syntax;
    const exports = new Map<string, Variable & { identifiers: Node[] }>();
    const [ofExports = [], ofModule = []] = wrapper.params.map((one) => syntax.variableOf(one)?.references);
    const uses = ofExports.map(({ identifier }) => identifier).filter((use) => !this.#isBoilerplate(use));
    const fields = uses.map((use) => this.#fieldOf(use));
    if (ofModule.length > 0 || fields.includes(undefined) || usesThis(wrapper.body)) return exports;
    for (const field of fields as Node[]) {
      const name = keyOf(field) as string;
      const variable = exports.get(name) ?? { name, identifiers: [], references: [], scope: { block: wrapper } };
      exports.set(name, variable);
      syntax.setVariable(field, variable);
      const parent = syntax.parentOf(field);
      if (parent?.type === 'AssignmentExpression' && parent.left === field && !isPlaceholder(parent))
        variable.identifiers.push(field);
    }
    return exports;
  }

  /** Whether `exports` is used as in `Object.defineProperty(exports, '__esModule', …)` or `exports && exports.helper`. */
  #isBoilerplate(use: Node): boolean {
    const parent = this.#syntax.parentOf(use);
    if (parent?.type === 'LogicalExpression') return parent.operator === '&&' && parent.left === use;
    return parent?.type === 'CallExpression' && textOf(parent.arguments[1]) === '__esModule';
  }

  /** Returns the expression `object.name`, if `object` is used so. */
  #fieldOf(object: Node): Node | undefined {
    const parent = this.#syntax.parentOf(object);
    const isField = parent?.type === 'MemberExpression' && parent.object === object && keyOf(parent) !== undefined;
    return isField ? parent : undefined;
  }

  /** After `const schemas_1 = require_schemas()`, lets each `schemas_1.Order` name the module's export. */
  #linkImports(call: Node, { exports }: Module): void {
    const syntax = this.#syntax;
    const outer = syntax.parentOf(call);
    const helper = outer?.type === 'CallExpression' ? (calledName(outer) ?? '') : null;
    if (helper !== null && (!INTEROP.test(helper) || helper === '__importDefault')) return;
    const declarator = helper === null ? outer : syntax.parentOf(outer as Node);
    const imported = declarator?.type === 'VariableDeclarator' ? syntax.variableOf(declarator.id) : undefined;
    if (imported === undefined || isReassigned(imported)) return;
    for (const { identifier } of imported.references) {
      const field = this.#fieldOf(identifier);
      const name = keyOf(field);
      // Through a helper, `default` may be the whole module.
      const variable = name === undefined || (helper !== null && name === 'default') ? undefined : exports.get(name);
      if (variable !== undefined) syntax.setVariable(field as Node, variable);
    }
  }
}

/** Whether `node` is like `exports.A = exports.B = void 0`, with which `tsc` announces the exports of a module. */
export function isPlaceholder(node: Node): boolean {
  if (node.type !== 'AssignmentExpression' || node.left.type !== 'MemberExpression') return false;
  const { left, right } = node;
  if (left.object.type !== 'Identifier' || !/^exports\d*$/.test(left.object.name)) return false;
  return isPlaceholder(right) || (right.type === 'UnaryExpression' && right.operator === 'void');
}

/** Outside a class, `this` may be the module's `exports`. */
const usesThis = (node: Node): boolean =>
  node.type === 'ThisExpression' || (node.type !== 'ClassBody' && childrenOf(node).some(usesThis));
