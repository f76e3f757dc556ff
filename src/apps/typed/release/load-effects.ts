/**
 * Finds the statements that change a variable's value while a bundle loads. A declaration alone does not tell what a
 * handler sees: after `const prices = new Map()`, the prices are in the statements `prices.set(…)` that follow.
 *
 * Whether a call changes an object cannot be decided in general. If every call counted, each schema would seem to change
 * its library, and every edit would touch every handler. So a statement counts as changing a variable in these cases:
 * - It assigns to the variable or to a part of it, itself or in a function that it calls.
 * - It calls a method such as `set` or `push` on the variable.
 * - It calls an unknown method on an instance, an object or an array that the bundle has made with `new` or a literal.
 * - It makes a call and discards the result. Such a call is there for its effect: on the receiver, on an argument, or on
 *   what a function that a factory has made keeps for itself.
 *
 * A statement that changes anything of a CommonJS module from outside, such as `Big.DP = 2`, counts for all users of
 * that module, because each user has a variable of its own for it.
 */

import type { CallExpression, NewExpression } from 'acorn';
import { isPlaceholder, type Modules } from './modules.ts';
import {
  type ClassNode,
  calleeOf,
  childrenOf,
  contains,
  declaratorOf,
  type FunctionNode,
  isClass,
  isFunction,
  keyOf,
  type Node,
  type Syntax,
  type Variable,
} from './syntax.ts';

const CHANGING_METHODS = /^(set|add|delete|clear|push|pop|shift|unshift|splice|sort|reverse|fill|register|define|use)$/;
const READING_METHODS =
  /^(get|has|at|keys|values|entries|map|flatMap|filter|find|some|every|reduce|slice|concat|join|includes|indexOf|to[A-Z].*)$/;
/** The methods that return a part of their receiver, through which the receiver can be changed. */
const SELECTING_METHODS = /^(get|at|find|values|entries)$/;
/** The functions of `Object` and `Reflect` that change their first argument. */
const CHANGING_FUNCTIONS = /^(assign|set|defineProperty|defineProperties|setPrototypeOf|deleteProperty)$/;
/** The nodes through which the result of a call can reach a statement that discards it. */
const PASSING_ON = /^(Await|Chain|Sequence|Logical|Conditional|Unary)Expression$/;
/** Bounds how many variables and base classes are followed in a row, because they may form a circle. */
const MAX_DEPTH = 16;

export class LoadEffects {
  readonly #modules: Modules;
  readonly #syntax: Syntax;
  readonly #definition: Node;
  readonly #blocks = new Set<Node>();
  readonly #writers = new Map<Variable, Node[]>();
  readonly #ofFunctions = new Map<Node, Set<Variable>>();

  /**
   * `definition` is the call of `defineMachine`. The statement that contains it never counts as changing a variable.
   * Otherwise a handler that uses the variable would depend on the source of all handlers.
   */
  constructor(syntax: Syntax, modules: Modules, definition: Node) {
    this.#syntax = syntax;
    this.#modules = modules;
    this.#definition = definition;
    for (const { wrapper } of modules.all) this.add(wrapper.body);
  }

