/** A parser of JavaScript, and the scopes in its trees. */
export { parse } from 'acorn';
export { analyze, type Scope } from 'eslint-scope';
export type {
  CallExpression,
  Function as FunctionNode,
  Identifier,
  MemberExpression,
  Node,
  Program,
  SimpleCallExpression,
} from 'estree';
