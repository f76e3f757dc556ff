/**
 * Chooses the steps that a call depends on: the declarations of what it names, and the steps before it that change those. It
 * refuses a call that depends on the process or on the running application, since every worker must come to the same value.
 */
import { isBuiltin } from 'node:module';
import { isOwnPackage } from '../code.ts';
import { Changes, isLibrary } from './changes.ts';
import { Properties } from './properties.ts';
import type { Step, Steps } from './steps.ts';
import { type Binding, isFunction, keyOf, type Node, type Syntax, walk } from './syntax.ts';

const HOST_GLOBALS = /^(process|fetch|WebSocket|eval|__dirname|__filename)$/;
/** Refused only in what runs as the module loads. */
const EFFECT_GLOBALS = /^(console|setTimeout|setInterval|setImmediate)$/;
/** While a state machine loads, these give the same on every worker, and so not what they gave to the application. */
const CHANCE = /^(new Date\(\)$|(Date\.now|performance\.now|Math\.random)\()/;
const DRAWING = /^(random(UUID|Bytes|Int|FillSync)|getRandomValues)$/;
/** Any other call of a package for its effect may start a server as well as change a setting. */
const CONFIGURING = /^(enable|set([A-Z]|$)|config|extend|locale)/;
const PURE_MODULES =
  /^((node:)?(assert|buffer|crypto|events|path|querystring|string_decoder|url|util|zlib)|scriptorium\/(machine|logs|service))(\/|$)/;

/** Its message goes on from "the state machine". */
export class Unsliceable extends Error {
  /** The call depends on a parameter of a function around it. */
  needsCaller = false;
}

export class Slice {
  readonly kept = new Set<Step>();
  /** Those that a kept step shares with others. */
  readonly bindings = new Set<Binding>();
  readonly properties: Properties;
  readonly #steps: Steps;
  readonly #syntax: Syntax;
  readonly #changes: Changes;
  readonly #packages = new Set<string>();

  /** Throws `Unsliceable`. */
  constructor(steps: Steps) {
    this.#steps = steps;
    this.#syntax = steps.syntax;
    this.#changes = new Changes(steps);
    this.properties = new Properties(steps);
    this.#keep(steps.result, null);
    // A change that seems the application's may be within a step that is kept later, so only the last round refuses.
    for (let size = 0; size !== this.kept.size; ) {
      size = this.kept.size;
      const objection = this.#keepInitializers();
      if (objection !== null && size === this.kept.size) throw new Unsliceable(objection);
    }
  }

  /** `change`: why a step is kept that the call does not name. */
  #keep(first: Step, change: string | null): void {
    const pending: Node[] = [];
    const add = (step: Step): void => {
      if (!this.kept.has(step)) pending.push(step.node);
      this.kept.add(step);
    };
    add(first);
    for (const root of pending) {
      const step = this.#steps.stepAt(root);
      const visit = (node: Node): void => {
        const outside = this.#outsideAt(node, step) ?? this.#addPackageAt(node, change === null);
        if (outside !== null)
          throw new Unsliceable(`${change === null ? 'depends on' : `${change} with`} ${outside} (${this.#at(node)})`);
        const binding = this.#syntax.bindingAt(node);
        if (binding === undefined) return;
        for (const one of this.#need(binding, step, node)) add(one);
        if (this.bindings.has(binding)) for (const one of this.properties.read(binding, node)) pending.push(one);
      };
      walk(root, visit, this.properties.isOmitted);
    }
  }

  /** Returns the steps that declare it. */
  #need(binding: Binding, user: Step, use: Node): readonly Step[] {
    const steps = this.#steps;
    if (this.bindings.has(binding) || steps.isRequire(binding)) return [];
    if (binding.scope !== null && !steps.isShared(binding.scope.block, user)) return [];
    this.bindings.add(binding);
    if (this.#syntax.isExports(binding)) steps.substitutes.set(binding, '{}');
    if (steps.substitutes.has(binding)) return [];
    const declaring = binding.declarations.map((node) => steps.stepAt(node));
    if (binding.name !== 'arguments' && !declaring.some((one) => steps.enclosesCall(one))) return declaring;
    const name = this.#syntax.nameOf(binding);
    const error = new Unsliceable(`uses \`${name}\` (${this.#at(use)}), which only the running application has`);
    error.needsCaller = isFunction(binding.scope?.block);
    throw error;
  }

  /** What `node` takes from outside of the program, or null. */
  #outsideAt(node: Node, step: Step): string | null {
    const syntax = this.#syntax;
    const parent = syntax.parentOf(node);
    const isEager = (): boolean => !syntax.isDeferred(node, step.node);
    const source = this.#sourceAt(node);
    if (source !== undefined)
      return (isBuiltin(source) || isOwnPackage(source)) && !PURE_MODULES.test(source) ? `\`${source}\`` : null;
    if (node.type === 'MetaProperty' && node.meta.name === 'import') return '`import.meta`';
    if (node.type === 'AwaitExpression' && node.argument.type !== 'ImportExpression' && isEager())
      return 'what the application awaits';
    if ('callee' in node && (CHANCE.test(syntax.textOf(node)) || DRAWING.test(syntax.calledName(node))) && isEager())
      return 'the time or chance of its start';
    if (node.type === 'ThisExpression') {
      const owner = [...syntax.around(node)].find(({ type }) => /^(Function|ClassBody|Program)/.test(type))!;
      return this.#steps.isShared(owner, step) ? '`this`' : null;
    }
    const binding = syntax.bindingAt(node);
    if (binding?.scope !== null || this.#isTested(node) || this.#steps.isRequire(binding)) return null;
    // Libraries choose the wording of their errors by it.
    if (binding.name === 'process' && keyOf(syntax.parentOf(parent)) === 'NODE_ENV') return null;
    if (HOST_GLOBALS.test(binding.name) || (EFFECT_GLOBALS.test(binding.name) && isEager()))
      return `\`${syntax.textOf(parent.type === 'MemberExpression' ? parent : node)}\``;
    if (node.type !== 'Identifier' || binding.name in globalThis) return null;
    const isKnown = binding.uses.some((use) => this.#isTested(use)) || syntax.valueOf(binding) !== undefined;
    return isKnown ? null : `the global \`${binding.name}\`, which it does not import`;
  }

  #isTested(node: Node): boolean {
    const parent = this.#syntax.parentOf(node);
    return parent.type === 'UnaryExpression' && parent.operator === 'typeof';
  }

  #sourceAt(node: Node): string | undefined {
    const isDynamic = node.type === 'ImportExpression' && node.source.type === 'Literal';
    return isDynamic ? this.#syntax.textOf(node.source).slice(1, -1) : this.#steps.imports.get(node);
  }

  /** Nobody knows what `serve(settings)` does, so a package runs only if the call names it. Returns one that may not. */
  #addPackageAt(node: Node, isNamed: boolean): string | null {
    const source = this.#sourceAt(node);
    if (!isLibrary(source) || this.#packages.has(packageOf(source))) return null;
    if (!isNamed) return `the package \`${source}\``;
    this.#packages.add(packageOf(source));
    return null;
  }

  /** Keeps the steps that change a binding before the call. Returns an objection if another step changes one too. */
  #keepInitializers(): string | null {
    const steps = this.#steps;
    const isUsed = (source: string): boolean => this.#packages.has(packageOf(source));
    for (const [node, source] of steps.imports)
      if (isUsed(source) && steps.stepAt(node).node === node && !('local' in node))
        this.#keep(steps.stepAt(node), null);
    // Any export of a package may configure the others, as `enableMapSet()` does.
    const siblings = [...steps.sources].filter(([, source]) => isUsed(source)).map(([binding]) => binding);
    let objection: string | null = null;
    for (const binding of new Set([...this.bindings, ...siblings])) {
      if (steps.substitutes.has(binding) || (binding.scope === null && binding.name in globalThis)) continue;
      objection ??= this.#writesToApplication(binding);
      for (const node of this.#causesOf(this.#changesOf(binding))) {
        const step = steps.stepAt(node);
        const name = steps.sources.get(binding) ?? this.#syntax.nameOf(binding);
        const change = `uses \`${name}\`, which the application changes (${this.#at(node)})`;
        if (this.#isDeclaration(step, binding)) this.#keep(step, null);
        else if (this.#initializes(node, binding)) this.#keep(step, change);
        else objection ??= change;
      }
    }
    return objection;
  }

  #changesOf(binding: Binding): readonly Node[] {
    return this.#changes.of(binding, (use) => !this.properties.isAside(binding, use));
  }

  /** The application would wait in vain for what a handler writes to its own copy of a variable. */
  #writesToApplication(binding: Binding): string | null {
    const steps = this.#steps;
    if (steps.sources.has(binding)) return null;
    const isInCall = (node: Node): boolean =>
      steps.stepAt(node) === steps.result && this.#syntax.isDeferred(node, steps.result.node);
    const change = this.#changesOf(binding).find(isInCall);
    const reader = change && binding.uses.find((node) => !this.kept.has(steps.stepAt(node)));
    if (!reader) return null;
    return `changes \`${this.#syntax.nameOf(binding)}\` (${this.#at(change)}), and the application (${this.#at(reader)}) would not see that`;
  }

  /** Where steps that are not kept bring about `changes`. A change within a function is made by who uses the function. */
  #causesOf(changes: readonly Node[]): Node[] {
    const syntax = this.#syntax;
    const causes: Node[] = [];
    const pending = new Set(changes);
    for (const node of pending) {
      const step = this.#steps.stepAt(node);
      const owner = syntax.isDeferred(node, step.node) ? this.#steps.functionOf(step) : undefined;
      if (owner === undefined && !this.kept.has(step)) causes.push(node);
      for (const use of owner?.uses ?? []) {
        if (this.#steps.stepAt(use) === step) continue;
        const call = syntax.callOf(use);
        if (!this.kept.has(step)) pending.add(call ?? use);
        else if (!call && changes.includes(node) && isFunction(syntax.valueOf(owner))) pending.add(use);
        // What both sides call for its result often fills a cache somewhere below, which changes no answer.
        else if (call && (syntax.isDiscarded(call) || (changes.includes(node) && !this.#isGetter(call))))
          pending.add(call);
      }
    }
    return causes;
  }

  #isGetter(call: Node & { arguments: unknown[] }): boolean {
    return call.arguments.length === 0 && this.#syntax.isDeferred(call, this.#steps.stepAt(call).node);
  }

  /** Compilers turn a declaration into an assignment in a module that is run on demand, and for `exports`. */
  #isDeclaration({ node, loader }: Step, binding: Binding): boolean {
    if (node.type !== 'AssignmentExpression' || this.#steps.enclosesCall(this.#steps.stepAt(node))) return false;
    if (binding.scope === null)
      return this.#syntax.bindingAt(node.left) === binding && this.#initializes(node, binding);
    return loader !== undefined && this.#syntax.valueOf(binding) === node.right;
  }

  /** Whether a change has run exactly once when the call is made. */
  #initializes(change: Node, binding: Binding): boolean {
    const steps = this.#steps;
    const step = steps.stepAt(change);
    const isOfPackage = change.type === 'CallExpression' && steps.sources.has(binding);
    if (isOfPackage && !CONFIGURING.test(this.#syntax.calledName(change))) return false;
    // A function that makes the change is handed to somebody, who may call it at any time.
    if (change.type === 'Identifier' && this.#syntax.bindingAt(change) !== binding) return false;
    if (this.#syntax.isDeferred(change, step.node) || !steps.precedesCall(step)) return false;
    return binding.declarations.every((node) => steps.stepAt(node).depth >= step.depth) && this.#hasRun(step.loader);
  }

  #hasRun(loader: Binding | undefined): boolean {
    const pending = new Set([loader]);
    for (const one of pending) {
      if (one === undefined || this.bindings.has(one)) return true;
      if (this.#steps.enclosesCall(this.#steps.stepAt(one.declarations[0]!))) return true;
      for (const use of one.uses) {
        const { node, loader: outer } = this.#steps.stepAt(use);
        if ((node.type === 'AwaitExpression' ? node.argument : node) === this.#syntax.callOf(use)) pending.add(outer);
      }
    }
    return false;
  }

  #at(node: Node): string {
    const { source = '', line = 0, column = 0 } = this.#syntax.originalOf(node) ?? {};
    return `${decodeURIComponent(source)}:${line + 1}:${column + 1}`;
  }
}

const packageOf = (source: string): string =>
  /^(@[^/]+\/)?[^./][^/]*/.exec(source.split('/node_modules/').at(-1)!)?.[0] ?? source;
