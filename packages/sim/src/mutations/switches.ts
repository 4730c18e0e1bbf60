/** Planted bugs of updates without a reboot. */

import { goingOn } from './activities.ts';
import { bug, type Mutation } from './mutation.ts';

const SWITCHES = { workload: 'switches', profile: 'calm', hosts: 3, durationMs: 60_000, budget: 20 } as const;

/** The planted bugs of switches. */
export const SWITCH_MUTATIONS: readonly Mutation[] = [
  bug('kept-before-verdict', 'a host cancels the timer of a guest without the log', SWITCHES, {
    find: "return vm.revision?.state !== 'pending';",
    replace: 'return true;',
  }),
  bug('good-switch-not-kept', 'a new update comes before the confirmation of the last one', SWITCHES, {
    find: "past.generation === generation)?.outcome === 'ready';",
    replace: 'past.generation === generation) === null;',
  }),
  bug('switch-ignores-units', 'a switch passes although a unit has newly failed', SWITCHES, {
    find: 'newlyFailedText(units.failed, units.failedBefore)',
    replace: 'newlyFailedText(units.failed, units.failed)',
  }),
  bug('switch-blames-old-units', 'a unit that had failed before fails a switch', SWITCHES, {
    find: 'newlyFailedText(units.failed, units.failedBefore)',
    replace: 'newlyFailedText(units.failed, [])',
  }),
  bug('reboot-ignores-units', 'a reboot passes although a unit has newly failed', SWITCHES, {
    find: 'newlyFailedText(units.failed, before);',
    replace: 'newlyFailedText(before, before);',
  }),
  bug('reboot-unexplained', 'a host reboots a guest that cannot switch without a word', SWITCHES, {
    find: "return beforeReboot(turn, last.problem ?? 'its guest has refused the switch');",
    replace: 'return undefined;',
  }),
  bug('booted-counts-as-active', 'a rollback to the booted runner changes nothing in a switched guest', SWITCHES, {
    find: 'const active = lastSwitch?.runner ?? bootedRunner;',
    replace: 'const active = currentRunner === bootedRunner ? bootedRunner : (lastSwitch?.runner ?? bootedRunner);',
  }),
  bug('history-names-booted', 'the history has the booted runner for a build that was switched to', SWITCHES, {
    find: 'const active = activeRunner(vm.status);',
    replace: 'const active = vm.status.bootedRunner;',
  }),
  bug('receiver-boots-current', 'the receiver of a switched guest starts its present build', SWITCHES, {
    find: 'copies: Object.fromEntries(copies), ...bootedOf(vm) }',
    replace: 'copies: Object.fromEntries(copies) }',
  }),
  bug(
    'migrates-during-switch',
    'a guest migrates live before it has cancelled its timer',
    { ...SWITCHES, budget: 100 },
    goingOn('liveMigration', 'switch'),
  ),
];
