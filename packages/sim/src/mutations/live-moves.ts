/** Planted bugs of live moves. */

import type { Mutation } from './mutation.ts';

function bug(name: string, summary: string, find: string, replace: string): Mutation {
  const search = { workload: 'live', profile: 'calm', hosts: 3, durationMs: 60_000, budget: 80 };
  return { name, summary, ...search, rewrites: [{ find, replace }] };
}

/** The planted bugs of live moves. */
export const LIVE_MUTATIONS: readonly Mutation[] = [
  bug('receiver-not-paused', 'a receiver starts without -S', "['-S', '-incoming', 'defer']", "['-incoming', 'defer']"),
  bug(
    'source-resumes-late',
    'a source that has let go sends cont after a timeout',
    "failed(turn, vm, move, 'the hand-over did not come in time')",
    'resumeStep(turn, vm, move.index)',
  ),
  bug(
    'source-resumes-at-restart',
    'a restarted source sends cont without the log',
    "if (phase === 'broken') return failed(turn, vm, move, problem);",
    "if (phase === 'broken') return resumeStep(turn, vm, move.index);",
  ),
  bug(
    'hand-over-without-word',
    "a target asks for the guest without the source's word",
    "if (transfer.phase === 'copying' && process !== undefined) return {};\n  if (transfer.phase === 'whole' &&",
    "if (transfer.phase === 'copying' && !transfer.progress && process) return {};\n  if (transfer.phase !== 'broken' &&",
  ),
  bug(
    'hand-over-after-restart',
    'a restarted target takes its receiver for whole',
    "if (transfer.phase === 'whole' && process",
    'if (process',
  ),
  bug(
    'target-resumes-early',
    'a target sends cont before it has applied the hand-over',
    "return { report: { type: 'vmHandedOver',",
    "return { ...resumeStep(turn, vm, move.index), report: { type: 'vmHandedOver',",
  ),
  bug(
    'snapshot-during-stream',
    "a snapshot's undo lets a guest go on during its move",
    'isLeaving(vm) || streamOf(vm) !== undefined || ',
    'isLeaving(vm) || ',
  ),
  bug(
    'source-restarts-guest',
    'a source starts a VM again that may be handed over',
    'if (stream !== undefined) return sourceStep(',
    'if (stream !== undefined && found?.process) return sourceStep(',
  ),
  bug(
    'source-stays-paused',
    'a source forgets its paused guest after a cancelled move',
    'transfer.move !== stream?.index',
    'transfer.move === epoch',
  ),
  bug(
    'live-source-dropped-early',
    'the old volumes go before the guest has run with the new ones',
    'streamOf(vm)?.targetId === hostId || isArriving(vm)',
    'streamOf(vm)?.targetId === hostId',
  ),
  bug(
    'stream-stops-guest',
    'a source stops its guest as for a cold move',
    'if (move.live !== undefined) return beginStream(',
    'if (move.live === null) return beginStream(',
  ),
  bug(
    'receiver-without-lease',
    'the target of a live move keeps no lease for its receiver',
    'isFenced(vm.spec) && moveOf(vm)?.live !== undefined',
    'false',
  ),
  bug('plan-ignores-features', 'hosts with one processor id count as equal', 'missingFlags(booted, there);', '[];'),
  bug(
    'receiver-shows-more',
    'a receiver gives its guest all features of the new host',
    '...surplusOf(booted, here).filter((flag) => isNameable(flag, spec)),',
    '',
  ),
  bug(
    'hardware-not-passed',
    "a host does not tell its driver a VM's revision",
    '...(vm.hardware === undefined ? {} : { hardware: vm.hardware }),',
    '',
  ),
  bug(
    'hardware-upgraded-unasked',
    'a VM gets the newest revision when its spec stops naming one',
    'hardware: spec.source.hardware ?? NEWEST_HARDWARE',
    'hardware: NEWEST_HARDWARE',
  ),
];
