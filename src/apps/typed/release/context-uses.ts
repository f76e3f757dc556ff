/**
 * Finds what a handler reaches through its context: the timers that it sets, the events that it emits, and the settings
 * that it reads. The handler names these by strings and fields, so no variable leads from the handler to them.
 */

import { isReassigned, keyOf, type Node, type Syntax, textOf } from './syntax.ts';

export interface ContextUse {
  readonly of: 'after' | 'emit' | 'settings';
  /** The name of the timer, event log or setting. Null if the source does not show the name. */
  readonly name: string | null;
}

/** Returns the uses that begin at `node`, which may be `context.emit`, or the `emit` in `const { emit } = context`. */
export function contextUsesAt(syntax: Syntax, node: Node): ContextUse[] {
  const of = keyOf(node);
  if (of !== 'after' && of !== 'emit' && of !== 'settings') return [];

  /**
   * `expression` evaluates to the context's `after`, `emit` or `settings`. Returns the names of the timers, event logs
   * or settings that the code reaches through it, with null for each name that the source does not show.
   */
  const namesAt = (expression: Node): (string | null)[] => {
    const parent = syntax.parentOf(expression);
    if (parent?.type === 'VariableDeclarator' && parent.init === expression) return namesIn(parent.id);
    if (of === 'settings')
      return [(parent?.type === 'MemberExpression' && parent.object === expression ? keyOf(parent) : null) ?? null];
    if (parent?.type !== 'CallExpression' || parent.callee !== expression) return [null];
    const isSpread = parent.arguments.some((argument) => argument.type === 'SpreadElement');
    const name = parent.arguments[of === 'after' ? 1 : 0];
    const variable = syntax.variableOf(name);
    const constant = variable === undefined || isReassigned(variable) ? name : syntax.initialOf(variable);
    return [isSpread ? null : (textOf(constant) ?? null)];
  };

  /** Like `namesAt`, but the value is assigned to `pattern`, which is a variable or a destructuring pattern. */
  const namesIn = (pattern: Node): (string | null)[] => {
    if (pattern.type === 'ObjectPattern' && of === 'settings')
      return pattern.properties.map((one) => keyOf(one) ?? null);
    const reads = syntax.variableOf(pattern)?.references.filter((reference) => !reference.isWrite());
    return reads?.flatMap(({ identifier }) => namesAt(identifier)) ?? [null];
  };

  if (node.type !== 'Property') return namesAt(node).map((name) => ({ of, name }));
  return syntax.parentOf(node)?.type === 'ObjectPattern' ? namesIn(node.value).map((name) => ({ of, name })) : [];
}
