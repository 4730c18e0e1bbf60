/** The words for a name that does not exist, which the rules and the API share. */
import type { SubjectKind } from '../model/object-kinds.ts';

/** The kinds that messages call by another noun. */
const NOUNS: { readonly [K in SubjectKind]?: string } = {
  vm: 'VM',
  vmset: 'set',
  backup: 'backup job',
  backupschedule: 'backup schedule',
  backuptarget: 'backup target',
};

/** The kinds that another command than `NOUN list` lists. */
const LIST_COMMANDS: { readonly [K in SubjectKind]?: string } = {
  vmset: 'n3xctl vm sets list',
  channel: 'n3xctl notify list',
  install: 'n3xctl host list --discovered',
  bootimage: 'n3xctl host list --discovered',
};

/** What messages call an object of this kind. In lower case, it is the `kind` in the details of an error. */
export function nounOf(kind: SubjectKind): string {
  return NOUNS[kind] ?? kind;
}

/** The way out for a user who has named an object that does not exist. */
export function unknownHint(kind: SubjectKind, name: string): string {
  if (kind === 'secret') return `create it with \`n3xctl secret set ${name}\``;
  if (kind === 'image') return `add it with \`n3xctl image create ${name} SOURCE\`, or see \`n3xctl image list\``;
  if (kind === 'lock') return 'nobody holds it; `n3xctl lock list` shows those in use';
  const command = LIST_COMMANDS[kind] ?? `n3xctl ${nounOf(kind).toLowerCase()} list`;
  const listed = `\`${command}\` shows those that do`;
  return kind === 'project' ? `\`n3xctl project create ${name}\` makes it, ${listed}` : listed;
}

/** The message and the details of `N3X_NOT_FOUND`. */
export function unknownText(kind: SubjectKind, name: string, hint = unknownHint(kind, name)) {
  const noun = nounOf(kind);
  return { message: `${noun} ${name} does not exist: ${hint}`, details: { kind: noun.toLowerCase(), name } };
}
