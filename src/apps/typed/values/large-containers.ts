/**
 * The large containers of a state form a tree of their own, which is far smaller than the state. The functions here
 * walk that tree without decoding a page.
 */

import { assert } from '../../../core/assert.ts';
import { Container } from './nodes.ts';
import { DECODED_IN_TIME, type Page } from './pages.ts';

/** Returns `value` if it is a large container, and otherwise the outermost large containers within it, in order. */
export function largeContainersIn(value: unknown, found: Container[] = []): Container[] {
  if (!(value instanceof Container)) return found;
  if (value.pages !== undefined) found.push(value);
  else for (const child of value.slots) largeContainersIn(child, found);
  return found;
}

/** Returns the outermost large containers within the entries of a page, in order. */
export function largeContainersOf(container: Container, page: Page): readonly Container[] {
  if (page.nested !== undefined) return page.nested as readonly Container[];
  assert(page.encoded === undefined, DECODED_IN_TIME);
  const found: Container[] = [];
  for (let position = page.start; position < page.end; position++) largeContainersIn(container.slots[position], found);
  page.nested = found;
  return found;
}

/** Estimates by how many bytes the heap will grow when the encoded pages in and below `containers` are decoded. */
export function encodedHeapBytes(containers: readonly Container[]): number {
  let bytes = 0;
  for (const container of containers)
    for (const page of container.pages!.list)
      bytes += (page.encoded?.heapBytes ?? 0) + encodedHeapBytes(largeContainersOf(container, page));
  return bytes;
}
