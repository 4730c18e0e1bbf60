/** Builds n3xctl command lines, and shows them with a Copy button. */
import { h } from 'preact';
import { session } from '../api/session.ts';
import { box, CopyButton, type View } from './elements.ts';

/** Quotes a word for a shell. Names come from the URL, so they can contain anything. */
function quoted(word: string): string {
  return /^(?!=)[\w.,:/=@%+-]+$/.test(word)
    ? word
    : `'${word.replaceAll(/(?!\n)\p{Cc}/gu, '').replaceAll("'", `'\\''`)}'`;
}

/** Returns an n3xctl command line for this cluster. `verb` is inserted as it is, and `names` are quoted. */
export function ctl(verb: string, ...names: readonly string[]): string {
  const context = session.context ? ['--context', quoted(session.context)] : [];
  // A name without a dot belongs to the project `default`, but n3xctl would look for it in the user's own project.
  const hasNameWithoutProject = /^(vm|image|backup|secret) /.test(verb) && names.some((name) => !name.includes('.'));
  const project = hasNameWithoutProject && (session.project ?? 'default') !== 'default' ? ['--project default'] : [];
  return ['n3xctl', ...context, ...project, verb, ...names.map(quoted)].join(' ');
}

/** A command line with a button that copies it. */
export function command(line: string): View {
  // Wrap each flag in a span, or the browser would break the line inside the flag.
  const parts = line.split(/(--[a-z-]{1,24})/).map((part, at) => (at % 2 === 0 ? part : h('span', null, part)));
  return box('command', h('code', null, parts), h(CopyButton, { text: line }));
}

/** An address or a link within a text, with a button that copies it. `remark` comes between the two. */
export const copyable = (text: string, remark = ' '): View =>
  h('span', { class: 'copyable' }, h('code', null, text), remark, h(CopyButton, { text, classes: 'inline' }));
