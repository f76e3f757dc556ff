/** Which of a program's functions, classes and object literals an expression may stand for. A class stands for its instances too. */
import { type CallExpression, isFunction, isIteration, keyOf, type Node, type Syntax, walk } from './syntax.ts';

const isClass = (node: Node) => node.type === 'ClassDeclaration' || node.type === 'ClassExpression';

export class Values {
  readonly #syntax: Syntax;
  readonly #known = new Map<Node, readonly Node[]>();
  readonly #methodCalls = new Map<string, CallExpression[]>();

  constructor(syntax: Syntax) {
    this.#syntax = syntax;
    for (const call of syntax.calls) {
      const name = keyOf(call.callee);
      if (name !== '' && !this.#methodCalls.get(name)?.push(call)) this.#methodCalls.set(name, [call]);
    }
  }

  of(node: Node | null | undefined): readonly Node[] {
    if (!node) return [];
    if (!this.#known.has(node)) {
      this.#known.set(node, []); // ends a recursion
      this.#known.set(node, [...new Set(this.#find(node))]);
    }
    return this.#known.get(node)!;
  }

  /** Also an inherited one. */
  memberOf(owner: Node, name: string): readonly Node[] {
    const chain = new Set([owner]);
    for (const one of chain) {
      const members: readonly Node[] = isClass(one) ? one.body.body : 'properties' in one ? one.properties : [];
      const own = members.filter((member) => name === '' || keyOf(member) === name);
      if (own.length > 0) return own.flatMap((member) => ('key' in member ? this.of(member.value) : []));
      if (isClass(one)) for (const base of this.of(one.superClass)) chain.add(base);
    }
    return [];
  }

  /** The calls that get the result of a function, or an instance of a class. */
  callsOf(owner: Node): readonly CallExpression[] {
    const syntax = this.#syntax;
    const direct = [owner, ...(syntax.assignedTo(owner)?.uses ?? [])].flatMap((use) => {
      const call = syntax.callOf(use);
      return call && (isIteration(call) || this.of(call.callee).includes(owner)) ? [call] : [];
    });
    const named = this.#methodCalls.get(keyOf(syntax.parentOf(owner))) ?? [];
    return [...direct, ...named.filter((call) => this.of(call.callee).includes(owner))];
  }

  /** The class or object literal that `this` means at `node`. */
  receiverAt(node: Node): Node | undefined {
    const syntax = this.#syntax;
    const member = [...syntax.around(node)].find(({ type }) => /^(Function|PropertyDefinition)/.test(type));
    const definition = isFunction(member) ? syntax.parentOf(member) : member;
    if (!definition || !('key' in definition)) return undefined;
    const holder = syntax.parentOf(definition);
    return holder.type === 'ClassBody' ? syntax.parentOf(holder) : holder;
  }

  #find(node: Node): readonly Node[] {
    if (isFunction(node) || isClass(node) || node.type === 'ObjectExpression') return [node];
    const binding = this.#syntax.bindingAt(node);
    if (binding) return [...this.of(this.#syntax.valueOf(binding)), ...this.#givenAs(binding.declarations[0])];
    switch (node.type) {
      case 'ThisExpression':
        return this.of(this.receiverAt(node));
      case 'Super':
        return this.of(this.receiverAt(node)).flatMap((one) => (isClass(one) ? this.of(one.superClass) : []));
      case 'SequenceExpression':
        return this.of(node.expressions.at(-1));
      case 'MemberExpression':
        return this.of(node.object).flatMap((one) => this.memberOf(one, keyOf(node)));
      case 'NewExpression':
        return this.of(node.callee).filter(isClass);
      case 'CallExpression':
        return this.of(node.callee).flatMap((one) => this.#resultsOf(one));
      default:
        return [];
    }
  }

  /** The callbacks that a parameter gets. */
  #givenAs(parameter: Node | undefined): readonly Node[] {
    const owner = parameter && this.#syntax.parentOf(parameter);
    const position = isFunction(owner) ? (owner.params as Node[]).indexOf(parameter!) : -1;
    if (position < 0) return [];
    return this.callsOf(owner!).flatMap((call) =>
      isIteration(call) ? [] : this.of(call.arguments[position]).filter(isFunction),
    );
  }

  #resultsOf(owner: Node): readonly Node[] {
    if (!isFunction(owner)) return [];
    const results = [...this.of(owner.body)];
    walk(owner.body, (node) => node.type === 'ReturnStatement' && results.push(...this.of(node.argument)), isFunction);
    return results;
  }
}
