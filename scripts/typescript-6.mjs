/**
 * A module hook that gives TypeDoc the compiler that it needs: TypeScript 7, which builds the project, lacks the API that it calls.
 * npm cannot install a peer in a second version, so package.json has version 6 under an alias, and overrides TypeDoc's range.
 */
export const resolve = (specifier, context, next) =>
  next(specifier === 'typescript' ? 'typescript-6' : specifier, context);
