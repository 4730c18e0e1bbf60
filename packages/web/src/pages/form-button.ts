/** Buttons that open a form. The forms load at the first click. */
import { h } from 'preact';
import { useState } from 'preact/hooks';
import { problemOf } from '../api/request.ts';
import type * as Forms from '../forms/catalogue.ts';
import type { Form } from '../forms/form.ts';
import { type Target, useMay } from '../live/caller.ts';
import { announce } from '../parts/dialog.ts';
import type { View } from '../parts/elements.ts';
import { loadStyle } from '../parts/on-demand.ts';

/** A button and its form. */
export interface FormButtonProps {
  readonly label: string;
  /** What it acts on, for a screen reader that finds the same label in many rows. */
  readonly about?: string;
  /** The permission, such as `vm.create`. */
  readonly needs: string;
  readonly target?: Target;
  readonly primary?: boolean;
  /** Renders the button as a switch in this position. Nothing changes until its form is submitted. */
  readonly isOn?: boolean;
  form(forms: typeof Forms): Form | Promise<Form>;
}

let hasStyle = false;

function FormButton({ label, about, needs, target, primary, isOn, form }: FormButtonProps): View {
  const [isLoading, setLoads] = useState(false);
  if (!useMay(needs, target)) return null;
  const onClick = async () => {
    if (isLoading) return;
    setLoads(true);
    const { pathname } = location;
    try {
      const [forms] = await Promise.all([import('../forms/catalogue.ts'), hasStyle || loadStyle('form')]);
      hasStyle = true;
      const made = await form(forms);
      if (location.pathname === pathname) forms.openForm(made);
    } catch (error) {
      announce('bad', `${label}: cannot open the form`, [problemOf(error).message]);
    }
    setLoads(false);
  };
  if (isOn !== undefined)
    return h('button', { type: 'button', role: 'switch', 'aria-checked': isOn, 'aria-label': label, onClick });
  return h(
    'button',
    {
      type: 'button',
      class: primary ? 'primary' : '',
      'aria-label': about ? `${label} ${about}` : undefined,
      'aria-haspopup': 'dialog',
      'aria-disabled': isLoading,
      onClick,
    },
    label,
  );
}

/** The button of a form, if the user may use it. */
export const formButton = (what: FormButtonProps): View => h(FormButton, { ...what, key: what.label });
