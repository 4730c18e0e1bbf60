/**
 * The types and helpers of forms. A form has fields, and steps that follow from their values. Each step is a command of
 * n3xctl with its request.
 */

import type { OperationId, ROUTES, RouteResult } from '@n3x/core/api/routes';
import { dryRunConsequences } from '@n3x/core/model/consent';
import type { ClusterEvent } from '@n3x/core/model/event';
import { messagesOf } from '@n3x/core/model/note';
import { call, type Input, send } from '../api/client.ts';
import { ctl } from '../parts/command.ts';
import type { Answer } from '../parts/outcome.ts';

/** A value and its text. */
export type Option = readonly [string, string];

/** One input. */
export interface Field {
  /** The field's key in {@link Values}. For a flag, it is the flag's camelCase name, as n3xctl's handlers get it. */
  readonly name: string;
  readonly label: string;
  /** Default: a line of text, or a list of its `options`. */
  readonly type?: 'lines' | 'check' | 'password' | 'file' | 'radio' | undefined;
  readonly options?: readonly Option[] | undefined;
  readonly initial?: string | undefined;
  /** The minimum number of rows of a multi-line field. */
  readonly rows?: number;
  readonly placeholder?: string;
  readonly hint?: string;
  /** The flag whose errors are about this field, if it has another name than the field. */
  readonly flag?: string;
  readonly required?: boolean;
  /** Whether it shares its row with its neighbours. */
  readonly short?: true;
  /** The heading of the collapsible section that contains the field. */
  readonly group?: string;
}

/** The texts of the fields that are shown and not empty. A checked box has `true`, and a file has its name. */
export type Values = Readonly<Record<string, string>>;

/** What a dry run has found. */
export interface Findings {
  readonly effects?: readonly string[];
  readonly warnings?: readonly string[];
  /** Set if the step would change nothing. */
  readonly isUnchanged?: true;
}

/** What a running step gets. */
export interface RunContext {
  readonly signal: AbortSignal;
  /** Shows the step's progress. `share` is from 0 to 1. */
  tell(text: string, share?: number): void;
}

/** One command. Its methods reject with `N3xError` or `UsageError`. */
export interface Step {
  /** The equivalent n3xctl command line. It also identifies the step. */
  readonly line: string;
  /** Changes nothing. */
  dryRun(signal: AbortSignal): Promise<Findings>;
  run(running: RunContext): Promise<Answer>;
  /**
   * Undoes the step after a later step was refused. A step without `undo` counts as done, and the next attempt skips
   * it.
   */
  readonly undo?: () => Promise<unknown>;
}

export interface Form {
  readonly title: string;
  /** The text of its button. */
  readonly submit: string;
  readonly intro?: string;
  /** Set if the form may interrupt a guest. It then runs only after the user has seen the warnings of the dry run. */
  readonly disrupts?: true;
  /** `entered` has what the user has changed so far. */
  fields(entered: Values): readonly (Field | false)[];
  /** Returns the steps for these values. It is also called while required fields are still empty. */
  steps(values: Values, file: File | undefined): readonly Step[] | Promise<readonly Step[]>;
  /** Shows the result in place of a message, after the form has closed. */
  readonly show?: () => void;
  /** The page that shows the result. */
  readonly next?: (values: Values) => string;
}

/** Flags as n3xctl's handlers get them. `false` is the `--no-` form. */
export type Flags = Readonly<Record<string, string | readonly string[] | boolean | undefined>>;

/** The page has no files, so every path is one on the hosts. */
export const NO_FILES = { cwd: '/', home: undefined, isRemote: true };

/** The command line that gives n3xctl these arguments and flags. */
export function commandLine(verb: string, args: readonly string[], flags: Flags = {}): string {
  const words = Object.entries(flags).flatMap(([name, value]) => {
    const flag = name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    if (typeof value === 'boolean') return `--${value ? '' : 'no-'}${flag}`;
    return [value ?? []].flat().flatMap((text) => (text.startsWith('-') ? `--${flag}=${text}` : [`--${flag}`, text]));
  });
  return ctl(verb, ...(args.some((text) => text.startsWith('-')) ? [...words, '--', ...args] : [...args, ...words]));
}

/** The lines of a field with several values. */
export const linesOf = (text = ''): string[] => text.split('\n').flatMap((line) => line.trim() || []);

/** The flag for a checkbox. */
export const checked = (value: string | undefined): true | undefined => (value ? true : undefined);

/** Returns the hints and warnings among the notes of an answer. */
export function warningsOf(answer: Answer): string[] {
  return messagesOf(answer, 'hint', 'warning');
}

/** The operations that have a dry run. n3xd refuses it for the others, and the form would show that as a failure. */
type DryRunnable = { [Id in OperationId]: (typeof ROUTES)[Id] extends { dryRun: true } ? Id : never }[OperationId];

/**
 * Makes a step that consists of one request. Its dry run lists the events that n3xd predicts, unless `describe` returns
 * effects of its own.
 */
export function step<Id extends DryRunnable>(
  line: string,
  id: Id,
  input: () => Input<Id> | Promise<Input<Id>>,
  describe?: (answer: RouteResult<Id>) => Findings | Promise<Findings>,
): Step {
  return {
    line,
    dryRun: async (signal) => {
      const answer = await (await send(id, { ...(await input()), dryRun: true }, signal)).json();
      const events: ClusterEvent[] = answer.dryRun.events;
      if (answer.changed === false) return { isUnchanged: true, warnings: warningsOf(answer) };
      const { effects = events.map(({ about, message }) => `${about.name}: ${message}`), warnings = [] } =
        (await describe?.(answer)) ?? {};
      const harms = dryRunConsequences(answer).map(({ message }) => message);
      return {
        effects: [...effects, ...messagesOf(answer, 'effect')],
        warnings: [...new Set([...harms, ...warnings, ...warningsOf(answer)])],
      };
    },
    run: async ({ signal }) => Object(await call(id, await input(), signal)),
  };
}

/** Waits. Rejects afterwards if the signal has aborted. */
export async function pause(ms: number, signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, ms));
  signal.throwIfAborted();
}
