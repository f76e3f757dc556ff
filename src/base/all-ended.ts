/** Waits for work that runs side by side, so that none of it outlives a failure. */

/** Waits until all promises have settled. Resolves with their values, or rejects with the first failure in the list. */
export async function allEnded<T>(promises: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(promises);
  return await Promise.all(promises);
}
