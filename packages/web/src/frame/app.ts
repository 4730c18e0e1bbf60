/** The layout around every page. It chooses the page for the current URL. */
import { h } from 'preact';
import { useErrorBoundary, useLayoutEffect, useMemo, useRef } from 'preact/hooks';
import { address } from '../live/address.ts';
import { useCell } from '../live/cell.ts';
import { situations } from '../live/cluster.ts';
import { outage } from '../live/connection.ts';
import { command, ctl } from '../parts/command.ts';
import { ConsentDialog } from '../parts/consent.ts';
import { closeDialog, Overlays } from '../parts/dialog.ts';
import { box, notice, type View } from '../parts/elements.ts';
import { empty, failure, page } from '../parts/page.ts';
import { Situations } from '../parts/situations.ts';
import { Menu } from './menu.ts';
import { mayOpen, SECTIONS, type Section } from './sections.ts';
import { StatusBar } from './strip.ts';

/** Shows a banner when the page may be out of date: no cluster, no session, no connection or no quorum. */
function StatusBanner(): View {
  const problem = useCell(outage);
  const { data, problem: unread } = useCell(situations);
  const items = useMemo(() => data?.items.filter(({ kind }) => kind === 'cluster') ?? [], [data]);
  if (problem?.code === 'N3X_NOT_INITIALISED')
    return notice('warn', 'Create a cluster, or join one', command(ctl('cluster init')));
  if (problem?.code === 'N3X_UNAUTHENTICATED') return notice('bad', 'Your session has ended', problem.message);
  // Without a quorum, a host soon stops trusting logins, because it would not learn of a revocation.
  if (problem?.code === 'N3X_NO_QUORUM' || unread?.code === 'N3X_NO_QUORUM')
    return [
      items.length > 0
        ? h(Situations, { items: items.map((one) => ({ ...one, actions: [] })) })
        : notice('bad', 'No quorum'),
      box('remark', 'Until the quorum is back, this host accepts no logins, and the page shows the last known state.'),
    ];
  if (problem !== undefined)
    return notice('bad', 'Offline: the web UI shows the last known state, and tries to connect again', problem.message);
  return items.length > 0 && h(Situations, { items });
}

/** Renders the page of a section or of its object `name`, or else an error page. */
function Content({ section, name }: { section: Section | undefined; name: string }): View {
  const [error]: [unknown, unknown] = useErrorBoundary(reportError);
  const errorPage = (title: string, verb: string, why: View) => page({ title, command: ctl(verb) }, box('card', why));
  if (error !== undefined)
    return errorPage(
      'Error',
      'version',
      empty('The web UI cannot show this', `Check that n3xctl and n3xd have the same version. ${error}`),
    );
  if (section !== undefined && !mayOpen(section))
    return errorPage(
      section.title,
      'whoami',
      failure({
        code: 'N3X_FORBIDDEN',
        message: section.governs
          ? 'This page needs the role admin or owner.'
          : 'This page needs a role in the whole cluster. Your roles apply to projects.',
      }),
    );
  if (section !== undefined && name === '') return h(section.page, null);
  if (section?.detail !== undefined) return h(section.detail, { name });
  return errorPage('Not found', 'ui --help', empty('There is no such page', 'Choose one from the menu.'));
}

/** The whole page. */
export function App(): View {
  const { pathname } = useCell(address);
  const [, first = '', name = ''] = pathname.split('/');
  const section = SECTIONS.find(({ path }) => path === `/${first}`);
  const main = useRef<HTMLElement>(null);
  // After a change of the page, a screen reader continues at the new content.
  useLayoutEffect(
    () => () => {
      closeDialog();
      main.current?.focus({ preventScroll: true });
      scrollTo(0, 0);
    },
    [pathname],
  );
  return [
    box(
      'frame',
      h(Menu, { current: section }),
      h(
        'main',
        { ref: main, tabIndex: -1 },
        h('div', { class: 'alarm', role: 'alert' }, h(StatusBanner, null)),
        h(Content, { key: pathname, section, name }),
      ),
      h(StatusBar, null),
    ),
    h(Overlays, null),
    h(ConsentDialog, null),
  ];
}
