/** The version of this package. It is repeated here because a bundle has no package.json. A test compares the two. */
export const VERSION: string = '0.2.0';
