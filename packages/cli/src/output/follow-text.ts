/**
 * Formats follows as text for people. Commit subjects and messages come from whoever can push, so all are made
 * printable.
 */
import type { FollowDetail, FollowView } from '@n3x/core/api/follow-routes';
import type { FollowSettings, Outcome } from '@n3x/core/model/follow/follow';
import { windowText } from '@n3x/core/model/follow/window';
import { formatAge } from '../sdk/texts/age.ts';
import {
  type FollowedHost,
  type FollowedObject,
  hostPendingText,
  objectPendingText,
  openingText,
  rollbackText,
  shortCommit,
  signersText,
} from '../sdk/texts/follow-changes.ts';
import { printable } from '../sdk/texts/printable.ts';
import { checkText } from '../sdk/texts/rollout-check.ts';
import type { Paint } from '../terminal/terminal.ts';
import { commitText, STATE_TONES } from './follow-brief.ts';
import { exactSpan } from './replica-text.ts';
import { type Column, renderFields, renderTable } from './table.ts';

/** The state of a follow, in one line. */
export function followLine({ name, state, message, deployed }: FollowView): string {
  if (state === 'current' && deployed !== null && message === '')
    return `follow ${name}: commit ${commitText(deployed)} is deployed\n`;
  return `follow ${name}: ${state}${message && `: ${printable(message)}`}\n`;
}

function commitCell(commit: string | null | undefined, wide: boolean): string {
  return commit ? (wide ? commit : shortCommit(commit)) : '-';
}

export function followTable(follows: readonly FollowView[], paint: Paint, nowMs: number, wide: boolean): string {
  const columns: Column<FollowView>[] = [
    { head: 'NAME', cell: ({ name }) => name },
    { head: 'STATE', cell: ({ state }) => paint(STATE_TONES[state], state) },
    { head: 'DEPLOYED', cell: ({ deployed }) => commitCell(deployed?.commit, wide) },
    { head: 'SINCE', cell: ({ deployed }) => (deployed ? formatAge(deployed.atMs, nowMs) : '-') },
    { head: 'PENDING', cell: ({ change }) => commitCell(change?.commit, wide) },
    { head: 'BRANCH', cell: ({ settings }) => printable(settings.flake) },
    { head: 'WINDOW', wide: true, cell: ({ settings }) => (settings.window ? windowText(settings.window) : '-') },
    { head: 'KEY', wide: true, cell: ({ key }) => key ?? '-' },
    { head: 'MESSAGE', cell: ({ message }) => printable(message) || '-' },
  ];
  return renderTable(columns, follows, wide);
}

/** Formats the options of a follow's rollouts as command-line flags. */
function rolloutFlagsText({ rollout }: FollowSettings): string {
  const span = (seconds: number | undefined) => seconds && exactSpan(seconds);
  const flags = [
    ...Object.entries(rollout.select ?? {}).map(([key, value]) => ['select', `${key}=${value}`]),
    ['canary', rollout.canary],
    ['max-unavailable', rollout.maxUnavailable],
    ['soak', span(rollout.soakSeconds)],
    ...(rollout.checks ?? []).map((check) => ['health', checkText(check)]),
    ['host-timeout', span(rollout.timeoutSeconds)],
    ['drain', span(rollout.drainSeconds)],
    ['offline', rollout.offline],
    ['lock', rollout.lock],
    ['lock-slots', rollout.lockSlots],
  ];
  return printable(flags.flatMap(([flag, value]) => (value === undefined ? [] : `--${flag} ${value}`)).join(' '));
}

