/**
 * Finds where a program changes a binding, or the object that it holds. It follows the object through variables, literals,
 * parameters and results. It cannot see into packages: there, a call whose result is not used counts as a change.
 */
import { isBuiltin } from 'node:module';
import { isOwnPackage } from '../code.ts';
import type { Steps } from './steps.ts';
import {
  type Binding,
  type CallExpression,
  isFunction,
  isIteration,
  keyOf,
  type MemberExpression,
  type Node,
  rootOf,
  type Syntax,
  walk,
} from './syntax.ts';

const CHANGING = /^(set|add|delete|clear|push|pop|shift|unshift|splice|sort|reverse|fill|copyWithin)$/;
const CHANGING_FIRST_ARGUMENT =
  /^(Object|Reflect)\.(assign|set|defineProperty|defineProperties|deleteProperty|setPrototypeOf|freeze|seal)$/;
/** These are called for a callback or an exception. */
const READING = /^(forEach|each|call|apply|parse|safeParse|assert|validate)/;
/** What these return is, or has, a part of the object. */
const SELECTING = /^(get|at|find|findLast|values|entries)$/;
const MAX_PATH = 3;

/** The keys that lead from an expression's value to the object; an empty key is any. */
type Path = readonly string[];

export const isLibrary = (source: string | undefined): source is string =>
  source !== undefined && !isBuiltin(source) && !isOwnPackage(source);

export class Changes {
  readonly #steps: Steps;
  readonly #syntax: Syntax;
  readonly #known = new Map<Binding, Map<string, readonly Node[]>>();
  readonly #receivers = new Map<Node, Binding>();

  constructor(steps: Steps) {
    this.#steps = steps;
    this.#syntax = steps.syntax;
  }

