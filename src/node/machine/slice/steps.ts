/** Cuts the blocks around a call into steps, each of which a slice has either whole or not at all. */
import { type Binding, endOf, isFunction, keyOf, type Node, type Syntax, startOf, walk } from './syntax.ts';

/** A statement, or one part of a list of declarations, imports or expressions. */
export interface Step {
  readonly node: Node;
  /** How many blocks lie around it. Those further out have run first. */
  readonly depth: number;
  /** The function that runs its module, if the bundle runs that only on demand. */
  readonly loader?: Binding | undefined;
}

/** A function of this package that has such a string is known by it even in a minified bundle: `entry point#export`. */
const OWN_EXPORT = /Symbol\.for\("(scriptorium\/\w+)#(\w+)"\)/;
/** esbuild's `__commonJS`, `__esm` and `__require` under any name, and the `require` that a module makes for itself. */
const MAKES_MODULE = /^\([^)]+\) => [\s\S]{0,200} = \{ exports: \{\} \}\)\.exports/;
const MAKES_LOADER = /^\([^)]+\) => [\s\S]{0,200}[\w$]+ && \([\w$]+ = .*\([\w$]+ = 0\)\)/;
const MAKES_REQUIRE = /^[\s\S]{0,500}'Dynamic require of "'|^[\w$.]*[rR]equire\w*\(import\.meta\.url\)$/;

export class Steps {
  readonly syntax: Syntax;
  /** The call itself. */
  readonly result: Step;
  /** Values for the bindings whose declaration is a bundler's work, or a copy of this package. */
  readonly substitutes = new Map<Binding, string>();
  /** Each `import`, and each call of `require`, with what it names. */
  readonly imports = new Map<Node, string>();
  /** The same for the bindings that those make. */
  readonly sources = new Map<Binding, string>();
  readonly #requires = new Set<Binding>();
  readonly #steps = new Map<Node, Step>();
  readonly #visited = new Set<Node>();
  readonly #enclosing: ReadonlySet<Node>;

