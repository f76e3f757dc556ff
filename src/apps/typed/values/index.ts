export { decodeValue } from './decode.ts';
export { draftOf } from './draft.ts';
export { encodeValue } from './encode.ts';
export { MalformedValue, UnstorableValue } from './format.ts';
export { nativeCopy } from './native-copy.ts';
export { Store } from './store.ts';
