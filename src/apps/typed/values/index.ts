export { decodeValue } from './decode.ts';
export { encodeValue } from './encode.ts';
export { MalformedValue, UnstorableValue } from './format.ts';
export { Store } from './store.ts';
