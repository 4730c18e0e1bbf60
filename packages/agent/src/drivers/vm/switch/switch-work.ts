/**
 * Runs one switch, which activates a new NixOS system in a running guest without a reboot. It sends the new system, and
 * then polls the guest until the system is kept, reverted or refused. Until it is kept, the system is on trial, and a
 * timer in the guest can revert it.
 */
import { basename } from 'node:path';
import { backoffDelay } from '@n3x/core/base/backoff';
import { describeError } from '@n3x/core/base/errors';
import { type RunnerSystem, systemToSwitchTo } from '@n3x/core/guest/runner-difference';
import { roughSizeMib } from '@n3x/core/model/quantity';
import type { Probe } from '@n3x/core/model/vm/health';
import type { JournalPort } from '@n3x/core/ports/journal';
import type { SwitchTimes } from '@n3x/core/ports/switch';
import { readProcess } from '../../../base/process-identity.ts';
import type { Slots } from '../../../base/slots.ts';
import { pause } from '../../../base/waiting.ts';
import type { NixOptions } from '../../../nix/nix-calls.ts';
import type { GuestProcess } from '../../guest-agent/port.ts';
import type { Layout } from '../../microvm/layout.ts';
import { readRunnerFiles } from '../../microvm/runner.ts';
import { protectRunner, SWITCHED_MAX, type SwitchRecord } from '../../microvm/switch-file.ts';
import type { Answer } from '../probes/probe.ts';
import { CannotSwitch, type GuestLog, GuestSide } from './guest-side.ts';
import { findClosure, removeUnpacked, sendPaths, sizeOf } from './new-paths.ts';
import { findOpenPorts, lostPortProblem } from './open-ports.ts';

/** Time in ms for everything before the activation. */
const SEND_MS = 900_000;
/**
 * Time in ms that a new daemon waits for a guest's first answer. Only after that does the time limit of the switch
 * count.
 */
const FIRST_ANSWER_MS = 30_000;
/** The first and the maximum pause in ms between two polls of a guest. */
const POLL_MS = [100, 500] as const;
const MIB = 1_048_576;

/** What the switches of a host need. */
export interface SwitchContext {
  readonly layout: Layout;
  readonly journal: Pick<JournalPort, 'log'>;
  nix(): NixOptions;
  probe(guest: GuestProcess, probe: Probe): Promise<Answer>;
  /** The guest's TCP ports that its VM forwards. */
  forwards(guest: GuestProcess): Promise<readonly number[]>;
  /** Asks for a new poll of the host. */
  onChange(name: string): void;
}

/** The progress of an unfinished switch. It is held in memory only, not in the switch's record. */
export interface Progress extends Omit<GuestLog, 'phase'> {
  readonly phase: 'sending' | 'interrupted' | 'unknown' | 'activating' | 'trial';
  /** The message of a failing probe during the trial. */
  readonly probeSaid?: string | undefined;
}

/** An unfinished switch, as the functions of this file read and update it. */
export interface OpenSwitch {
  readonly guest: GuestProcess;
  readonly record: SwitchRecord;
  readonly progress: Progress | undefined;
  /** Fires when another switch has replaced this one, or the guest's process has ended. */
  readonly signal: AbortSignal;
  /** Stores a change in the record. Does nothing once `signal` has fired. */
  note(change: Partial<SwitchRecord>): Promise<void>;
  /** Publishes the progress, without storing it. */
  show(progress: Progress): void;
}

/**
 * Returns the system to switch to, and protects its runner from garbage collection. Throws `CannotSwitch` if the guest
 * cannot switch to it.
 */
async function targetSystem({ layout }: SwitchContext, { guest, record }: OpenSwitch): Promise<RunnerSystem> {
  const booted = await layout.readLink(guest.name, 'booted');
  if (booted === undefined) throw new CannotSwitch('its host does not know which runner it has booted');
  const found = systemToSwitchTo(await readRunnerFiles(booted), await readRunnerFiles(record.runner));
  if (typeof found === 'string') throw new CannotSwitch(found);
  // Decides which earlier runners stay protected. A process in the guest may still use any system since the boot. But a
  // guest with a store disk has its own copies, so then only the last kept runner is needed.
  const isNeeded = (other: string) => found.storeDisk === undefined || other === record.keptRunner;
  if (await protectRunner(layout, guest.name, record.runner, isNeeded)) return found;
  throw new CannotSwitch(`it has reached the limit of ${SWITCHED_MAX} in-place switches since its boot`);
}

/**
 * Prepares the guest for the switch. A guest with a store disk, an image of its own Nix store, also gets the store
 * paths that it lacks. `packing` limits how many guests get paths at once.
 */
