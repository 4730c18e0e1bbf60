/** Planted bugs of live migrations. */

import { goingOn } from './activities.ts';
import { bug, type Mutation } from './mutation.ts';

const LIVE = { workload: 'live', profile: 'calm', hosts: 3, durationMs: 60_000, budget: 80 } as const;

/** The planted bugs of live migrations. */
export const LIVE_MUTATIONS: readonly Mutation[] = [
  bug('receiver-not-paused', 'a receiver starts without -S', LIVE, {
    find: "['-S', '-incoming', 'defer']",
    replace: "['-incoming', 'defer']",
  }),
  bug(
    'source-resumes-late',
    'a source that has let go sends cont after a timeout',
    { ...LIVE, profile: 'one-by-one' },
    {
      find: "failed(turn, vm, move, 'the hand-over to the new host timed out')",
      replace: 'resumeStep(turn, vm, move.index)',
    },
  ),
  bug('source-resumes-at-restart', 'a restarted source sends cont without the log', LIVE, {
    find: "if (phase === 'broken') return failed(turn, vm, move, problem);",
    replace: "if (phase === 'broken') return resumeStep(turn, vm, move.index);",
  }),
  bug('hand-over-without-word', "a target asks for the guest without the source's word", LIVE, {
    find: "if (transfer.phase === 'copying' && process !== undefined) return {};\n  if (transfer.phase === 'whole' &&",
    replace:
      "if (transfer.phase === 'copying' && !transfer.progress && process) return {};\n  if (transfer.phase !== 'broken' &&",
  }),
  bug('hand-over-after-restart', 'a restarted target takes its receiver for whole', LIVE, {
    find: "if (transfer.phase === 'whole' && process",
    replace: 'if (process',
  }),
  bug('target-resumes-early', 'a target sends cont before it has applied the hand-over', LIVE, {
    find: "return { report: { type: 'vmHandedOver',",
    replace: "return { ...resumeStep(turn, vm, move.index), report: { type: 'vmHandedOver',",
  }),
  bug(
    'snapshot-during-stream',
    "a snapshot's undo lets a guest go on during its move",
    LIVE,
    goingOn('snapshot', 'stream'),
  ),
  bug('source-restarts-guest', 'a source starts a VM again that may be handed over', LIVE, {
    find: 'if (stream !== undefined) return sourceStep(',
    replace: 'if (stream !== undefined && found?.process) return sourceStep(',
  }),
  bug('source-stays-paused', 'a source forgets its paused guest after a cancelled move', LIVE, {
    find: 'transfer.move !== stream?.index',
    replace: 'transfer.move === epoch',
  }),
  bug('live-source-dropped-early', 'the old volumes go before the guest has run with the new ones', LIVE, {
    find: 'streamOf(vm)?.targetId === hostId || isArriving(vm)',
    replace: 'streamOf(vm)?.targetId === hostId',
  }),
  bug('stream-stops-guest', 'a source stops its guest as for an offline migration', LIVE, {
    find: 'if (move.live !== undefined) return beginStream(',
    replace: 'if (move.live === null) return beginStream(',
  }),
  bug('receiver-without-lease', 'the target of a live migration keeps no lease for its receiver', LIVE, {
    find: 'isFenced(vm.spec) && moveOf(vm)?.live !== undefined',
    replace: 'false',
  }),
  bug('plan-ignores-features', 'hosts with one processor id count as equal', LIVE, {
    find: 'missingFlags(booted, there);',
    replace: '[];',
  }),
  bug('receiver-shows-more', 'a receiver gives its guest all features of the new host', LIVE, {
    find: '...surplusOf(booted, here).filter((flag) => isNameable(flag, spec)),',
    replace: '',
  }),
  bug('hardware-not-passed', "a host does not tell its driver a VM's revision", LIVE, {
    find: '...(vm.hardware === undefined ? {} : { hardware: vm.hardware }),',
    replace: '',
  }),
  bug('hardware-upgraded-unasked', 'a VM gets the newest revision when its spec stops naming one', LIVE, {
    find: 'hardware: spec.source.hardware ?? NEWEST_HARDWARE',
    replace: 'hardware: NEWEST_HARDWARE',
  }),
];
