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
  /** The object or project for which the user needs that permission. */
  readonly target?: Target;
  readonly primary?: boolean;
  /** Renders the button as a switch in this position. Nothing changes until its form is submitted. */
  readonly isOn?: boolean;
  /** Builds the form from the catalogue of forms, once that is loaded. */
  form(forms: typeof Forms): Form | Promise<Form>;
}

let isStyleLoaded = false;

function FormButton({ label, about, needs, target, primary, isOn, form }: FormButtonProps): View {
  const [isLoading, setIsLoading] = useState(false);
  if (!useMay(needs, target)) return null;
  const onClick = async () => {
    if (isLoading) return;
    setIsLoading(true);
    const { pathname } = location;
    try {
      const [forms] = await Promise.all([import('../forms/catalogue.ts'), isStyleLoaded || loadStyle('form')]);
      isStyleLoaded = true;
      const made = await form(forms);
      // The user may have left the page while the form was loading.
      if (location.pathname === pathname) forms.openForm(made);
    } catch (error) {
      announce('bad', `${label}: cannot open the form`, [problemOf(error).message]);
    }
    setIsLoading(false);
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