async function sendSystem(context: SwitchContext, open: OpenSwitch, times: SwitchTimes, packing: Slots): Promise<void> {
  const { guest, record } = open;
  const signal = AbortSignal.any([open.signal, AbortSignal.timeout(SEND_MS)]);
  const side = new GuestSide(guest, record.id, signal);
  const { system, storeDisk } = await targetSystem(context, open);
  // A system's own path arrives after its dependencies, or with the store disk. So a guest that has this path has all
  // of them, and a switch back skips the slow search for the closure.
  const { missing: lacksSystem } = await side.prepare(system, times, storeDisk === undefined ? [] : [basename(system)]);
  if (storeDisk === undefined || lacksSystem.length === 0) return;
  const directory = context.layout.directory(guest.name);
  await packing.run(async () => {
    try {
      const closure = await findClosure(context.nix(), directory, { system, storeDisk }, signal);
      const { missing, room } = await side.prepare(system, times, closure.names);
      const paths = { ...closure, names: missing };
      const bytes = await sizeOf(paths, signal);
      if (bytes > room) {
        const sizes = `${roughSizeMib(Math.ceil(bytes / MIB))}, and ${roughSizeMib(Math.floor(room / MIB))} are left`;
        throw new CannotSwitch(
          `in-place switches may use at most a tenth of its memory: the new store paths need ${sizes}`,
        );
      }
      const sentBytes = await sendPaths(paths, (part) => side.send(part), signal);
      const counts = { paths: missing.length, closurePaths: closure.names.length, bytes, sentBytes };
      context.journal.log('info', 'microvm.switchSent', { vm: guest.name, ...counts });
    } finally {
      await removeUnpacked(directory);
    }
  }, signal);
}

function portProbe(context: SwitchContext, { guest }: OpenSwitch): (port: number) => Promise<Answer> {
  return (port) => context.probe(guest, { type: 'tcp', port });
}

/**
 * Sends the new system and starts its activation. Returns true if the activation may have begun, or else records the
 * refusal. Rejects if the record cannot be written.
 */
export async function beginSwitch(
  context: SwitchContext,
  open: OpenSwitch,
  action: SwitchTimes & { readonly keepsPorts: boolean },
  packing: Slots,
): Promise<boolean> {
  const { guest, record, signal } = open;
  const side = new GuestSide(guest, record.id, signal);
  try {
    await sendSystem(context, open, action, packing);
    if (action.keepsPorts && record.ports === undefined) {
      const ports = await findOpenPorts(
        await context.forwards(guest),
        await side.listening(),
        portProbe(context, open),
      );
      await open.note({ ports });
    }
    // The record comes first, so that the next daemon asks the guest.
    await open.note({ phase: 'activating', sinceMs: context.layout.markerMs() });
    open.show({ phase: 'activating' });
    await side.begin();
    return true;
  } catch (error) {
    const problem = error instanceof CannotSwitch ? error.message : `its switch did not begin: ${describeError(error)}`;
    await open.note({ phase: 'refused', problem });
    return false;
  }
}

/** Runs the probes in order and then those of the ports, and returns the message of the first that fails. */
async function firstFailure(context: SwitchContext, open: OpenSwitch): Promise<string | undefined> {
  const { guest, record, signal } = open;
  for (const probe of record.probes) {
    const answer = await context.probe(guest, probe);
    if (!answer.ok) return answer.said;
  }
  const { ports } = record;
  if (ports === undefined) return undefined;
  // A guest that does not say otherwise still has its services.
  const listening = () => new GuestSide(guest, record.id, signal).listening().catch(() => ports.others);
  return await lostPortProblem(ports, listening, portProbe(context, open));
}

/**
 * Probes a guest on trial until the probes pass, and publishes the progress. Only the guest's first report and the
 * first probe error are used, so that a guest cannot flood the cluster's log with changing messages.
 */
async function probeTrial(context: SwitchContext, open: OpenSwitch, log: GuestLog): Promise<void> {
  const trialProgress = open.progress?.phase === 'trial' ? open.progress : undefined;
  // A trial without a probe error has already passed its probes.
  if (trialProgress !== undefined && trialProgress.probeSaid === undefined) return;
  const probeError = await firstFailure(context, open);
  if (trialProgress === undefined) await open.note({ sinceMs: context.layout.markerMs() });
  open.show({
    ...(trialProgress ?? log),
    phase: 'trial',
    probeSaid: probeError && (trialProgress?.probeSaid ?? probeError),
  });
}

/**
 * Polls the guest until the switch is decided, and cancels the guest's revert timer once the switch is approved.
 * Rejects like {@link beginSwitch}.
 */
export async function pollSwitch(context: SwitchContext, open: OpenSwitch): Promise<void> {
  const { guest, signal } = open;
  const side = new GuestSide(guest, open.record.id, signal);
  const beganMs = performance.now();
  // The guest may be frozen, or restart its agent. The reconciler limits the time.
  const ignoreFailure = (): undefined => undefined;
  for (let polls = 1; !signal.aborted && (await readProcess(guest.pid)) !== undefined; polls += 1) {
    if (open.record.isApproved === true) await side.keep().catch(ignoreFailure);
    const log = await side.read().catch(ignoreFailure);
    // A guest's claim to have kept the system counts only after approval.
    const phase = log?.phase === 'kept' && open.record.isApproved !== true ? 'trial' : log?.phase;
    if (phase === 'refused' || phase === 'kept' || phase === 'reverted') {
      await open.note({ phase, problem: log?.problem, units: log?.units });
      return;
    }
    if (log !== undefined && phase === 'trial') await probeTrial(context, open, log);
    // A new daemon starts in the phase `unknown`. Leave it at the guest's first answer, or once the wait for that is
    // over.
    else if (
      open.progress?.phase === 'unknown' &&
      (phase !== undefined || performance.now() - beganMs >= FIRST_ANSWER_MS)
    )
      open.show({ phase: phase ?? 'activating' });
    if (open.progress?.phase === 'interrupted') return;
    await pause(backoffDelay(polls, POLL_MS), signal);
  }
}
