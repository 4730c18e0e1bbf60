/** Sortable tables. A *long* table has rows of fixed height, and draws only those in view. */
import { h } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { byName } from '../live/vms.ts';
import { box, button, dim, prose, type View } from './elements.ts';

/** Height of a row of a long table in pixels, as in `styles/tables.css`. */
const ROW_PX = 36;
/** Extra height in pixels of a row with a second line. */
const LINE_PX = 18;
/** Rows that are drawn above and below the view. */
const SPARE_ROWS = 10;
/** A table with more rows is long. */
const SHORT_MAX = 150;

export interface Column<Row> {
  readonly head: View;
  cell(row: Row): View;
  /** The value to sort by. */
  readonly sort?: (row: Row) => string | number;
  /**
   * CSS classes. `minor` is left out on narrow screens, `prose` takes the spare width, and `said` has messages of n3xd. In a long table, `below` is a
   * second line across the row, and `lines` has room for two small lines.
   */
  readonly classes?: string;
}

export interface TableProps<Row> {
  readonly label: string;
  readonly columns: readonly Column<NoInfer<Row>>[];
  readonly rows: readonly Row[];
  id(row: Row): string | number;
  /**
   * Whether the table is long. By default its number of rows decides. Set it to keep the look while a filter shortens
   * the table.
   */
  readonly long?: boolean;
  /** The table scrolls to its top when this changes. */
  readonly filter?: string;
  /** Shown instead of a table without rows. */
  readonly empty?: View;
}

function sorted<Row>(rows: readonly Row[], by: Column<Row>['sort'], sign: number): readonly Row[] {
  if (by === undefined) return rows;
  return rows.toSorted((one, other) => {
    const a = by(one);
    const b = by(other);
    return sign * (typeof a === 'number' && typeof b === 'number' ? a - b : byName(String(a), String(b)));
  });
}

/**
 * Returns the offset in pixels of each row from the first, followed by the total height. `below` is the column that
 * adds a second line to a row.
 */
function rowOffsets<Row>(rows: readonly Row[], below: Column<Row> | undefined): number[] {
  const offsets = [0];
  for (const row of rows) offsets.push((offsets.at(-1) ?? 0) + ROW_PX + (below?.cell(row) ? LINE_PX : 0));
  return offsets;
}

function Table<Row>({ label, columns, rows, id, filter, long = rows.length > SHORT_MAX }: TableProps<Row>): View {
  // The index of the sort column, or -1 for none. `sign` is 1 for ascending, and -1 for descending.
  const [order, setOrder] = useState({ column: -1, sign: 1 });
  const [topPx, setTop] = useState(0);
  const frame = useRef<HTMLDivElement>(null);
  const onScroll = () => setTop(Math.floor((frame.current?.scrollTop ?? 0) / ROW_PX) * ROW_PX);
  useLayoutEffect(() => {
    frame.current?.scrollTo(0, 0);
    setTop(0);
  }, [filter, order]);
  const sortedRows = useMemo(() => sorted(rows, columns[order.column]?.sort, order.sign), [rows, order]);
  const drawnCount = long
    ? Math.ceil(Math.max(innerHeight, screen.height) / ROW_PX) + 2 * SPARE_ROWS
    : sortedRows.length;
  const below = long ? columns.find(({ classes }) => classes?.includes('below')) : undefined;
  const offsets = useMemo(() => rowOffsets(sortedRows, below), [sortedRows]);
  const topRow = offsets.findLastIndex((edge) => edge <= topPx);
  const firstDrawn = Math.max(0, Math.min(topRow - SPARE_ROWS, sortedRows.length - drawnCount));
  // An empty row that is as high as the undrawn rows that it replaces.
  const spacerRow = (key: string, from: number, to: number) =>
    from < to &&
    h('tr', { key, 'aria-hidden': true, style: { height: `${(offsets[to] ?? 0) - (offsets[from] ?? 0)}px` } });

  const heads = columns.map(({ head, sort, classes }, column) => {
    const sign = order.column === column ? order.sign : 0;
    const direction = sign === 0 ? undefined : sign > 0 ? 'ascending' : 'descending';
    return h(
      'th',
      { scope: 'col', class: classes, 'aria-sort': direction },
      // The first click sorts in ascending order, and each further click reverses the order.
      sort ? button(head, () => setOrder({ column, sign: -sign || 1 })) : head,
    );
  });
  const cellsOf = (row: Row) =>
    columns.map(({ head, cell, classes = '' }) => {
      const value = cell(row);
      const shown = classes.includes('said') ? prose(value) : value;
      // An empty cell shows a dash, except in a `prose` column.
      if (!value && value !== 0) return h('td', { class: `${classes} blank` }, classes.includes('prose') || dim('–'));
      const title = long && typeof value === 'string' ? value : undefined;
      const content = long && /below|lines/.test(classes) ? box('', shown) : shown;
      return h('td', { class: classes, title, 'data-head': typeof head === 'string' ? head : undefined }, content);
    });
  const drawn = sortedRows
    .slice(firstDrawn, firstDrawn + drawnCount)
    .map((row, at) =>
      h(
        'tr',
        { key: id(row), class: below?.cell(row) ? 'tall' : undefined, 'aria-rowindex': firstDrawn + at + 2 },
        cellsOf(row),
      ),
    );
  return h(
    'div',
    {
      class: long ? 'table long' : 'table short',
      ref: frame,
      onScroll,
      tabIndex: 0,
      role: 'group',
      'aria-label': label,
    },
    h(
      'table',
      { 'aria-label': label, 'aria-rowcount': sortedRows.length + 1 },
      h('thead', null, h('tr', { 'aria-rowindex': 1 }, heads)),
      h(
        'tbody',
        null,
        spacerRow('above', 0, firstDrawn),
        drawn,
        spacerRow('below', firstDrawn + drawnCount, sortedRows.length),
      ),
    ),
  );
}

export function table<Row>(props: TableProps<Row>): View {
  return props.rows.length === 0 ? props.empty : h(Table<Row>, props);
}

/** The last column of a short table, with the buttons of each row. */
export function actionColumn<Row>(buttons: (row: Row) => View): Column<Row> {
  return { head: 'Actions', classes: 'buttons plain', cell: (row) => box('actions', buttons(row)) };
}
