/** What the scripts of the pages are given. The server imports this file too, so it must not use the DOM. */

export interface Line {
  readonly name: string;
  readonly values: readonly (number | null)[];
  /** The positions in `values` that the line joins, in turn. Without it: from left to right, with a gap at each null. */
  readonly order?: readonly number[];
}

/** Something that happened at a position of the axis: a line, or a shaded part if it has an end. */
export interface ChartEvent {
  readonly from: number;
  readonly to?: number;
  /** A few words, or none. */
  readonly label: string;
  /** A CSS class that gives the colour. */
  readonly kind?: string;
}

export interface Chart {
  readonly title: string;
  /** What can be read from the chart, in a sentence. */
  readonly note: string;
  /** Unit of the values. `µs` is shown as µs, ms or s. */
  readonly unit: string;
  readonly isLogarithmic?: boolean;
  /** Takes the whole width of the page. */
  readonly isWide?: boolean;
  /** An ordered scale. Categories belong in a table with bars. */
  readonly x: {
    readonly label: string;
    readonly values: readonly number[];
    /** `time`: seconds since the beginning, shown as `01:42`. `names`: each value has a tick with its name. */
    readonly scale: 'time' | 'logarithmic' | 'names';
    /** What each value is called. */
    readonly names?: readonly string[];
  };
  /** Each series has one value, or null, for each value of `x`. */
  readonly series: readonly Line[];
  /** If there is no space for all labels, the first ones get it. */
  readonly events?: readonly ChartEvent[];
  /** Texts at single points. One that would cover an earlier one is left out. The chosen point gets a ring. */
  readonly labels?: readonly {
    readonly x: number;
    readonly y: number;
    readonly text: string;
    /** The position of its series, whose colour it gets. */
    readonly series: number;
    readonly isChosen: boolean;
  }[];
  /** A value to stay below, drawn as a level line. */
  readonly goal?: { readonly value: number; readonly label: string };
}

/** What the dashboard reads of the answer to `/cluster`. Each `health` and `kind` is also a CSS class. */
export interface DashboardData {
  readonly clusterId: string;
  readonly health: string;
  readonly alarms: readonly string[];
  readonly tiles: readonly (Record<'label' | 'value' | 'note' | 'health', string> & { ageMillis: number | null })[];
  readonly tables: readonly {
    readonly title: string;
    readonly head: readonly string[];
    readonly rows: readonly { readonly health: string; readonly cells: readonly string[]; readonly why: string }[];
  }[];
  readonly charts: Record<'throughput' | 'commits' | 'scribes', readonly Line[]> & { intervalMillis: number };
  readonly events: readonly (Record<'kind' | 'ago' | 'text' | 'label', string> & {
    ageMillis: number;
    lastedMillis?: number;
  })[];
}

/** Seconds since the beginning, as `01:42`. */
export const formatClock = (seconds: number): string =>
  [seconds / 60, seconds % 60].map((part) => String(Math.floor(part)).padStart(2, '0')).join(':');

/** Keeps each number on one line with its unit, and the parts of `1 min 15 s` together. */
export const unbroken = (text: string): string =>
  text.replaceAll(/(?<=\d) (?=(?:[µm]?s|min|[hdB]|[KMG]iB)\b|[%×])|(?<=\d (?:min|[hd])) (?=\d)/g, '\u00a0');

/** Such as `1,024`, `→ 2.5 ms` or `01:42`, but not `3 scribes` or an address. */
const isNumber = (cell: string): boolean => /^[^a-z]*\d/i.test(cell) && !/[a-z]{4}|\.\d+\.\d/i.test(cell);

/** Words up to this length, such as `same host`, may stand among numbers. */
const SHORT_WORDS = 10;

/** Whether a column of a table holds mostly numbers. Such a column is aligned to the right. */
export function isNumberColumn(rows: readonly (readonly string[])[], column: number): boolean {
  const cells = rows.map((row) => row[column] ?? '').filter((cell) => cell !== '' && cell !== '–');
  const words = cells.filter((cell) => !isNumber(cell));
  return 2 * words.length <= cells.length && words.every(({ length }) => length <= SHORT_WORDS);
}
