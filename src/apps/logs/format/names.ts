/** Names of logs and of what belongs to them, and what else the formats share. */

import type { ByteReader } from '../../../wire/byte-reader.ts';
import * as codec from '../../../wire/codec.ts';

export const NAME = /^[!-~]{1,200}$/;
export const NAME_OR_NOTHING = /^[!-~]{0,200}$/;
export const NAME_FIELD = codec.ascii(NAME);
export const NAME_OR_NOTHING_FIELD = codec.ascii(NAME_OR_NOTHING);
export const NAMES = codec.repeated(NAME_FIELD);

/** Reads what follows the kind of an operation, which `kinds` must have. */
export const readFields = <Kinds extends codec.Table>(kinds: Kinds, kind: number, reader: ByteReader) =>
  Object.assign({ kind }, kinds[kind]!.read(reader)) as codec.UnionOf<Kinds>;