function fieldsText(follow: FollowDetail, paint: Paint, nowMs: number): string {
  const { name, state, message, settings, deployed, change, approval, opening } = follow;
  const { window } = settings;
  const drifted = [...follow.hosts, ...follow.objects].filter(({ drift }) => drift !== null).length;
  return renderFields([
    ['Name', name],
    ['Branch', printable(settings.flake)],
    ['State', `${paint(STATE_TONES[state], state)}${message && `: ${printable(message)}`}`],
    ['Deployed', deployed ? `${commitText(deployed)}, ${formatAge(deployed.atMs, nowMs)} ago` : 'no commit yet'],
    ['Pending', change ? `${commitText(change)}, for ${formatAge(change.sinceMs, nowMs)}` : undefined],
    ['Rollout', change?.rollout ?? undefined],
    ['Approve it', approval ? `n3xctl follow approve ${name} --commit ${shortCommit(approval.commit)}` : undefined],
    ['Drift', drifted === 0 ? undefined : paint('busy', `${drifted} of the hosts and objects below`)],
    [
      'Window',
      window
        ? `${windowText(window)}${opening ? `, ${openingText(opening, nowMs)}` : ''}`
        : 'none, so reboots and restarts do not wait',
    ],
    ['A failure', rollbackText(settings)],
    ['Signers', printable(signersText(settings))],
    ['Key', follow.key ?? paint('bad', 'revoked')],
    [
      'Timing',
      `fetches every ${exactSpan(settings.intervalSeconds)}; a step may take ${exactSpan(settings.stepSeconds)}`,
    ],
    ['Hosts', settings.skipsHosts && 'are left alone'],
    ['Options', rolloutFlagsText(settings)],
    ['Objects', settings.take && 'are taken over, if they were made by hand or by another collection'],
  ]);
}

/** Everything about one follow. */
export function followDetails(follow: FollowDetail, paint: Paint, nowMs: number, wide: boolean): string {
  const commitColumns = <Row extends FollowedHost | FollowedObject>(pending: (row: Row) => string): Column<Row>[] => [
    { head: 'COMMIT', cell: ({ commit }) => commitCell(commit, wide) },
    { head: 'PENDING', cell: (row) => printable(pending(row)) || '-' },
    { head: 'DRIFT', cell: ({ drift }) => (drift === null ? '-' : paint('busy', printable(drift))) },
  ];
  const hosts: Column<FollowedHost>[] = [{ head: 'HOST', cell: ({ name }) => name }, ...commitColumns(hostPendingText)];
  const objects: Column<FollowedObject>[] = [
    { head: 'OBJECT', cell: ({ kind, name }) => `${kind}/${name}` },
    { head: 'COLLECTION', cell: ({ collection }) => collection },
    ...commitColumns(objectPendingText),
  ];
  const outcomes: Column<Outcome>[] = [
    { head: 'COMMIT', cell: ({ commit }) => commitCell(commit, wide) },
    {
      head: 'RESULT',
      cell: ({ result }) => paint(result === 'deployed' ? 'good' : result === 'replaced' ? 'faint' : 'bad', result),
    },
    { head: 'AGE', cell: ({ atMs }) => formatAge(atMs, nowMs) },
    { head: 'SUBJECT', cell: ({ subject }) => printable(subject) },
    { head: 'MESSAGE', cell: ({ message }) => printable(message) || '-' },
  ];
  const lags = [...follow.hosts.map((one) => ({ ...one, kind: 'host' })), ...follow.objects].flatMap(
    ({ kind, name, behind }) => (behind ? { kind, name, ...behind } : []),
  );
  const behind: Column<(typeof lags)[number]>[] = [
    { head: 'BEHIND', cell: ({ kind, name }) => `${kind}/${name}` },
    { head: 'FOR', cell: ({ sinceMs }) => formatAge(sinceMs, nowMs) },
    { head: 'WHY', cell: ({ message }) => printable(message) },
  ];
  const notes: Column<NonNullable<FollowDetail['notes']>[number]>[] = [
    { head: 'COMMIT', cell: ({ commit }) => commitCell(commit, wide) },
    { head: 'OBJECT', cell: ({ kind, name }) => `${kind}/${name}` },
    { head: 'NOTE', cell: ({ message }) => printable(message) },
  ];
  const table = <Row>(columns: Column<Row>[], rows: readonly Row[]) =>
    rows.length === 0 ? '' : `\n${renderTable(columns, rows, wide)}`;
  return [
    fieldsText(follow, paint, nowMs),
    table(hosts, follow.hosts),
    table(objects, follow.objects),
    table(behind, [...lags, ...(follow.unreached ?? [])]),
    table(notes, follow.notes ?? []),
    table(outcomes, follow.outcomes.toReversed()),
  ].join('');
}
