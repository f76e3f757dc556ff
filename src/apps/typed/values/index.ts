export { decodeValue } from './decode.ts';
export { encodeValue } from './encode.ts';
export { MalformedValue, UnstorableValue } from './errors.ts';
export { Store } from './store.ts';