  constructor(syntax: Syntax, call: Node) {
    this.syntax = syntax;
    const enclosing = [...syntax.around(call)].slice(1).reverse();
    this.#enclosing = new Set(enclosing);
    let depth = -1;
    for (const block of enclosing) {
      if (block.type !== 'Program' && block.type !== 'BlockStatement') continue;
      if (block.body.some((node) => this.#visited.has(node))) continue;
      depth++;
      for (const node of block.body) this.#cut({ node, depth });
    }
    this.result = { node: call, depth };
    this.#steps.set(call, this.result);
    for (const one of syntax.calls) {
      const [first, second] = one.arguments;
      if (first?.type === 'Literal' && this.isRequire(syntax.bindingAt(one.callee))) this.#import(one, first.value);
      if (second?.type === 'ObjectExpression') this.#substituteEntryPoint(syntax.bindingAt(first), second.properties);
    }
  }

  stepAt(node: Node): Step {
    for (const one of this.syntax.around(node)) if (this.#steps.has(one)) return this.#steps.get(one)!;
    throw new RangeError(`no step has the ${node.type} at ${startOf(node)}`);
  }

  /** Such a step is the application's own, and in no slice. */
  enclosesCall({ node }: Step): boolean {
    return this.#enclosing.has(node);
  }

  precedesCall(step: Step): boolean {
    return !this.enclosesCall(step) && startOf(step.node) < startOf(this.result.node);
  }

  /** Whether the variables of `block` live outside of `step`. */
  isShared(block: Node, { node }: Step): boolean {
    return block.type === 'Program' || startOf(block) < startOf(node) || endOf(block) > endOf(node);
  }

  /** The name of the function, class or object that a step declares. Its code runs only if somebody uses that name. */
  functionOf(step: Step): Binding | undefined {
    const value = valueIn(step.node);
    const isInert = value && /Function|Class|ObjectExpression/.test(value.type) && !this.enclosesCall(step);
    const binding = isInert ? this.syntax.assignedTo(value) : undefined;
    return binding?.scope ? binding : undefined;
  }

  /** Whether a call of `callee` stands for the `require` of a CommonJS module that is part of the text. */
  isModule(callee: Node): boolean {
    const { syntax } = this;
    const value = syntax.valueOf(syntax.bindingAt(callee));
    return (
      value?.type === 'CallExpression' &&
      MAKES_MODULE.test(syntax.textOf(syntax.valueOf(syntax.bindingAt(value.callee))))
    );
  }

  isRequire(binding: Binding | undefined): boolean {
    return binding !== undefined && (this.#requires.has(binding) || (binding.name === 'require' && !binding.scope));
  }

  #cut(step: Step): void {
    const { node } = step;
    this.#visited.add(node);
    const parts = partsOf(node);
    for (const part of parts) this.#cut({ ...step, node: part });
    if (parts.length > 0) return;
    this.#steps.set(node, step);
    const { syntax } = this;
    const declaration = node.type === 'ImportDeclaration' ? node : syntax.parentOf(node);
    if (declaration.type === 'ImportDeclaration') this.#import(node, declaration.source.value);
    const value = valueIn(node);
    const binding = value && syntax.assignedTo(value);
    if (!binding) return;
    const own = isFunction(value) && !this.enclosesCall(step) && OWN_EXPORT.exec(syntax.textOf(value));
    if (own) this.substitutes.set(binding, `require("${own[1]}").${own[2]}`);
    if (value.type !== 'CallExpression') return;
    if (MAKES_REQUIRE.test(syntax.textOf(value))) this.#requires.add(binding);
    if (!MAKES_LOADER.test(syntax.textOf(syntax.valueOf(syntax.bindingAt(value.callee))))) return;
    // Such a module's variables are declared outside of its function, so its statements can stand there too.
    const [wrapped] = value.arguments;
    const method = wrapped?.type === 'ObjectExpression' ? wrapped.properties[0] : undefined;
    const load = method?.type === 'Property' ? method.value : wrapped;
    if (!isFunction(load) || load.body.type !== 'BlockStatement') return;
    this.substitutes.set(binding, '() => {}');
    for (const inner of load.body.body) this.#cut({ node: inner, depth: step.depth, loader: binding });
  }

  #import(node: Node, source: unknown): void {
    const { syntax } = this;
    this.imports.set(node, String(source));
    const { node: step } = this.stepAt(node);
    const target =
      'local' in step ? step.local : step.type === 'VariableDeclarator' ? step.id : 'left' in step && step.left;
    if (!target || syntax.isDeferred(node, step)) return;
    walk(target, (one) => {
      const binding = syntax.bindingAt(one);
      if (binding) this.sources.set(binding, String(source));
    });
  }

  /** For a `require` of an entry point, a bundle has `__export(namespace, { name: () => value, … })`. */
  #substituteEntryPoint(namespace: Binding | undefined, properties: readonly Node[]): void {
    if (!namespace || !properties.some((one) => keyOf(one) === 'MACHINE_RUNTIME')) return;
    for (const one of properties) {
      const exported = one.type === 'Property' && isFunction(one.value) && this.syntax.bindingAt(one.value.body);
      const substitute = exported && this.substitutes.get(exported);
      if (substitute) this.substitutes.set(namespace, substitute.replace(/\.\w+$/, ''));
    }
  }
}

const valueIn = (node: Node): Node | null | undefined =>
  node.type === 'VariableDeclarator' ? node.init : node.type === 'AssignmentExpression' ? node.right : node;

function partsOf(node: Node): readonly Node[] {
  switch (node.type) {
    case 'VariableDeclaration':
      return node.declarations;
    case 'ImportDeclaration':
      return node.specifiers;
    case 'ExpressionStatement':
      return [node.expression];
    case 'SequenceExpression':
      return node.expressions;
    default:
      return [];
  }
}
