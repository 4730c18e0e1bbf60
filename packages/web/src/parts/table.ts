/** Sortable tables. A *long* table has rows of fixed height, and draws only those in view. */
import { h } from 'preact';
import { useLayoutEffect, useMemo, useRef, useState } from 'preact/hooks';
import { byName } from '../live/vms.ts';
import { box, button, dim, type View } from './elements.ts';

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
   * CSS classes. `minor` is left out on narrow screens, and `prose` takes the spare width. In a long table, `below` is a
   * second line across the row, and `lines` has room for two small lines.
   */
  readonly classes?: string;
}

export interface TableProps<Row> {
  readonly label: string;
  readonly columns: readonly Column<NoInfer<Row>>[];
  readonly rows: readonly Row[];
  id(row: Row): string | number;
  /** Treats the table as long, so that it keeps its look while a filter shortens it. */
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

/** Returns the offset in pixels of each row from the first, followed by the total height. */
function rowOffsets<Row>(rows: readonly Row[], below: Column<Row> | undefined): number[] {
  const edges = [0];
  for (const row of rows) edges.push((edges.at(-1) ?? 0) + ROW_PX + (below?.cell(row) ? LINE_PX : 0));
  return edges;
}

function Table<Row>({ label, columns, rows, id, filter, long = rows.length > SHORT_MAX }: TableProps<Row>): View {
  const [order, setOrder] = useState({ column: -1, sign: 1 });
  const [topPx, setTop] = useState(0);
  const frame = useRef<HTMLDivElement>(null);
  const onScroll = () => setTop(Math.floor((frame.current?.scrollTop ?? 0) / ROW_PX) * ROW_PX);
  useLayoutEffect(() => {
    frame.current?.scrollTo(0, 0);
    setTop(0);
  }, [filter, order]);
  const all = useMemo(() => sorted(rows, columns[order.column]?.sort, order.sign), [rows, order]);
  const size = long ? Math.ceil(Math.max(innerHeight, screen.height) / ROW_PX) + 2 * SPARE_ROWS : all.length;
  const below = long ? columns.find(({ classes }) => classes?.includes('below')) : undefined;
  const edges = useMemo(() => rowOffsets(all, below), [all]);
  const top = edges.findLastIndex((edge) => edge <= topPx);
  const first = Math.max(0, Math.min(top - SPARE_ROWS, all.length - size));
  const gap = (key: string, from: number, to: number) =>
    from < to && h('tr', { key, 'aria-hidden': true, style: { height: `${(edges[to] ?? 0) - (edges[from] ?? 0)}px` } });

  const heads = columns.map(({ head, sort, classes }, column) => {
    const sign = order.column === column ? order.sign : 0;
    const direction = sign === 0 ? undefined : sign > 0 ? 'ascending' : 'descending';
    return h(
      'th',
      { scope: 'col', class: classes, 'aria-sort': direction },
      sort ? button(head, () => setOrder({ column, sign: -sign || 1 })) : head,
    );
  });
  const cellsOf = (row: Row) =>
    columns.map(({ head, cell, classes = '' }) => {
      const value = cell(row);
      if (!value && value !== 0) return h('td', { class: `${classes} blank` }, classes.includes('prose') || dim('–'));
      const title = long && typeof value === 'string' ? value : undefined;
      const content = long && /below|lines/.test(classes) ? box('', value) : value;
      return h('td', { class: classes, title, 'data-head': typeof head === 'string' ? head : undefined }, content);
    });
  const drawn = all
    .slice(first, first + size)
    .map((row, at) =>
      h(
        'tr',
        { key: id(row), class: below?.cell(row) ? 'tall' : undefined, 'aria-rowindex': first + at + 2 },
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
      { 'aria-label': label, 'aria-rowcount': all.length + 1 },
      h('thead', null, h('tr', { 'aria-rowindex': 1 }, heads)),
      h('tbody', null, gap('above', 0, first), drawn, gap('below', first + size, all.length)),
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
