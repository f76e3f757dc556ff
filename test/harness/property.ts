/**
 * Gives property tests fast-check with the seed of this run. With fast-check's default, a random seed, a failure could
 * not be repeated by running the same command again.
 */
import fc from 'fast-check';
import { rotation } from './rotation.ts';

fc.configureGlobal({ seed: rotation.seed });

export { fc };
