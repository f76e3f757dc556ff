/** The second release of the shop, for tests of deploys. */
import { shop } from '../shop.ts';

export default shop('second');
