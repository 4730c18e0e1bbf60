/** Shows situations, with their actions as buttons. */
import { copyTime, nextText, REMEDIES, situationGroups } from '@n3x/cli/sdk/texts/situation-text';
import type { Remedy, Situation } from '@n3x/core/api/situation-schemas';
import { h } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { call } from '../api/client.ts';
import { type Action, action } from './action.ts';
import { ctl } from './command.ts';
import { age, box, dim, link, notice, prose, type View } from './elements.ts';
import { projectTarget } from './objects.ts';
import { count } from './words.ts';

const TONES = { info: 'quiet', warning: 'warn', error: 'bad' } as const;
/** Maximum number of objects that are shown for one fact. */
const SHOWN_MAX = 6;
/** The actions that only lead to a tab of the VM. */
const TABS: Partial<Record<Remedy['name'], string>> = {
  restore: 'backups',
  buildLog: 'logs&log=build',
  consoleLog: 'logs&log=console',
  explain: 'placement',
};

function requestOf({
  name: remedy,
  target: name,
  copyAtMs,
}: Remedy): Pick<Action, 'needs' | 'target' | 'run'> & { effect: string } {
  const params = { name };
  if (remedy === 'switchOn')
    return { needs: 'host.poweron', effect: '', run: () => call('switchHostOn', { params, body: {} }) };
  if (remedy === 'evacuate') {
    const effect = `The VMs of ${name} start on other hosts as soon as its lease has ended.`;
    return { needs: 'host.drain', effect, run: () => call('drainHost', { params, body: { mode: 'evacuate' } }) };
  }
  if (remedy === 'runAlone') {
    const effect =
      'Make sure that all other hosts are off. If they have a quorum, VMs run twice and may damage their data.';
    return { needs: 'host.alone', effect, run: () => call('runAlone', { body: params }) };
  }
  const loss = copyAtMs
    ? `It loses what it has written since ${copyTime(copyAtMs, Date.now())}`
    : 'It may get old data';
  return {
    needs: 'vm.failover',
    target: { ...projectTarget(name), name },
    effect: `${name} starts on another host. ${loss}. Its old host keeps its disks.`,
    run: () => call('failoverVm', { params, body: { acceptLoss: remedy === 'acceptLoss' } }),
  };
}

function remedyButton(remedy: Remedy): View {
  const { name, target } = remedy;
  const [label, verb, rest = ''] = REMEDIES[name];
  if (name in TABS) return h('a', { class: 'button', href: `/vms/${target}?tab=${TABS[name]}` }, label);
  const { effect, ...request } = requestOf(remedy);
  const line = name === 'runAlone' ? ctl(verb) : `${ctl(verb, target)} ${rest}`.trim();
  const confirm = effect !== '' && {
    confirm: { verb, line, effect, danger: name === 'acceptLoss' || name === 'runAlone' },
  };
  return action({ ...request, ...confirm, label, title: `${label}: ${target}`, about: target, names: [target] });
}

/** With `hasLinks`, each VM gets a link to its page. */
export function Situations({ items, hasLinks }: { items: readonly Situation[]; hasLinks?: boolean }): View {
  // The clock of the browser may differ from the host's, so a countdown starts with its answer.
  const readAtMs = useMemo(Date.now, [items]);
  const [, redraw] = useState(0);
  const isCounting = items.some(({ next }) => next?.inMs !== undefined);
  useEffect(() => {
    const timer = isCounting ? setInterval(() => redraw(Date.now()), 1000) : undefined;
    return () => clearInterval(timer);
  }, [isCounting]);
  const next = (one: Situation) => nextText(one, Date.now(), Date.now() - readAtMs);
  const buttons = ({ kind, name, actions }: Situation) => [
    ...actions.map(remedyButton),
    ...(hasLinks && kind === 'vm' ? [link(`/vms/${name}`, `Open ${name}`)] : []),
  ];
  return situationGroups(items).map(({ lead, all }) =>
    notice(
      TONES[lead.severity],
      `${lead.fact}. ${next(lead)}`.trim(),
      ...all
        .slice(0, SHOWN_MAX)
        .flatMap((one) => [
          one !== lead && one.next && h('strong', null, next(one)),
          one.detail && box('reason', prose(one.detail)),
          buttons(one).length > 0 && box('actions', buttons(one)),
        ]),
      all.length > SHOWN_MAX && link('/vms', `And ${count(all.length - SHOWN_MAX, 'more VM')}`),
      lead.next && lead.sinceMs !== undefined && dim('This began ', age(lead.sinceMs, ' ago')),
    ),
  );
}
