/** Types a string into the VNC console, key by key. Firmware and installers have no clipboard. */
import type RFB from '@novnc/novnc';
import { h } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { View } from '../../../parts/elements.ts';
import { strokeOf } from './us-keyboard.ts';

/**
 * Interval between keystrokes. QEMU takes 10 ms for each press and release, and drops keys when too many are queued.
 */
const STROKE_MS = 50;
const CHARACTERS_MAX = 4096;

/**
 * Types one character by dispatching keyboard events on noVNC's canvas. With `sendKey`, the guest's Caps Lock would
 * swap the case, because noVNC switches it off only for keyboard events.
 */
function press(picture: HTMLElement | null, character: string): void {
  const stroke = strokeOf(character);
  if (stroke === undefined) return;
  const keys = [...(stroke.shift ? [{ key: 'Shift', code: 'ShiftLeft' }] : []), { key: character, code: stroke.code }];
  const canvas = picture?.querySelector('canvas');
  for (const key of keys) canvas?.dispatchEvent(new KeyboardEvent('keydown', key));
  for (const key of keys.toReversed()) canvas?.dispatchEvent(new KeyboardEvent('keyup', key));
}

/** Returns why the text cannot be typed, or an empty string if it can. */
function validationMessage(text: string): string {
  if (text.length > CHARACTERS_MAX) return `The text may have at most ${CHARACTERS_MAX} characters.`;
  const missing = [...text].find((character) => strokeOf(character) === undefined);
  return missing === undefined
    ? ''
    : `A US keyboard cannot type ${JSON.stringify(missing)}. Use your own keyboard for it.`;
}

/**
 * An input field with a Type button. The field keeps the characters that are not typed yet, even if the connection
 * ends. `picture` is the element that contains noVNC's canvas.
 */
export function Typist({ screen, picture }: { screen: RFB | undefined; picture: HTMLElement | null }): View {
  const [text, setText] = useState('');
  // The connection on which Type was pressed. Typing stops when that connection ends.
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
      press(picture, rest.charAt(0));
      rest = rest.slice(1);
      setText(rest);
    }, STROKE_MS);
    return () => clearInterval(timer);
  }, [typing]);
  const onInput = ({ currentTarget }: { currentTarget: HTMLInputElement }) => {
    currentTarget.setCustomValidity(validationMessage(currentTarget.value));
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
