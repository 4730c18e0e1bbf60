/** Types a text into a screen. Firmware and installers have no clipboard. */
import type RFB from '@novnc/novnc';
import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { View } from '../../../parts/elements.ts';
import { strokeOf } from './us-keyboard.ts';

/** QEMU takes 10 ms for each press and release, and drops keys when too many wait. */
const STROKE_MS = 50;
const CHARACTERS_MAX = 4096;
const SHIFT = [0xffe1, 'ShiftLeft'] as const;

function press(screen: RFB, character: string): void {
  const stroke = strokeOf(character);
  if (stroke === undefined) return;
  if (stroke.shift) screen.sendKey(...SHIFT, true);
  screen.sendKey(character.charCodeAt(0), stroke.code);
  if (stroke.shift) screen.sendKey(...SHIFT, false);
}

function problemOf(text: string): string {
  if (text.length > CHARACTERS_MAX) return `The text may have at most ${CHARACTERS_MAX} characters.`;
  const missing = [...text].find((character) => strokeOf(character) === undefined);
  return missing === undefined
    ? ''
    : `A US keyboard cannot type ${JSON.stringify(missing)}. Use your own keyboard for it.`;
}

/** A field and its button. The field keeps what is not typed yet, also when the connection ends. */
export function Typist({ screen }: { screen: RFB | undefined }): View {
  const [text, setText] = useState('');
  const [target, setTarget] = useState<RFB>();
  const typing = target !== undefined && target === screen;
  useEffect(() => {
    if (!typing) return undefined;
    let rest = text;
    const timer = setInterval(() => {
      if (rest === '') {
        setTarget(undefined);
        return target.focus();
      }
      press(target, rest.charAt(0));
      rest = rest.slice(1);
      setText(rest);
    }, STROKE_MS);
    return () => clearInterval(timer);
  }, [typing]);
  const onInput = ({ currentTarget }: { currentTarget: HTMLInputElement }) => {
    currentTarget.setCustomValidity(problemOf(currentTarget.value));
    setText(currentTarget.value);
  };
  const onSubmit = (event: Event) => {
    event.preventDefault();
    setTarget(typing ? undefined : screen);
  };
  return h(
    'form',
    { class: 'actions', onSubmit },
    h('input', {
      type: 'text',
      'aria-label': 'Text to type',
      placeholder: 'Text, for a US layout',
      autocomplete: 'off',
      spellcheck: false,
      readOnly: typing,
      value: text,
      onInput,
    }),
    h('button', { type: 'submit', disabled: screen === undefined }, typing ? 'Pause' : 'Type'),
  );
}
