/**
 * The version of this package. It is not read from package.json, which a bundled program does not have. A test checks
 * that the two versions match.
 */
export const VERSION: string = '0.4.0';
