/** A release whose migration holds one more seat. */
import { shop } from './shop.ts';

export default shop(2, { 2: ({ held }: { held: Map<string, number> }) => ({ held: new Map([...held, ['Z9', 0]]) }) });
