/** Prints situations, with their actions as commands. */
import type { Remedy, Situation } from '@n3x/core/api/situation-schemas';
import { printable } from '../sdk/texts/printable.ts';
import { copyTime, nextText, REMEDIES, situationGroups } from '../sdk/texts/situation-text.ts';
import type { Paint } from '../terminal/terminal.ts';

type Field = readonly [string, string];

const TONES = { info: 'faint', warning: 'busy', error: 'bad' } as const;

/** An action that a later n3xd knows is left out. */
function remedyFields({ name, target, copyAtMs }: Remedy, nowMs: number): Field[] {
  if (!(name in REMEDIES)) return [];
  const [label, verb, rest] = REMEDIES[name];
  // The host that runs alone is the one on which the command runs.
  const command = ['n3xctl', verb, name !== 'runAlone' && target, rest].filter(Boolean).join(' ');
  const loss = name === 'acceptLoss' && copyAtMs ? ` (loses the writes since ${copyTime(copyAtMs, nowMs)})` : '';
  return [[label, printable(`${command}${name === 'runAlone' ? ' (only if all other hosts are off)' : loss}`)]];
}

/** The fields that lead `cluster status`, `host show` and `vm show` in an outage. */
export function situationFields(situations: readonly Situation[] = [], paint: Paint, nowMs: number): Field[] {
  return situationGroups(situations).flatMap(({ lead, all }) =>
    all.flatMap((one): Field[] => {
      const next = printable(nextText(one, nowMs));
      const first = paint(TONES[one.severity], `${printable(one.fact)}. ${next}`.trim());
      return [
        one === lead ? ['Situation', first] : ['Also', next],
        ['Detail', printable(one.detail ?? '')],
        ...one.actions.flatMap((action) => remedyFields(action, nowMs)),
      ];
    }),
  );
}
