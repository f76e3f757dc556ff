/** Another release of the machine of the client's tests. */
import { shop } from '../shop.ts';

export default shop('second');
