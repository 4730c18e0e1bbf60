/** The harms that flags name by themselves, so that their user is not asked again. */
import type { NoteCode } from '@n3x/core/model/note';
import { textsOf } from './vm-flags.ts';

/** The harms that the flags of `vm update` name: they remove an item by its name, or empty a list. */
export function harmsNamedByUpdate(flags: object): NoteCode[] {
  const has = (name: string) => textsOf(flags, name).length > 0;
  const isEmptied = (name: string) => textsOf(flags, name).includes('none');
  const replaces = (name: string) => has(name) && !isEmptied(name);
  const dropsLabels = has('removeLabel') || isEmptied('label');
  const dropsNics = has('removeNet') || isEmptied('net');
  const named: NoteCode[] = dropsLabels ? ['BackupsEnd'] : [];
  // Rules end with a label or with a NIC, so neither list may be replaced.
  if ((dropsLabels || dropsNics) && !replaces('label') && !replaces('net')) named.push('RulesEnd');
  return named;
}
