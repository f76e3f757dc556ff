/**
 * The query from which a worker makes the summary of its logs. It measures the logs that it names, and a slice of all.
 *
 *   query: u8 kind, the name after which the slice begins (may be empty), names.
 *   answer: u64 number of all logs, u64 bytes of the slice, its last name (empty if it is not full), and for the named
 *     logs that exist and the largest of the slice: name, u64 id, first index, next index and bytes.
 */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { NAME, NAME_OR_NOTHING } from './operations.ts';

export const SURVEY_QUERY = 80;
export const SLICE_LOGS = 5000;
/** Maximum number of names in a query. */
export const MAX_SURVEYED_LOGS = 500;
/** Length of a list of the largest or busiest logs. */
export const TOP_LOGS = 10;

export interface SurveyQuery {
  readonly after: string;
  readonly names: readonly string[];
}

export interface LogSize {
  readonly name: string;
  readonly id: number;
  readonly firstIndex: number;
  readonly nextIndex: number;
  readonly bytes: number;
}

export interface Survey {
  readonly count: number;
  readonly sliceBytes: number;
  readonly last: string;
  readonly sizes: readonly LogSize[];
}

export function encodeSurveyQuery({ after, names }: SurveyQuery): Uint8Array {
  const writer = new ByteWriter(1024);
  writer.u8(SURVEY_QUERY);
  for (const name of [after, ...names]) writer.ascii(name);
  return writer.written();
}

/** `reader` is behind the kind of a query of `length` bytes. */
export function readSurveyQuery(reader: ByteReader, length: number): SurveyQuery {
  const after = reader.ascii(NAME_OR_NOTHING);
  const names: string[] = [];
  while (reader.offset < length) {
    if (names.length === MAX_SURVEYED_LOGS) throw new Error(`a survey names at most ${MAX_SURVEYED_LOGS} logs`);
    names.push(reader.ascii(NAME));
  }
  return { after, names };
}

export function encodeSurvey({ count, sliceBytes, last, sizes }: Survey): Uint8Array {
  const writer = new ByteWriter(1024);
  writer.u64(count);
  writer.u64(sliceBytes);
  writer.ascii(last);
  for (const { name, id, firstIndex, nextIndex, bytes } of sizes) {
    writer.ascii(name);
    for (const value of [id, firstIndex, nextIndex, bytes]) writer.u64(value);
  }
  return writer.written();
}

export function decodeSurvey(answer: Uint8Array): Survey {
  const reader = new ByteReader(answer);
  const [count, sliceBytes, last] = [reader.u64(), reader.u64(), reader.ascii(NAME_OR_NOTHING)];
  const sizes: LogSize[] = [];
  while (reader.offset < answer.length) {
    const name = reader.ascii(NAME);
    sizes.push({ name, id: reader.u64(), firstIndex: reader.u64(), nextIndex: reader.u64(), bytes: reader.u64() });
  }
  return { count, sliceBytes, last, sizes };
}
