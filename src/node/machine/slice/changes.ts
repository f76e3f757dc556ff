/**
 * Finds where a program changes a binding, or the object that it holds. It follows the object through variables, literals, copies,
 * collections, parameters and results. It cannot see into packages: there, a call whose result is not used counts as a change.
 */
import { isBuiltin } from 'node:module';
import { isOwnPackage } from '../code.ts';
import type { Steps } from './steps.ts';
import {
  type Binding,
  type CallExpression,
  endOf,
  isFunction,
  isIteration,
  keyOf,
  type MemberExpression,
  type Node,
  rootOf,
  type Syntax,
  startOf,
  walk,
} from './syntax.ts';
import { Values } from './values.ts';

const CHANGING =
  /^(set|set(UTC)?(Time|FullYear|Month|Date|Hours|Minutes|Seconds)|add|delete|clear|push|pop|shift|unshift|splice|sort|reverse|fill|copyWithin)$/;
const CHANGING_FIRST_ARGUMENT =
  /^(Object|Reflect)\.(assign|set|defineProperty|defineProperties|deleteProperty|setPrototypeOf|freeze|seal)$/;
/** What libraries call the functions that change their first argument, and return it. */
const MERGING = /^(merge|assign|defaults|unset|pull|randomFill|getRandomValues)/;
/** These put their arguments into the object. */
const STORING = /^(set|add|push|unshift|splice)$/;
/** These are called for a callback or an exception. */
const READING = /^(forEach|each|call|apply|parse|safeParse|assert|validate)/;
/** These return a part of the object. */
const SELECTING = /^(get|at|find|findLast|pop|shift)$/;
/** These return a new collection with the same parts. */
const COPYING = /^(values|filter|slice|concat|flat|sort|reverse|toSorted|toReversed|toSpliced|with)$/;
const COPYING_ARGUMENT = /^(Object\.(values|assign|create)|Array\.from|Set)$/;
const RETURNING_ARGUMENT = /^(Object\.(assign|freeze|seal)|Promise\.resolve|Proxy)$/;
const MAX_PATH = 3;

/** The keys that lead from an expression's value to the object; an empty key is any. */
type Path = readonly string[];

/** The object leaves a function in its result, or a class in an instance. */
interface Exit {
  readonly type: 'Exit';
  readonly owner: Node;
  readonly path: Path;
}

/** A node is a change. */
type Effects = readonly (Node | Exit)[];

export const isLibrary = (source: string | undefined): source is string =>
  source !== undefined && !isBuiltin(source) && !isOwnPackage(source);

export class Changes {
  readonly #steps: Steps;
  readonly #syntax: Syntax;
  readonly #known = new Map<Binding | Node, Map<string, Effects>>();
  readonly #byUse = new Map<Node, readonly Node[]>();
  readonly #values: Values;
  readonly #receivers = new Map<Node, Binding>();

  constructor(steps: Steps) {
    this.#steps = steps;
    this.#syntax = steps.syntax;
    this.#values = new Values(steps.syntax);
  }

