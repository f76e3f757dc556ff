/**
 * Leaves out the properties of an object that a slice never reads. One object of settings often has the state machine's limits
 * beside passwords, which must not be stored, and the host's address, which would give each host other code.
 */
import type { Steps } from './steps.ts';
import { type Binding, keyOf, type Node, rootOf, type Syntax, walk } from './syntax.ts';

type Literal = Extract<Node, { type: 'ObjectExpression' }>;

const MAY_HAVE_EFFECT = /Function|Class|AssignmentExpression|Update|Tagged|Call|New|Await/;
const PURE_FUNCTION = /^(Number|String|Boolean|parseInt|parseFloat|URL|Object\.freeze|process\.env\b.*\.\w+)$/;

export class Properties {
  readonly #steps: Steps;
  readonly #syntax: Syntax;
  readonly #literals = new Map<Binding, Literal | undefined>();
  /** What the slice reads of each literal. An empty key is any. */
  readonly #keys = new Map<Node, Set<string>>();
  readonly #patterns = new Set<Node>();
  readonly #omitted = new Set<Node>();

  constructor(steps: Steps) {
    this.#steps = steps;
    this.#syntax = steps.syntax;
  }

  readonly isOmitted = (node: Node): boolean => this.#omitted.has(node);

  /** To be called for each name in the slice, declarations too. Returns the parts of steps that the slice gains by it. */
  read(binding: Binding, name: Node): readonly Node[] {
    const syntax = this.#syntax;
    if (!this.#literals.has(binding)) {
      const value = binding.scope === null ? undefined : syntax.valueOf(binding);
      const isStep = value && this.#steps.stepAt(value).node === syntax.parentOf(value);
      this.#literals.set(binding, isStep ? this.#omitIn(value) : undefined);
    }
    const literal = this.#literals.get(binding);
    if (!literal) return this.#destructure(binding);
    if (binding.declarations.some((one) => one === name)) return [];
    return syntax.parentOf(name) === this.#steps.stepAt(literal).node ? [] : this.#reveal(literal, name);
  }

  /** Whether `use` touches only what the slice does not read. */
  isAside(binding: Binding, use: Node): boolean {
    const literal = this.#literals.get(binding);
    const keys = literal && this.#keys.get(literal);
    return keys !== undefined && !keys.has('') && this.#keysAt(use).every((key) => key !== '' && !keys.has(key));
  }

  /** Of `const { limit, password } = settings`, a slice has only the names that it uses. */
  #destructure({ declarations: [name] }: Binding): readonly Node[] {
    const syntax = this.#syntax;
    const step = name && this.#steps.stepAt(name).node;
    if (step?.type !== 'VariableDeclarator' || step.id.type !== 'ObjectPattern') return [];
    const source = syntax.valueOf(syntax.bindingAt(rootOf(step.init!)));
    const { properties } = step.id;
    if (!source || !this.#literalIn(source) || properties.some((one) => keyOf(one) === '')) return [];
    if (!this.#patterns.has(step)) for (const one of properties) if (this.#isInert(one)) this.#omitted.add(one);
    this.#patterns.add(step);
    return [...syntax.around(name!)].some((one) => this.#omitted.delete(one)) ? [step] : [];
  }

  #omitIn(value: Node): Literal | undefined {
    const literal = this.#literalIn(value);
    // An accessor, also an inherited one, can reach the other properties.
    const isOpen = (one: Node): boolean => ('kind' in one && one.kind !== 'init') || keyOf(one) === '__proto__';
    if (!literal || literal.properties.some(isOpen)) return undefined;
    this.#keys.set(literal, new Set());
    for (const one of literal.properties) {
      if (one.type !== 'Property' || keyOf(one) === '') continue;
      if (this.#isInert(one)) this.#omitted.add(one);
      this.#omitIn(one.value);
    }
    return literal;
  }

  /** `use`: an expression whose value is the literal. Without it, all is read. */
  #reveal(literal: Literal | undefined, use?: Node): readonly Node[] {
    const read = literal && this.#keys.get(literal);
    if (!literal || !read || read.has('')) return [];
    const keys = use ? this.#keysAt(use) : [''];
    for (const key of keys) read.add(key);
    const parent = use && this.#syntax.parentOf(use);
    const further = parent?.type === 'MemberExpression' && !read.has('') ? parent : undefined;
    return literal.properties.flatMap((one) => {
      if (one.type !== 'Property' || !(read.has('') || keys.includes(keyOf(one)))) return [];
      const inner = this.#reveal(this.#literalIn(one.value), further);
      return this.#omitted.delete(one) ? [one] : inner;
    });
  }

  #keysAt(use: Node): readonly string[] {
    const parent = this.#syntax.parentOf(use);
    if (parent.type === 'VariableDeclarator' && parent.id.type === 'ObjectPattern')
      return parent.id.properties.filter((one) => !this.isOmitted(one)).map(keyOf);
    if (parent.type !== 'MemberExpression' || parent.object !== use) return [''];
    const outer = this.#syntax.parentOf(parent);
    // A method gets the whole object as `this`.
    return [('callee' in outer && outer.callee === parent) || 'tag' in outer ? '' : keyOf(parent)];
  }

  #literalIn(value: Node): Literal | undefined {
    const isFrozen = value.type === 'CallExpression' && this.#syntax.textOf(value.callee) === 'Object.freeze';
    const inner = isFrozen ? value.arguments[0] : value;
    return inner?.type === 'ObjectExpression' ? inner : undefined;
  }

  #isInert(property: Node): boolean {
    let isInert = true;
    walk(property, (node) => {
      if ('callee' in node && PURE_FUNCTION.test(this.#syntax.textOf(node.callee))) return;
      if (MAY_HAVE_EFFECT.test(node.type) || ('operator' in node && node.operator === 'delete')) isInert = false;
    });
    return isInert;
  }
}
