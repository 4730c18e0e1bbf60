/** The dialog that asks for consent to the harms of a request. It lies on top of any other dialog, which stays open. */
import type { Consequence } from '@n3x/core/model/consent';
import { h } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { askConsentWith } from '../api/client.ts';
import { Cell, useCell } from '../live/cell.ts';
import { box, button, notice, type View } from './elements.ts';

const TITLE = 'Accept these consequences?';

interface Question {
  readonly harms: readonly Consequence[];
  answer(agrees: boolean): void;
}

/** The open questions. An action on several objects may have one for each. */
const questions = new Cell<readonly Question[]>([]);

askConsentWith((harms) => new Promise((answer) => questions.set([...questions.value, { harms, answer }])));

/** Draws the oldest open question. */
export function ConsentDialog(): View {
  const [question] = useCell(questions);
  const ref = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => ref.current?.showModal(), [question]);
  if (question === undefined) return null;
  const reply = (agrees: boolean) => () => {
    ref.current?.close();
    questions.set(questions.value.filter((other) => other !== question));
    question.answer(agrees);
  };
  return h(
    'dialog',
    { ref, 'aria-label': TITLE, onCancel: reply(false) },
    box(
      'stack',
      h('h2', null, TITLE),
      notice('warn', 'Nothing has changed yet. If you continue:', ...question.harms.map(({ message }) => message)),
      box(
        'actions end',
        h('button', { type: 'button', autofocus: true, onClick: reply(false) }, 'Go back'),
        button('Accept', reply(true), 'primary bad'),
      ),
    ),
  );
}
