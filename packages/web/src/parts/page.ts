/** The head of a page, and the states without content: loading, empty, failed and forbidden. */
import type { ErrorBody } from '@n3x/core/base/errors';
import { h } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Reading } from '../live/reading.ts';
import { command } from './command.ts';
import { box, dim, link, prose, type View } from './elements.ts';

interface Head {
  readonly title: string;
  /** The path and the title of the list that the page belongs to. */
  readonly parent?: readonly [string, string];
  readonly state?: View;
  readonly actions?: View;
  /** The n3xctl command that shows the same information. */
  readonly command: string;
}

function PageHead({ title, parent, state, actions, command: line }: Head): View {
  useEffect(() => {
    document.title = `${title} · n3x`;
  }, [title]);
  return box(
    'head',
    box('title', parent && [link(...parent), dim('/')], h('h1', null, title), state),
    command(line),
    actions && box('actions', actions),
  );
}

export const page = (head: Head, ...children: View[]): View => box('page', h(PageHead, head), ...children);

/** A placeholder for missing content. `text` and the command `line` say how to create some. */
export function empty(title: string, text?: View, line?: string): View {
  return box('empty', h('strong', null, title), text && h('p', null, prose(text)), line && command(line));
}

const ERROR_TITLES: Partial<Record<ErrorBody['code'], string>> = {
  N3X_FORBIDDEN: 'You may not see this',
  N3X_NOT_FOUND: 'Not found',
  N3X_UNREACHABLE: 'No answer',
  N3X_TIMEOUT: 'No answer',
  N3X_NO_QUORUM: 'The cluster has no quorum',
  N3X_NOT_INITIALISED: 'This host has no cluster yet',
  N3X_UNAUTHENTICATED: 'You are not logged in',
  N3X_COMPACTED: 'The history does not reach back this far',
};

/** Explains why there is nothing to show. */
export const failure = ({ code, message }: ErrorBody): View => empty(ERROR_TITLES[code] ?? 'Not available', message);

/**
 * Draws the data of a read, or its loading or failure state. After a failure, earlier data stays visible with a remark.
 */
export function loaded<T>({ data, problem }: Reading<T>, draw: (data: T) => View): View {
  if (data !== undefined)
    return [draw(data), problem && box('remark', prose(`This may be out of date: ${problem.message}`))];
  return problem === undefined ? h('div', { class: 'empty loading', 'aria-busy': true }, 'Loading…') : failure(problem);
}
