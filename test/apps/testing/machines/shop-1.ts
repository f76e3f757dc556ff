/** The first release. A helper in another file calls `defineMachine`. */
import { shop } from './shop.ts';

export default shop(1);
