/** What the flags of `vm update` say about harms. Only n3xctl knows the flags: n3xd gets a whole spec. */
import { firstFew } from '@n3x/core/base/first-few';
import type { Note, NoteCode, WithNotes } from '@n3x/core/model/note';
import type { VmSpec } from '@n3x/core/model/vm/vm';
import { EDITABLE_LISTS } from './list-edits.ts';
import { textsOf } from './vm-flags.ts';

/** Maximum number of items that a note names. */
const NAMED_MAX = 4;

function replaces(flags: object, name: string): boolean {
  return textsOf(flags, name).some((text) => text !== 'none');
}

/** The harms that the flags name by themselves, so that their user is not asked again. */
export function namedHarms(flags: object): NoteCode[] {
  const has = (name: string) => textsOf(flags, name).length > 0;
  const isEmptied = (name: string) => textsOf(flags, name).includes('none');
  const dropsLabels = has('removeLabel') || isEmptied('label');
  const dropsNics = has('removeNet') || isEmptied('net');
  const named: NoteCode[] = dropsLabels ? ['BackupsEnd', 'PlacementEnds'] : [];
  // Rules end with a label or with a NIC, so neither list may be replaced.
  if ((dropsLabels || dropsNics) && !replaces(flags, 'label') && !replaces(flags, 'net')) named.push('RulesEnd');
  if (has('failover') || textsOf(flags, 'maxLoss').some((text) => ['none', 'off', 'default'].includes(text)))
    named.push('FailoverEnds', 'ReplicasEnd');
  if (Reflect.get(flags, 'disposable') === true) named.push('DataDisposable', 'ReplicasEnd');
  return named;
}

/** Returns an answer without its notes on replaced lists, if the flags have only added and removed single items. */
export function withFittingNotes<Answer extends WithNotes>(answer: Answer, flags: object): Answer {
  const { notes = [], noteCodes = [] } = answer;
  const fits = (_: string, at: number) => noteCodes[at] !== ('ListReplaced' satisfies NoteCode);
  if (noteCodes.every(fits) || EDITABLE_LISTS.some(({ row }) => replaces(flags, row.name))) return answer;
  return { ...answer, notes: notes.filter(fits), noteCodes: noteCodes.filter(fits) };
}

/** Returns a note for each list whose flag drops items that the user has not named, and that need consent. */
export function droppedItemNotes(vm: string, before: VmSpec, after: VmSpec, flags: object): Note[] {
  return EDITABLE_LISTS.flatMap(({ flag, noun, names, dropping, row }) => {
    if (dropping === undefined || !replaces(flags, row.name)) return [];
    const lost = names(before).filter((name) => !names(after).includes(name));
    const wayOut = `--${flag} replaces the list, while --add-${flag} and --remove-${flag} keep the others`;
    const message = `${vm} loses ${firstFew(lost, NAMED_MAX)} from its ${noun}: ${wayOut}`;
    return lost.length === 0 ? [] : { code: dropping, message };
  });
}
