/** Draws the fields of a form. */
import { h } from 'preact';
import { box, type View } from '../parts/elements.ts';
import type { Field, Values } from './form.ts';

/** Reports that the user has changed a field. */
type FieldChangeHandler = (name: string, text: string, file?: File) => void;

/** Returns the current value of a field. A choice that is no longer among its options is ignored. */
function textOf({ name, initial, options }: Field, entered: Values): string {
  const fits = (text: string | undefined) => text !== undefined && (options?.some(([value]) => value === text) ?? true);
  return [entered[name], initial].find(fits) ?? options?.[0]?.[0] ?? '';
}

/**
 * Returns the non-empty values of the fields. Control characters become spaces, except in passwords, because the
 * displayed command could not contain them.
 */
export function valuesOf(fields: readonly Field[], entered: Values): Values {
  const pairs = fields.map((field) => {
    const text = textOf(field, entered);
    return [field.name, field.type === 'password' ? text : text.replace(/(?!\n)\p{Cc}/gu, ' ').trim()];
  });
  return Object.fromEntries(pairs.filter(([, text]) => text !== ''));
}

/** Renders the input element of a field, without its label. */
function control(field: Field, value: string, enter: FieldChangeHandler): View {
  const { name, type, options, required, placeholder, hint } = field;
  const onInput = ({ currentTarget }: { currentTarget: { value: string } }) => enter(name, currentTarget.value);
  const common = { id: `field-${name}`, required, 'aria-describedby': hint && `hint-${name}` };
  const textProps = { ...common, value, onInput, placeholder, spellcheck: false, autocapitalize: 'off' } as const;
  if (options)
    return h(
      'select',
      { ...common, value, onChange: onInput },
      options.map(([one, text]) => h('option', { key: one, value: one }, text)),
    );
  if (type === 'check')
    return h('input', {
      ...common,
      type: 'checkbox',
      checked: value !== '',
      onChange: () => enter(name, value ? '' : 'true'),
    });
  if (type === 'lines')
    return h('textarea', { ...textProps, rows: Math.max(field.rows ?? 1, Math.min(6, value.split('\n').length)) });
  if (type === 'password') return h('input', { ...textProps, type, autocomplete: 'new-password' });
  if (type !== 'file') return h('input', { ...textProps, type: 'text', autocomplete: 'off' });
  const onChange = ({ currentTarget: { files } }: { currentTarget: HTMLInputElement }) =>
    enter(name, files?.[0]?.name ?? '', files?.[0]);
  return h('input', { ...common, type, onChange });
}

/** Renders a field with its label and hint. */
function row(field: Field, entered: Values, enter: FieldChangeHandler): View {
  const { name, label, type, options = [], hint, short } = field;
  const value = textOf(field, entered);
  const remark = hint && h('small', { id: `hint-${name}` }, hint);
  if (type === 'radio') {
    const choices = options.map(([one, text]) =>
      h('label', null, h('input', { type, name, checked: one === value, onChange: () => enter(name, one) }), text),
    );
    return h('fieldset', { key: name, class: 'field' }, h('legend', null, label), box('radios', choices), remark);
  }
  const input = control(field, value, enter);
  return h(
    'div',
    { key: name, class: short ? 'field narrow' : 'field' },
    type === 'check' ? h('label', null, input, label) : [h('label', { for: `field-${name}` }, label), input],
    remark,
  );
}

/** Renders the fields. The first group is a collapsed section, and the other groups are nested within it. */
export function inputs(fields: readonly Field[], entered: Values, enter: FieldChangeHandler): View {
  const rows = (heading?: string) =>
    box(
      'fields',
      fields.filter(({ group }) => group === heading).map((field) => row(field, entered, enter)),
    );
  const collapsedGroup = (group: string, inner?: View) =>
    h('details', { key: group }, h('summary', null, group), rows(group), inner);
  const [first, ...others] = new Set(fields.flatMap(({ group }) => group ?? []));
  return [
    rows(),
    first &&
      collapsedGroup(
        first,
        others.map((group) => collapsedGroup(group)),
      ),
  ];
}
