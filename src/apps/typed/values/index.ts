/**
 * The entry point for storing, encoding and decoding the plain data of typed machines. store.ts explains the design.
 */
export { decodeValue } from './decode.ts';
export { draftOf } from './draft.ts';
export { encodeValue } from './encode.ts';
export { MalformedValue, UnstorableValue } from './format.ts';
export { nativeCopy } from './native-copy.ts';
export { Store } from './store.ts';
