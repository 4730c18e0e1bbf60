/** Buttons that change the cluster. */

import type { NoteCode } from '@n3x/core/model/note';
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { problemOf } from '../api/request.ts';
import { type Target, useMay } from '../live/caller.ts';
import { command, ctl } from './command.ts';
import { announce, closeDialog, openDialog } from './dialog.ts';
import { box, button, type View } from './elements.ts';
import { type Answer, announceOutcome } from './outcome.ts';
import { count, formatNumber, some } from './words.ts';

/** Maximum number of concurrent requests. The browser's other connections stay free for reads. */
const PARALLEL = 3;
/** Maximum number of names in a command. */
const NAMES_MAX = 20;
/** Maximum number of failures, or of notes, in a message. */
const FAILURES_MAX = 5;
/** After one of these errors, the other requests would fail too. */
const ABORT_CODES = ['N3X_NO_QUORUM', 'N3X_UNREACHABLE', 'N3X_UNAUTHENTICATED', 'N3X_TIMEOUT'];

/** Describes a button that sends one request for each object in `names`. */
export interface Action {
  readonly label: string;
  /** The text of the button, if it is not the label. */
  readonly caption?: string;
  /** The title of its dialog and of its outcome, if that is not the label and the name. */
  readonly title?: string;
  /** Names the object for screen readers, because many rows have a button with the same caption. */
  readonly about?: string;
  /** The permission, such as `vm.stop`. */
  readonly needs: string;
  /** The object or project for which the user needs that permission. */
  readonly target?: Target;
  readonly names: readonly string[];
  /** The singular noun for counting the objects, such as `VM`. */
  readonly noun?: string;
  /**
   * If set, a dialog asks for confirmation first. `verb` is the matching n3xctl verb, and `option` is the label and the
   * flag of a checkbox.
   */
  readonly confirm?: {
    readonly effect: View;
    readonly verb: string;
    readonly option?: readonly [string, string];
    readonly danger?: boolean;
    /** The whole command, if its arguments are not the names. */
    readonly line?: string;
    /** The code of a note in the response that is not shown, because `effect` has already said the same. */
    readonly foretells?: NoteCode | undefined;
  };
  /** Sends the request for one object. `option` is the state of the dialog's checkbox. */
  run(name: string, option: boolean): Promise<unknown>;
  /** Called when all requests have succeeded. */
  readonly done?: () => void;
}

function titleOf({ title, label, names, noun = 'object' }: Action): string {
  return title ?? `${label} ${names.length === 1 ? names[0] : count(names.length, noun)}`;
}

/**
 * Runs the action on each object, a few at a time, and announces the outcome. `progress` gets the number of objects
 * left.
 */
async function runAction(action: Action, option: boolean, progress: (left: number) => void): Promise<void> {
  const waiting = action.names.toReversed();
  const failures: string[] = [];
  const notes: string[] = [];
  const answers: Answer[] = [];
  const worker = async () => {
    for (let name = waiting.pop(); name !== undefined; name = waiting.pop()) {
      progress(waiting.length + 1);
      try {
        const answer: Answer = Object(await action.run(name, option));
        const hiddenCode = action.confirm?.foretells;
        notes.push(...(answer.notes ?? []).filter((_, at) => !hiddenCode || answer.noteCodes?.[at] !== hiddenCode));
        answers.push(answer);
      } catch (error) {
        const { code, message } = problemOf(error);
        failures.push(action.names.length === 1 ? message : `${name}: ${message}`);
        if (ABORT_CODES.includes(code)) waiting.length = 0;
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL }, worker));
  progress(0);
  if (failures.length > 0) {
    const outcome = answers.length === 0 ? 'failed' : `only ${formatNumber(answers.length)} accepted`;
    return announce('bad', `${titleOf(action)}: ${outcome}`, failures.slice(0, FAILURES_MAX));
  }
  announceOutcome(titleOf(action), answers, notes.length > 0 ? 'warn' : 'good', notes.slice(0, FAILURES_MAX));
  action.done?.();
}

function Confirmation({ label, names, confirm, start }: Action & { start(option: boolean): void }): View {
  const [checked, setChecked] = useState(false);
  if (confirm === undefined) return null;
  const { effect, verb, option, danger, line } = confirm;
  const onConfirm = () => {
    closeDialog();
    start(checked);
  };
  return [
    box('stack', effect),
    names.length > 1 && h('p', { class: 'dim' }, some(names)),
    option &&
      h('label', null, h('input', { type: 'checkbox', checked, onChange: () => setChecked(!checked) }), option[0]),
    line
      ? command(line)
      : names.length <= NAMES_MAX && command(ctl(checked ? `${verb} ${option?.[1]}` : verb, ...names)),
    box(
      'actions end',
      h('button', { type: 'button', autofocus: true, onClick: closeDialog }, 'Cancel'),
      button(label, onConfirm, danger ? 'primary bad' : 'primary'),
    ),
  ];
}

function ActionButton(action: Action): View {
  const [remaining, setRemaining] = useState(0);
  if (!useMay(action.needs, action.target)) return null;
  const start = (option: boolean) => void runAction(action, option, setRemaining);
  const onClick = () => {
    if (remaining > 0) return;
    if (action.confirm === undefined) start(false);
    else openDialog(`${titleOf(action)}?`, h(Confirmation, { ...action, start }));
  };
  const { label, caption = label, about, confirm } = action;
  return h(
    'button',
    {
      type: 'button',
      class: confirm?.danger ? 'danger' : '',
      'aria-label': about && `${caption} ${about}`,
      'aria-disabled': remaining > 0,
      onClick,
    },
    caption,
    remaining > 1 && ` (${formatNumber(remaining)} left)`,
  );
}

/** The button of an action, if it has objects and the user may use it. */
export const action = (what: Action): View => what.names.length > 0 && h(ActionButton, { ...what, key: what.label });
