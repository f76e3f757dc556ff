/**
 * Gives property tests fast-check with a fixed seed. With its default, a random seed, a test could fail on a change that
 * has nothing to do with the failure. A soak takes a new seed on purpose, and fast-check prints it if a property fails.
 */
import fc from 'fast-check';
import { budget } from './tier.ts';

fc.configureGlobal({ seed: budget(1, Date.now()) });

export { fc };