  /** Follows only the uses that `matter`. */
  of(binding: Binding, matters: (use: Node) => boolean): readonly Node[] {
    const source = this.#steps.sources.get(binding);
    const assignments = binding.uses.filter((node) => this.#isAssigned(node));
    const isPrimitive =
      assignments.length === 0 && /Literal|Binary|Unary/.test(this.#syntax.valueOf(binding)?.type ?? '');
    if (isPrimitive || (source !== undefined && !isLibrary(source))) return assignments;
    return [...assignments, ...new Set(binding.uses.filter(matters).flatMap((use) => this.#changesBy(use)))];
  }

  /** What a function returns, and has not got as an argument, reaches all of its callers. */
  #changesBy(use: Node): readonly Node[] {
    if (this.#byUse.has(use)) return this.#byUse.get(use)!;
    const changes: Node[] = [];
    const pending = new Set(this.#follow(use, []));
    for (const effect of pending) {
      if (effect.type !== 'Exit') changes.push(effect);
      else
        for (const call of this.#values.callsOf(effect.owner))
          for (const next of this.#result(call, effect)) pending.add(next);
    }
    this.#byUse.set(use, changes);
    return changes;
  }

  #result(call: CallExpression, { owner, path }: Exit): Effects {
    return this.#once(call, path, () => {
      const isCallback = isIteration(call) && !this.#values.of(call.callee).includes(owner);
      if (!isCallback || /^(flatMap|reduce)$/.test(keyOf(call.callee))) return this.#follow(call, path);
      return keyOf(call.callee) === 'map' ? this.#follow(call, ['', ...path]) : [];
    });
  }

  #isAssigned(node: Node): boolean {
    const parent = this.#syntax.parentOf(node);
    if (parent.type === 'UnaryExpression') return parent.operator === 'delete';
    if (parent.type === 'Property')
      return parent.value === node && this.#syntax.parentOf(parent).type === 'ObjectPattern';
    if ('left' in parent) return parent.left === node && /^(Assignment|For)/.test(parent.type);
    return /^(UpdateExpression|ArrayPattern|RestElement)$/.test(parent.type);
  }

  #through(binding: Binding | undefined, path: Path): Effects {
    return binding ? this.#once(binding, path, () => binding.uses.flatMap((node) => this.#follow(node, path))) : [];
  }

  #once(holder: Binding | Node, path: Path, find: () => Effects): Effects {
    if (path.length > MAX_PATH) return [];
    const known = this.#known.get(holder) ?? new Map<string, Effects>();
    this.#known.set(holder, known);
    const key = JSON.stringify(path);
    if (!known.has(key)) {
      known.set(key, []); // ends a recursion
      known.set(key, [...new Set(find())]);
    }
    return known.get(key)!;
  }

  /** What is done with the value of `node`. */
  #follow(node: Node, path: Path): Effects {
    const parent = this.#syntax.parentOf(node);
    switch (parent.type) {
      case 'MemberExpression':
        return parent.object === node ? this.#member(parent, path) : [];
      case 'ConditionalExpression':
        return parent.test === node ? [] : this.#follow(parent, path);
      case 'SequenceExpression':
        return parent.expressions.at(-1) === node ? this.#follow(parent, path) : [];
      case 'LogicalExpression':
      case 'ChainExpression':
      case 'AwaitExpression':
        return this.#follow(parent, path);
      case 'Property':
        return parent.value === node ? this.#follow(this.#syntax.parentOf(parent), [keyOf(parent), ...path]) : [];
      case 'ArrayExpression':
        return this.#follow(parent, ['', ...path]);
      case 'PropertyDefinition':
        return parent.value === node ? this.#storeIn(this.#values.receiverAt(parent), [keyOf(parent), ...path]) : [];
      case 'SpreadElement': {
        const whole = this.#syntax.parentOf(parent);
        return 'callee' in whole ? this.#argument(whole, parent, path.slice(1)) : this.#follow(whole, copied(path));
      }
      case 'VariableDeclarator':
        return parent.init === node ? this.#bind(parent.id, path) : [];
      case 'AssignmentPattern':
      case 'AssignmentExpression':
        return parent.right === node ? [...this.#bind(parent.left, path), ...this.#follow(parent, path)] : [];
      case 'ForOfStatement':
        return parent.right === node ? this.#bind(parent.left, path.slice(1)) : [];
      case 'ReturnStatement':
      case 'ArrowFunctionExpression':
        return [{ type: 'Exit', owner: [...this.#syntax.around(parent)].find(isFunction)!, path }];
      case 'CallExpression':
      case 'NewExpression':
        if (parent.callee !== node) return this.#argument(parent, node, path);
        if (this.#steps.isModule(node)) return this.#follow(parent, path);
        return path.length === 0 && (this.#isOpaqueEffect(parent) || this.#hasState(node)) ? [parent] : [];
      default:
        return [];
    }
  }

  #member(member: MemberExpression, path: Path): Effects {
    if (this.#isAssigned(member)) return path.length === 0 ? [member] : [];
    const call = this.#syntax.parentOf(member);
    const [name, inner] = [keyOf(member), path.slice(1)];
    if (call.type !== 'CallExpression' || call.callee !== member)
      return leadsOn(path, name) ? this.#follow(member, inner) : [];
    const own = this.#values
      .of(member)
      .flatMap((method) => this.#within(call, method, method, this.#through(this.#thisOf(method), path)));
    if (path.length === 0 && this.#isChangingMethod(call, member)) return [call, ...own];
    if (name === 'then') return this.#pass(call, call.arguments[0], 0, path, false);
    if (!leadsOn(path, name)) return own;
    return [
      ...own,
      ...(isIteration(call) ? this.#pass(call, call.arguments[0], name === 'reduce' ? 1 : 0, inner) : []),
      ...(SELECTING.test(name) ? this.#follow(call, inner) : []),
      ...(COPYING.test(name) ? this.#follow(call, ['', ...inner]) : []),
      ...(name === 'entries' ? this.#follow(call, ['', '', ...inner]) : []),
    ];
  }

  #isChangingMethod(call: CallExpression, method: MemberExpression): boolean {
    const name = keyOf(method);
    const receiver = this.#resolve(method.object);
    const maker = receiver.type === 'NewExpression' ? this.#resolve(receiver.callee) : receiver;
    if (this.#hasState(method.object) || this.#changesClosure(method)) return true;
    if (this.#syntax.isDiscarded(call)) return !READING.test(name);
    // `z.set(…)` and `price.add(…)` are no methods of a collection.
    const isImported = [method, maker].some((node) => isLibrary(this.#sourceOf(node)));
    if (name === 'set' && call.arguments.length < 2) return false;
    return CHANGING.test(name) && maker.type !== 'ObjectExpression' && !isImported;
  }

  #argument(call: CallExpression, argument: Node, path: Path): Effects {
    const position = (call.arguments as Node[]).indexOf(argument);
    const callee = this.#resolve(call.callee);
    const name = this.#syntax.bindingAt(rootOf(callee))?.scope === null ? this.#syntax.textOf(callee) : '';
    // This is esbuild's `__toESM`, which gives a module's exports as they are and as `default`.
    if (argument.type === 'CallExpression' && this.#steps.isModule(argument.callee)) return this.#follow(call, path);
    if (position === 0 && path.length === 0 && this.#changesFirstArgument(call, name)) return [call];
    if (position === 0 && RETURNING_ARGUMENT.test(name)) return this.#follow(call, path);
    if (name === 'Object.assign')
      return [...this.#bind(call.arguments[0], copied(path)), ...this.#follow(call, copied(path))];
    if (COPYING_ARGUMENT.test(name)) return this.#follow(call, ['', ...path.slice(1)]);
    if (name === 'Object.entries') return this.#follow(call, ['', '', ...path.slice(1)]);
    if (name === 'Map' || name === 'Object.fromEntries') return this.#follow(call, ['', ...path.slice(2)]);
    if (callee.type === 'MemberExpression' && this.#values.of(callee).length === 0) {
      const method = keyOf(callee);
      if (STORING.test(method)) return this.#bind(callee.object, ['', ...path]);
      if (method === 'reduce' && position === 1) return this.#pass(call, call.arguments[0], 0, path);
      if (/^(call|bind)$/.test(method)) return this.#pass(call, callee.object, position - 1, path, method === 'call');
    }
    return this.#pass(call, call.callee, position, path);
  }

  #changesFirstArgument(call: CallExpression, name: string): boolean {
    const { callee } = call;
    if (callee.type === 'MemberExpression' && /^(call|apply|bind)$/.test(keyOf(callee)))
      return CHANGING.test(keyOf(callee.object));
    const source = this.#sourceOf(callee);
    if (source !== undefined && MERGING.test(this.#syntax.calledName(call))) return true;
    return CHANGING_FIRST_ARGUMENT.test(name) || (isLibrary(source) && this.#isOpaqueEffect(call));
  }

  /** What `callee` does with its argument at `position`. `isAtOnce`: `call` runs it before it returns. */
  #pass(call: CallExpression, callee: Node | undefined, position: number, path: Path, isAtOnce = true): Effects {
    return this.#values.of(callee).flatMap((owner) => {
      const [code] = isFunction(owner) ? [owner] : this.#values.memberOf(owner, 'constructor');
      if (!isFunction(code) || position < 0) return [];
      const last = code.params.at(-1);
      const isRest = last?.type === 'RestElement' && position >= code.params.length - 1;
      const effects = this.#bind(isRest ? last : code.params[position], path);
      return isAtOnce ? this.#within(call, owner, code, effects) : effects;
    });
  }

  /** What `code` does at once, this call does. What it leaves for later stays where it is. */
  #within(call: CallExpression, owner: Node, code: Node, effects: Effects): Effects {
    if (!isFunction(code)) return [];
    return effects.flatMap((effect) => {
      if (effect.type === 'Exit') return effect.owner === owner ? this.#result(call, effect) : [effect];
      return isWithin(effect, code) && !this.#syntax.isDeferred(effect, code.body) ? [call] : [effect];
    });
  }

  /** What is done through the names that get a value by `pattern`. */
  #bind(pattern: Node | null | undefined, path: Path): Effects {
    switch (pattern?.type) {
      case 'VariableDeclaration':
        return this.#bind(pattern.declarations[0]?.id, path);
      case 'AssignmentPattern':
        return this.#bind(pattern.left, path);
      case 'ArrayPattern':
        return pattern.elements.flatMap((one) => this.#bind(one, path.slice(1)));
      case 'RestElement':
        return this.#bind(pattern.argument, ['', ...path]);
      case 'ObjectPattern':
        return pattern.properties.flatMap((one) => {
          if (one.type === 'RestElement') return this.#bind(one.argument, copied(path));
          return leadsOn(path, keyOf(one)) ? this.#bind(one.value, path.slice(1)) : [];
        });
      case 'MemberExpression': {
        const inner = [keyOf(pattern), ...path];
        return this.#syntax.bindingAt(pattern)
          ? this.#through(this.#syntax.bindingAt(pattern), path)
          : this.#bind(pattern.object, inner);
      }
      case 'ThisExpression':
        return this.#storeIn(this.#values.receiverAt(pattern), path);
      default:
        return this.#through(this.#syntax.bindingAt(pattern), path);
    }
  }

  /** `owner`: a class or an object literal, whose methods and users then have the object. */
  #storeIn(owner: Node | undefined, path: Path): Effects {
    if (owner === undefined) return [];
    return this.#once(owner, path, () => [
      ...this.#through(this.#thisOf(owner), path),
      ...(owner.type === 'ObjectExpression' ? this.#follow(owner, path) : [{ type: 'Exit', owner, path } as const]),
    ]);
  }

  /** `this` within a class or a method, as if it were a variable. */
  #thisOf(owner: Node | undefined): Binding | undefined {
    if (owner && !this.#receivers.has(owner))
      this.#receivers.set(owner, { name: 'this', scope: null, declarations: [], uses: thisIn(owner) });
    return owner && this.#receivers.get(owner);
  }

  /** Whether a method changes a variable of the function that has made its object. */
  #changesClosure(method: MemberExpression): boolean {
    const made = this.#resolve(method.object);
    const makers = made.type === 'CallExpression' ? this.#values.of(made.callee) : [];
    let isChanged = false;
    for (const code of makers.length > 0 ? this.#values.of(method) : [])
      walk(code, (node) => {
        const binding = this.#syntax.bindingAt(node);
        if (isChanged || !binding?.scope || !makers.includes(binding.scope.block)) return;
        const isInCode = (effect: Node | Exit): boolean => effect.type !== 'Exit' && isWithin(effect, code);
        isChanged = this.#isAssigned(node) || this.#through(binding, []).some(isInCode);
      });
    return isChanged;
  }

  /** Whether `node` was made by a function whose closures count in its variables. */
  #hasState(node: Node): boolean {
    const syntax = this.#syntax;
    const value = this.#resolve(node);
    const maker = value.type === 'CallExpression' ? this.#resolve(value.callee) : undefined;
    if (!isFunction(maker)) return false;
    let hasState = false;
    walk(maker.body, (one, parent) => {
      const isCounted =
        parent.type === 'UpdateExpression' ||
        (this.#isAssigned(one) && 'operator' in parent && /^[-+*^]=$/.test(parent.operator));
      hasState ||= isCounted && syntax.bindingAt(one)?.scope?.block === maker && syntax.isDeferred(one, maker.body);
    });
    return hasState;
  }

  /** Whether code that cannot be read here is called for its effect. A parameter is left to who passes it. */
  #isOpaqueEffect(call: CallExpression): boolean {
    const declaration = this.#syntax.bindingAt(call.callee)?.declarations[0];
    const value = this.#resolve(call.callee);
    const isGlobal = this.#syntax.bindingAt(rootOf(value))?.scope === null;
    if (isGlobal || isFunction(value) || (declaration && isFunction(this.#syntax.parentOf(declaration)))) return false;
    const name = this.#syntax.calledName(call);
    return this.#syntax.isDiscarded(call) && !READING.test(name);
  }

  #sourceOf(node: Node): string | undefined {
    const binding = this.#syntax.bindingAt(rootOf(node));
    return binding && this.#steps.sources.get(binding);
  }

  #resolve(node: Node): Node {
    return this.#syntax.valueOf(this.#syntax.bindingAt(node)) ?? node;
  }
}

const leadsOn = ([next = '']: Path, key: string): boolean => next === '' || key === '' || next === key;

/** The path from a shallow copy. */
const copied = (path: Path): Path => (path.length === 0 ? [''] : path);

const isWithin = (node: Node, outer: Node): boolean => startOf(node) >= startOf(outer) && endOf(node) <= endOf(outer);

function thisIn(method: Node): Node[] {
  const found: Node[] = [];
  walk(method, (node) => node.type === 'ThisExpression' && found.push(node));
  return found;
}