  /** Records the effects of a block that runs while the bundle loads. Does nothing if `block` is no block. */
  add(block: Node): void {
    if ((block.type !== 'Program' && block.type !== 'BlockStatement') || this.#blocks.has(block)) return;
    this.#blocks.add(block);
    const statements = (block.body as Node[]).flatMap((statement): Node[] =>
      statement.type === 'VariableDeclaration' ? statement.declarations : [statement],
    );
    for (const statement of statements) {
      if (statement.type === 'ReturnStatement' || contains(statement, this.#definition)) continue;
      if (statement.type === 'ExpressionStatement' && isPlaceholder(statement.expression)) continue;
      const changed = new Set<Variable>();
      this.#collect(statement, changed);
      for (const variable of [...changed])
        for (const module of [this.#modules.around(variable), this.#modules.importedBy(variable)])
          if (module !== undefined && !contains(module.wrapper, statement)) changed.add(module.loader);
      for (const variable of changed) {
        const writers = this.#writers.get(variable) ?? [];
        this.#writers.set(variable, writers);
        writers.push(statement);
      }
    }
  }

  /** Returns the statements that may change the variable. */
  writersOf(variable: Variable): readonly Node[] {
    const own = this.#writers.get(variable) ?? [];
    const module = this.#modules.around(variable);
    const isExport = module?.exports.get(variable.name) === variable;
    return isExport ? [...own, ...this.writersOf(module.loader)] : own;
  }

  /** Adds the variables that running `node` may change. A function counts only where it is called or passed on. */
  #collect(node: Node, changed: Set<Variable>): void {
    if (isFunction(node)) return;
    if (node.type === 'AssignmentExpression') {
      const target = this.#syntax.variableOf(node.left);
      const isDeclaration = target !== undefined && this.#syntax.initialOf(target) === node.right;
      if (!isDeclaration) this.#markTargets(node.left, changed);
    } else if (node.type === 'UpdateExpression' || (node.type === 'UnaryExpression' && node.operator === 'delete'))
      this.#markTargets(node.argument, changed);
    else if (node.type === 'CallExpression' || node.type === 'NewExpression') this.#collectCall(node, changed);
    for (const child of childrenOf(node)) this.#collect(child, changed);
  }

  #markTargets(target: Node, changed: Set<Variable>): void {
    const variable = this.#syntax.variableOf(target);
    if (variable !== undefined) changed.add(variable);
    else if (target.type === 'MemberExpression') this.#markValue(target, changed);
    else for (const child of childrenOf(target)) this.#markTargets(child, changed);
  }

  #collectCall(call: CallExpression | NewExpression, changed: Set<Variable>): void {
    const callee = calleeOf(call);
    const isConstructed = call.type === 'NewExpression' || callee.type === 'Super';
    const called =
      (isConstructed ? this.#methodOf(callee, 'constructor', false) : undefined) ?? this.#functionOf(callee);
    for (const run of [called, ...call.arguments.map((argument) => this.#functionOf(argument))])
      for (const variable of run === undefined ? [] : this.#changedBy(run)) {
        if (variable.scope === null || !contains(run as Node, variable.scope.block)) changed.add(variable);
        else if (run === called) {
          const position = called?.params.findIndex((one) => variable.identifiers.some((id) => contains(one, id)));
          this.#markValue(call.arguments[position ?? -1], changed);
        } else if (callee.type === 'MemberExpression' && isParameter(variable, run as FunctionNode))
          this.#markValue(callee.object, changed); // as in `rules.map((rule) => (rule.limit = 5))`
      }
    const method = keyOf(callee) ?? '';
    const isDiscarded = this.#isDiscarded(call);
    if (isDiscarded && !CHANGING_METHODS.test(method))
      for (const argument of call.arguments) this.#markValue(argument, changed);
    const variable = this.#syntax.variableOf(callee);
    if (isDiscarded && call.arguments.length > 0 && variable !== undefined && called === undefined) {
      const made = this.#syntax.initialOf(variable) ?? declaratorOf(this.#syntax, variable)?.init;
      if (made?.type === 'CallExpression') this.#mark(variable, changed);
    }
    if (callee.type !== 'MemberExpression') return;
    const receiver = this.#rootOf(callee.object, /^/);
    if (receiver === undefined) {
      if (CHANGING_FUNCTIONS.test(method) && callee.object.type === 'Identifier')
        this.#markValue(call.arguments[0], changed);
    } else if (isDiscarded || this.#mayChange(receiver, method)) this.#mark(receiver, changed);
  }

  #mayChange(receiver: Variable, method: string): boolean {
    const initial = this.#syntax.initialOf(receiver);
    // esbuild declares the namespace of a module as an empty object. `z.set(…)` makes a schema, and changes nothing.
    if (initial?.type === 'ObjectExpression' && initial.properties.length === 0 && /_exports\d*$/.test(receiver.name))
      return false;
    const isMadeHere = /^(New|Object|Array)Expression$/.test(initial?.type ?? '');
    return CHANGING_METHODS.test(method) || (isMadeHere && !READING_METHODS.test(method));
  }

  #changedBy(run: FunctionNode): ReadonlySet<Variable> {
    let changed = this.#ofFunctions.get(run);
    if (changed === undefined) {
      changed = new Set();
      this.#ofFunctions.set(run, changed);
      this.#collect(run.body, changed);
    }
    return changed;
  }

  /** Follows variables to the expression with which they are declared. */
  #valueOf(node: Node | null | undefined, depth = 0): Node | undefined {
    const variable = depth === MAX_DEPTH ? undefined : this.#syntax.variableOf(node);
    return variable === undefined ? (node ?? undefined) : this.#valueOf(this.#syntax.initialOf(variable), depth + 1);
  }

  /** Returns the function that `node` names, which may be a method of a class, of an instance or of an object literal. */
  #functionOf(node: Node): FunctionNode | undefined {
    const value = this.#valueOf(node);
    if (value?.type !== 'MemberExpression') return isFunction(value) ? value : undefined;
    const name = keyOf(value);
    const holder = this.#valueOf(value.object);
    if (name === undefined || holder === undefined) return undefined;
    if (holder.type === 'NewExpression') return this.#methodOf(holder.callee, name, false);
    if (holder.type !== 'ObjectExpression') return this.#methodOf(holder, name, true);
    const property = holder.properties.findLast((one) => keyOf(one) === name);
    const method = property?.type === 'Property' ? this.#valueOf(property.value) : undefined;
    return isFunction(method) ? method : undefined;
  }

  /** Returns a method of the class that `node` names, or of one of its base classes. */
  #methodOf(node: Node | null | undefined, name: string, isStatic: boolean, depth = 0): FunctionNode | undefined {
    const value = this.#valueOf(node?.type === 'Super' ? this.#classAround(node)?.superClass : node);
    if (!isClass(value) || depth === MAX_DEPTH) return undefined;
    for (const member of value.body.body) {
      if (member.type !== 'MethodDefinition' || member.static !== isStatic || member.computed) continue;
      if (member.key.type === 'Identifier' && member.key.name === name) return member.value;
    }
    return this.#methodOf(value.superClass, name, isStatic, depth + 1);
  }

  #classAround(node: Node): ClassNode | undefined {
    let around: Node | undefined = node;
    while (around !== undefined && !isClass(around)) around = this.#syntax.parentOf(around);
    return around;
  }

  /** Returns the variable by which other code knows a class. Inside, the class has another variable. */
  #variableOfClass(node: ClassNode): Variable | undefined {
    const parent = this.#syntax.parentOf(node);
    return this.#syntax.variableOf(parent?.type === 'VariableDeclarator' ? parent.id : node.id);
  }