  of(binding: Binding): readonly Node[] {
    const source = this.#steps.sources.get(binding);
    const assignments = binding.uses.filter((node) => this.#isAssigned(node));
    const isPrimitive =
      assignments.length === 0 && /Literal|Binary|Unary/.test(this.#syntax.valueOf(binding)?.type ?? '');
    if (isPrimitive || (source !== undefined && !isLibrary(source))) return assignments;
    return [...assignments, ...this.#through(binding, [])];
  }

  #isAssigned(node: Node): boolean {
    const parent = this.#syntax.parentOf(node);
    if (parent.type === 'UnaryExpression') return parent.operator === 'delete';
    if (parent.type === 'Property')
      return parent.value === node && this.#syntax.parentOf(parent).type === 'ObjectPattern';
    if ('left' in parent) return parent.left === node && /^(Assignment|For)/.test(parent.type);
    return /^(UpdateExpression|ArrayPattern|RestElement)$/.test(parent.type);
  }

  #through(binding: Binding | undefined, path: Path): readonly Node[] {
    if (binding === undefined || path.length > MAX_PATH) return [];
    const known = this.#known.get(binding) ?? new Map<string, readonly Node[]>();
    this.#known.set(binding, known);
    const key = JSON.stringify(path);
    if (!known.has(key)) {
      known.set(key, []); // ends a recursion
      known.set(key, [...new Set(binding.uses.flatMap((node) => this.#follow(node, path)))]);
    }
    return known.get(key)!;
  }

  /** The changes that are made through the value of `node`. */
  #follow(node: Node, path: Path): readonly Node[] {
    const parent = this.#syntax.parentOf(node);
    switch (parent.type) {
      case 'MemberExpression':
        if (parent.object !== node || !leadsOn(path, keyOf(parent))) return [];
        return this.#member(parent, path);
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
      case 'VariableDeclarator':
        return parent.init === node ? this.#bind(parent.id, path) : [];
      case 'AssignmentPattern':
      case 'AssignmentExpression':
        return parent.right === node ? this.#bind(parent.left, path) : [];
      case 'ForOfStatement':
        return parent.right === node ? this.#bind(parent.left, path.slice(1)) : [];
      case 'ReturnStatement':
      case 'ArrowFunctionExpression':
        return this.#returned(node, path);
      case 'CallExpression':
      case 'NewExpression':
        if (parent.callee !== node) return this.#argument(parent, node, path);
        if (this.#steps.isModule(node)) return this.#follow(parent, path);
        return path.length === 0 && (this.#isOpaqueEffect(parent) || this.#hasState(node)) ? [parent] : [];
      default:
        return [];
    }
  }

  #member(member: MemberExpression, path: Path): readonly Node[] {
    if (this.#isAssigned(member)) return path.length === 0 ? [member] : [];
    const call = this.#syntax.parentOf(member);
    const inner = path.slice(1);
    if (call.type !== 'CallExpression' || call.callee !== member) return this.#follow(member, inner);
    if (path.length === 0 && this.#isChangingMethod(call, member)) return [call];
    return [
      ...(isIteration(call) ? this.#bind(this.#parametersOf(call.arguments[0])[0], inner) : []),
      ...(SELECTING.test(keyOf(member)) ? this.#follow(call, inner) : []),
    ];
  }

  #isChangingMethod(call: CallExpression, method: MemberExpression): boolean {
    const syntax = this.#syntax;
    const name = keyOf(method);
    const receiver = this.#resolve(method.object);
    const maker = receiver.type === 'NewExpression' ? this.#resolve(receiver.callee) : receiver;
    const own = membersOf(maker).find((one) => keyOf(one) === name);
    if (own && this.#through(this.#thisOf(own), []).length > 0) return true;
    if (this.#hasState(method.object)) return true;
    if (syntax.isDiscarded(call)) return !READING.test(name);
    // `z.set(…)` and `price.add(…)` are no methods of a collection.
    const isImported = [method, maker].some((node) => isLibrary(this.#sourceOf(node)));
    if (name === 'set' && call.arguments.length < 2) return false;
    return CHANGING.test(name) && maker.type !== 'ObjectExpression' && !isImported;
  }

  #argument(call: CallExpression, argument: Node, path: Path): readonly Node[] {
    const position = (call.arguments as Node[]).indexOf(argument);
    const callee = this.#resolve(call.callee);
    const name = callee.type === 'MemberExpression' ? this.#syntax.textOf(callee) : '';
    if (/^Object\.(values|entries)$/.test(name)) return this.#follow(call, ['', ...path.slice(1)]);
    // This is esbuild's `__toESM`, which gives a module's exports as they are and as `default`.
    if (argument.type === 'CallExpression' && this.#steps.isModule(argument.callee)) return this.#follow(call, path);
    const isTarget = position === 0 && path.length === 0;
    if (
      isTarget &&
      (CHANGING_FIRST_ARGUMENT.test(name) || (isLibrary(this.#sourceOf(call.callee)) && this.#isOpaqueEffect(call)))
    )
      return [call];
    const parameter = this.#parametersOf(callee)[position];
    if (parameter === undefined) return [];
    // What the function does at once, this call does. What it leaves for later stays where it is.
    const owner = this.#syntax.parentOf(parameter);
    const body = isFunction(owner) ? owner.body : owner;
    return this.#bind(parameter, path).map((change) => (this.#syntax.isDeferred(change, body) ? change : call));
  }

  /** A parameter that is returned is left out: it would seem to reach every caller. */
  #returned(node: Node, path: Path): readonly Node[] {
    const syntax = this.#syntax;
    const owner = [...syntax.around(syntax.parentOf(node))].find(isFunction);
    const binding = syntax.bindingAt(rootOf(node));
    if (!owner || !binding || binding.scope?.variableScope.block === owner) return [];
    const calls = syntax.assignedTo(owner)?.uses.map((use) => syntax.callOf(use)) ?? [];
    return calls.flatMap((call) => (call ? this.#follow(call, path) : []));
  }

  /** The changes that are made through the names that get a value by `pattern`. */
  #bind(pattern: Node | null | undefined, path: Path): readonly Node[] {
    switch (pattern?.type) {
      case 'VariableDeclaration':
        return this.#bind(pattern.declarations[0]?.id, path);
      case 'AssignmentPattern':
        return this.#bind(pattern.left, path);
      case 'ArrayPattern':
        return pattern.elements.flatMap((one) => this.#bind(one, path.slice(1)));
      case 'ObjectPattern':
        return pattern.properties.flatMap((one) =>
          one.type === 'Property' && leadsOn(path, keyOf(one)) ? this.#bind(one.value, path.slice(1)) : [],
        );
      case 'MemberExpression': {
        const inner = [keyOf(pattern), ...path];
        return this.#syntax.bindingAt(pattern)
          ? this.#through(this.#syntax.bindingAt(pattern), path)
          : this.#bind(pattern.object, inner);
      }
      case 'ThisExpression':
        return this.#through(
          this.#thisOf([...this.#syntax.around(pattern)].find(({ type }) => type === 'ClassBody')),
          path,
        );
      default:
        return this.#through(this.#syntax.bindingAt(pattern), path);
    }
  }

  /** `this` within a class or a method, as if it were a variable. */
  #thisOf(owner: Node | undefined): Binding | undefined {
    if (owner && !this.#receivers.has(owner))
      this.#receivers.set(owner, { name: 'this', scope: null, declarations: [], uses: thisIn(owner) });
    return owner && this.#receivers.get(owner);
  }

  #parametersOf(callee: Node | undefined): readonly Node[] {
    let value = callee && this.#resolve(callee);
    if (value === undefined) return [];
    const [owner, name] =
      value.type === 'MemberExpression' ? [this.#resolve(value.object), keyOf(value)] : [value, 'constructor'];
    const method = membersOf(owner).find((one) => keyOf(one) === name);
    if (method?.type === 'Property' || method?.type === 'MethodDefinition') value = this.#resolve(method.value);
    return isFunction(value) ? value.params : [];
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

function membersOf(node: Node): readonly Node[] {
  if (node.type === 'ClassDeclaration' || node.type === 'ClassExpression') return node.body.body;
  return node.type === 'ObjectExpression' ? node.properties : [];
}

function thisIn(method: Node): Node[] {
  const found: Node[] = [];
  walk(method, (node) => node.type === 'ThisExpression' && found.push(node));
  return found;
}
