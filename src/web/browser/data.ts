/** What the scripts of the pages are given. The server imports this file too, so it must not use the DOM. */

export interface Line {
  readonly name: string;
  readonly values: readonly (number | null)[];
  /** Draw only dots, without a line between them. */
  readonly isDots?: boolean;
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
  /** Draws bars, at most two beside each other, and not lines. For categories that are no numbers. */
  readonly isBars?: boolean;
  readonly x: {
    readonly label: string;
    readonly values: readonly number[];
    /** The values are seconds since the beginning, and are shown as `01:42`. */
    readonly isTime?: boolean;
    /** Positions on the axis with their names, if the values themselves say little. */
    readonly ticks?: readonly { readonly at: number; readonly label: string }[];
  };
  /** Each series has one value, or null, for each value of `x`. Lines pass over nulls if `isConnected` is true. */
  readonly isConnected?: boolean;
  readonly series: readonly Line[];
  /** Parts of the axis to shade, such as the time of a fault. */
  readonly bands?: readonly { readonly from: number; readonly to: number; readonly label: string }[];
}

/** What the dashboard reads of the answer to `/cluster`. Each `health` and `kind` is also a CSS class. */
export interface DashboardData {
  readonly clusterId: string;
  readonly health: string;
  readonly problems: readonly string[];
  readonly figures: readonly (Record<'label' | 'value' | 'note' | 'health', string> & { ageMillis: number | null })[];
  readonly tables: readonly {
    readonly head: readonly string[];
    readonly rows: readonly { readonly health: string; readonly cells: readonly string[]; readonly why: string }[];
  }[];
  readonly charts: Record<'throughput' | 'commits' | 'scribes', readonly Line[]> & { intervalMillis: number };
  readonly events: readonly (Record<'kind' | 'ago' | 'text', string> & { ageMillis: number })[];
}

/** Seconds since the beginning, as `01:42`. */
export const formatClock = (seconds: number): string =>
  [seconds / 60, seconds % 60].map((part) => String(Math.floor(part)).padStart(2, '0')).join(':');