  /** Returns the variable of the class that `this` stands for in a static method. */
  #classOfThis(node: Node): Variable | undefined {
    let around: Node | undefined = node;
    while (around !== undefined && around.type !== 'MethodDefinition') around = this.#syntax.parentOf(around);
    return around?.static === true ? this.#variableOfClass(this.#classAround(around) as ClassNode) : undefined;
  }

  #isDiscarded(node: Node): boolean {
    const parent = this.#syntax.parentOf(node);
    return (
      parent?.type === 'ExpressionStatement' || (PASSING_ON.test(parent?.type ?? '') && this.#isDiscarded(parent!))
    );
  }

  #markValue(value: Node | undefined, changed: Set<Variable>): void {
    const variable = value && this.#rootOf(value, SELECTING_METHODS);
    if (variable !== undefined) this.#mark(variable, changed);
  }

  /** Adds a variable whose object is changed. If that object is a part of another variable's value, adds that too. */
  #mark(variable: Variable, changed: Set<Variable>): void {
    const initial = this.#syntax.initialOf(variable);
    if (changed.has(variable) || (initial?.type === 'Literal' && initial.regex === undefined)) return;
    changed.add(variable);
    if (isClass(initial)) changed.add(this.#variableOfClass(initial) ?? variable);
    const declarator = declaratorOf(this.#syntax, variable);
    if (declarator === undefined) {
      this.#markValue(initial, changed); // as in `exports.prices = prices`
      return;
    }
    const loop = this.#syntax.parentOf(this.#syntax.parentOf(declarator) as Node);
    this.#markValue(declarator.init ?? (loop?.type === 'ForOfStatement' ? loop.right : undefined), changed);
  }

  /** Returns the variable at the start of a chain such as `a.b.get(c).d`, whose methods must match `methods`. */
  #rootOf(node: Node, methods: RegExp): Variable | undefined {
    if (node.type === 'MemberExpression') return this.#syntax.variableOf(node) ?? this.#rootOf(node.object, methods);
    if (node.type === 'ThisExpression') return this.#classOfThis(node);
    if (node.type === 'ChainExpression') return this.#rootOf(node.expression, methods);
    if (node.type !== 'CallExpression') return this.#syntax.variableOf(node);
    if (node.callee.type !== 'MemberExpression' || !methods.test(keyOf(node.callee) ?? '')) return undefined;
    const { object } = node.callee;
    const isOfObject = object.type === 'Identifier' && object.name === 'Object';
    if (!isOfObject) return this.#rootOf(object, methods);
    return node.arguments[0] && this.#rootOf(node.arguments[0], methods); // as in `Object.values(rules)`
  }
}

const isParameter = ({ identifiers }: Variable, { params }: FunctionNode): boolean =>
  identifiers.some((identifier) => params.some((parameter) => contains(parameter, identifier)));
