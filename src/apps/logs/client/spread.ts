/**
 * Spreads named logs over the shards of a named machine. A log lives wholly in the shard of its key. The key is the log's
 * name, or the part of the name in braces, like the hash tags of Redis Cluster. So `orders` and `{orders}-failed` have
 * the same key. This rule says where existing data is, so it never changes.
 *
 * Nothing is atomic across shards, so an operation on two logs needs both in one shard. Such an operation is refused
 * unless the two keys are equal. Comparing the shards would be enough, but a program would then work for some names and
 * fail for others, by chance.
 */

/** Returns the key of a log: the text between the first `{` and the next `}` if there is any, or else the name. */
export function keyOfLog(name: string): string {
  const open = name.indexOf('{');
  const close = open < 0 ? -1 : name.indexOf('}', open);
  return close > open + 1 ? name.slice(open + 1, close) : name;
}

/** Returns why spread logs cannot use `log` and `other` in one operation, or null if they can. */
export const whyApart = (log: string, other: string): string | null =>
  keyOfLog(log) === keyOfLog(other)
    ? null
    : `${log} and ${other} can be in different shards; give both names the same key in braces, as in orders and {orders}-failed`;

/** Merges sorted sequences of names into one sorted sequence. */
export async function* inOrder(sources: readonly AsyncGenerator<string, void>[]): AsyncGenerator<string, void> {
  const heads = await Promise.all(sources.map(async (source) => (await source.next()).value ?? null));
  for (;;) {
    let first: string | null = null;
    for (const head of heads) if (head !== null && (first === null || head < first)) first = head;
    if (first === null) return;
    yield first;
    for (const [at, source] of sources.entries())
      if (heads[at] === first) heads[at] = (await source.next()).value ?? null;
  }
}

/**
 * Yields the items of all sources as they arrive, and throws the first error. Each source runs at most one item ahead.
 * The caller must end the sources afterwards, for example with a signal.
 */
export async function* asTheyCome<Item>(sources: readonly AsyncIterator<Item>[]): AsyncGenerator<Item, void> {
  // `Promise.race` would leave a reaction on the promise of every quiet source, for each item of a busy source.
  const arrived: { readonly source: AsyncIterator<Item>; readonly next: Promise<IteratorResult<Item>> }[] = [];
  let wake = (): void => {};
  const pull = (source: AsyncIterator<Item>): void => {
    const next = source.next();
    const settled = (): void => {
      arrived.push({ source, next });
      wake();
    };
    next.then(settled, settled);
  };
  for (const source of sources) pull(source);
  for (let running = sources.length; running > 0; ) {
    if (arrived.length === 0) await new Promise<void>((resolve) => (wake = resolve));
    const { source, next } = arrived.shift()!;
    const result = await next;
    if (result.done === true) running--;
    else {
      yield result.value;
      pull(source);
    }
  }
}
