/** The verbs `list` and `show`, the same for every kind of object that has a name. */

import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import type { Context, StaleMark } from '../invocation/context.ts';
import type { ApiClient } from '../sdk/client/api-client.ts';
import type { Deadline } from '../sdk/client/deadline.ts';
import type { Paint } from '../terminal/terminal.ts';
import { type Moment, momentOf } from './moment.ts';
import { findStale } from './stale-lookup.ts';
import type { Handler } from './verb.ts';

/** A list as the API answers it. */
type Listed<Item> = StaleMark & { readonly items: readonly Item[] };

/** Options of a read, as the client takes them. */
interface Read {
  readonly deadline: Deadline;
  readonly query: Context['consistency'];
}

/** Where the objects of one kind come from, and how people see them. */
export interface Kind<Item extends { readonly name: string }, Detail extends { readonly name: string }> {
  /** The kind as users call it. */
  readonly kind: string;
  /** Reads the list of all objects. */
  readonly all: (client: ApiClient, read: Read) => Promise<Listed<Item>>;
  /** Reads one object by name. */
  readonly one: (client: ApiClient, read: Read & { readonly params: { readonly name: string } }) => Promise<Detail>;
  readonly table: (items: readonly Item[], paint: Paint, nowMs: number, wide: boolean) => string;
  readonly details: (item: Item | Detail, paint: Paint, nowMs: number) => string;
  /** With `--stale`, `show` still asks for the object, because a list lacks fields that matter without a quorum. */
  readonly isStaleWhole?: true;
  /** Fetches further fields for `show`. Not called with `--stale`. */
  readonly more?: (context: Context, item: Detail) => Promise<object | undefined>;
  /** Returns the text that `show` adds below the details. Not called with `--stale`. */
  readonly below?: (context: Context, item: Detail) => Promise<string>;
}

/** How to print a list: as a table, or as one name per row. */
export interface Rows<Item> {
  readonly name: (item: Item) => string;
  readonly table: (items: readonly Item[], paint: Paint, nowMs: number, wide: boolean) => string;
}

/** Prints a list. The last argument is set if the list shows an earlier state, as with `--at`. */
export function showList<Item>(
  context: Context,
  answer: Listed<Item>,
  { name, table }: Rows<Item>,
  { at, atMs }: Moment = {},
): Promise<void> {
  if ((at ?? atMs) !== undefined) context.tell(`this is the state at index ${answer.index}; ages count up to now`);
  return context.show(answer, {
    names: answer.items.map(name),
    text: () => table(answer.items, context.paint, Date.now(), context.options.output === 'wide'),
    mark: answer,
  });
}

/** For `create` of a kind whose route also replaces: throws a conflict if the object exists now. */
export async function assertAbsent(
  context: Context,
  kind: string,
  name: string,
  readOne: (read: Read & { readonly params: { readonly name: string } }) => Promise<unknown>,
): Promise<void> {
  try {
    await readOne({ deadline: context.requestDeadline(), query: context.consistency, params: { name } });
  } catch (error) {
    if (error instanceof N3xError && error.code === ERROR_CODES.notFound) return;
    throw error;
  }
  throw new N3xError(ERROR_CODES.conflict, `${kind} ${name} exists already: "n3xctl ${kind} set" replaces it`);
}

/** The verbs `list` and `show NAME` of one kind. */
export function readingVerbs<Item extends { readonly name: string }, Detail extends { readonly name: string }>({
  kind,
  all,
  one,
  table,
  details,
  isStaleWhole,
  more,
  below,
}: Kind<Item, Detail>): { readonly list: Handler<object>; readonly show: Handler<object> } {
  const read = (context: Context): Read => ({ deadline: context.requestDeadline(), query: context.consistency });
  return {
    list: async (context, _args, options) => {
      const moment = momentOf(options);
      const answer = await all(context.client, { ...read(context), query: { ...context.consistency, ...moment } });
      await showList(context, answer, { name: (item) => item.name, table }, moment);
    },
    show: async (context, [name = '']) => {
      if (context.options.stale === true) {
        const { item: listed, mark } = findStale(kind, name, await all(context.client, read(context)));
        const item = isStaleWhole ? await one(context.client, { ...read(context), params: { name } }) : listed;
        const text = () => details(item, context.paint, Date.now());
        return await context.show({ ...item, ...mark }, { names: [name], text, mark });
      }
      const found = await one(context.client, { ...read(context), params: { name } });
      const item = { ...found, ...(await more?.(context, found)) };
      const text = async () => `${details(item, context.paint, Date.now())}${(await below?.(context, item)) ?? ''}`;
      await context.show(item, { names: [item.name], text });
    },
  };
}
