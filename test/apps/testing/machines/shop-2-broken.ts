/** A release whose migration throws. */
import { shop } from './shop.ts';

export default shop(2, {
  2: () => {
    throw new Error('no way from here');
  },
});
