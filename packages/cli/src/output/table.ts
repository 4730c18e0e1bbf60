/** Aligned columns and key-value blocks, without borders. */
import { widthOf } from './text-width.cjs';

/** Spaces between two columns. */
const GAP = '  ';

/** One column: its heading and the text of its cell in a row. */
export interface Column<T> {
  readonly head: string;
  readonly cell: (row: T) => string;
  /** Shown only with `-o wide`. */
  readonly wide?: boolean;
}

/**
 * Pads every cell to the width of its column on a terminal. A cell beyond `widthMax` does not widen its column. Linear in
 * the number of cells.
 */
function render(rows: readonly (readonly string[])[], widthMax = Number.POSITIVE_INFINITY): string {
  const widths: number[] = [];
  const measured = rows.map((row) => row.map((text) => ({ text, width: widthOf(text) })));
  for (const row of measured) {
    row.forEach(({ width }, column) => {
      widths[column] = Math.max(widths[column] ?? 0, width > widthMax ? 0 : width);
    });
  }
  const pad = ({ text, width }: { text: string; width: number }, column: number): string =>
    text + ' '.repeat(Math.max(0, (widths[column] ?? width) - width));
  return measured.map((row) => `${row.map(pad).join(GAP).trimEnd()}\n`).join('');
}

/** Renders a table with headings. Without rows, it renders only the headings. */
export function renderTable<T>(columns: readonly Column<T>[], rows: readonly T[], wide: boolean): string {
  const shown = columns.filter((column) => wide || column.wide !== true);
  return render([shown.map((column) => column.head), ...rows.map((row) => shown.map((column) => column.cell(row)))]);
}

/** Names and values, one a line; those without a value are left out. A name beyond `nameMax` moves only its own value. */
export function renderFields(
  fields: readonly (readonly [name: string, value: string | undefined])[],
  nameMax?: number,
): string {
  const rows = fields.flatMap(([name, value]) => (value === undefined || value === '' ? [] : [[`${name}:`, value]]));
  return rows.length === 0 ? '' : render(rows, nameMax);
}
