/**
 * Runs the live migrations of a host. A transfer is this host's side of one, as sender or receiver. The code for the
 * two sides loads on demand.
 */

import type { Duplex } from 'node:stream';
import { describeError } from '@n3x/core/base/errors';
import { EMULATED, START_ARGUMENTS } from '@n3x/core/model/move/live';
import type { DriverAction, DriverVm, ObservedVm } from '@n3x/core/ports/driver';
import type { JournalPort } from '@n3x/core/ports/journal';
import { type Incoming, isMigrationUnderWay, type LiveAction, type Transfer } from '@n3x/core/ports/live';
import { cpuValue } from '@n3x/core/runner/cpu';
import { emulatedMemoryKib, startArguments } from '@n3x/core/runner/start-arguments';
import { readFile } from '../../../base/disk.ts';
import { DriverFailure } from '../../../base/failure.ts';
import { unlessGone } from '../../../base/files.ts';
import { discard } from '../../../base/guarded-files.ts';
import { readProcess } from '../../../base/process-identity.ts';
import { pause } from '../../../base/waiting.ts';
import type { Layout } from '../../microvm/layout.ts';
import { readLive, updateLive } from '../../microvm/live-file.ts';
import type { Marker } from '../../microvm/marker.ts';
import { ChangeLog, SAVED_FILE } from '../../storage/changes/change-log.ts';
import type { LiveLink } from '../../storage/copy/range-frames.ts';
import { logReceived } from '../../storage/copy/range-receiver.ts';
import type { VolumeDriver } from '../../storage/volume-driver.ts';
import type { IncomingCopy } from '../../storage/volumes/incoming-copy.ts';
import { consoleEnd } from '../console/console.ts';
import type { Supervisor } from '../supervise/supervisor.ts';
import { type Guest, type LiveCluster, Session } from './session.ts';

/** Time in ms to wait for the end of a killed process. */
const KILL_MS = 5_000;
/** Matches a runner that asks for the host's CPU model. Any other runner has a model that its user chose. */
const HOST_CPU = /cpu(?:'? '?|=)host\b/;

/** What transfers need of the microVM driver. */
export interface TransfersContext {
  readonly layout: Layout;
  readonly volumes: Pick<VolumeDriver, 'store' | 'attach' | 'observe'>;
  readonly journal: JournalPort;
  supervisorOf(marker: Marker): Supervisor;
  cluster(): LiveCluster | undefined;
  /** Called when the state of a transfer has changed. */
  onChange(): void;
}

type Start = Extract<DriverAction, { type: 'start' }>;
type LinkHandler = ((link: Duplex) => void) | undefined;

/**
 * The transfers of a host. Calls for one VM must be serialised with its other actions. They reject with a
 * `DriverFailure` or a system error.
 */
export class Transfers {
  readonly #context: TransfersContext;
  readonly #sessions = new Map<string, Session>();
  readonly #senders = new WeakMap<Session, { readonly targetId: number; take(purpose: string): LinkHandler }>();
  #isClosed = false;

  constructor(context: TransfersContext) {
    this.#context = context;
  }

  /** Adds what this daemon knows of its transfer to an observed VM. */
  withTransfer(vm: ObservedVm): ObservedVm {
    const transfer = this.#sessions.get(vm.name)?.transfer;
    return transfer !== undefined && transfer.move === vm.transfer?.move ? { ...vm, transfer } : vm;
  }

  /** Returns the handler for a link that another host opens. Only the target of a running transfer gets one. */
  linkHandler(hostId: number, { vm, move, purpose }: LiveLink): LinkHandler {
    const session = this.#sessions.get(vm);
    const sender = session?.transfer.move === move ? this.#senders.get(session) : undefined;
    return sender?.targetId === hostId ? sender.take(purpose) : undefined;
  }

  /**
   * The first step of a VM's start: writes the runner's extra arguments, and records the boot state and any incoming
   * transfer. The boot state is the virtual hardware that a guest boots with, which the target of a live migration must
   * reproduce.
   */
  async prepareStart(start: Start, runner: string, marker: Marker): Promise<void> {
    const { vm, bootState: wanted, incoming } = start;
    const { layout } = this.#context;
    await this.#endSession(vm.name);
    const script = await readFile(`${runner}/bin/microvm-run`, 'utf8');
    const takesArguments = script.includes(START_ARGUMENTS);
    if (vm.spec.cpu !== undefined && !takesArguments) {
      const advice = 'update it with --rebuild, and leave microvm.extraArgsScript to n3x';
      throw new DriverFailure('Unsupported', `the build of ${vm.name} cannot take --cpu: ${advice}`, false);
    }
    const takesCpu = takesArguments && (vm.spec.cpu !== undefined || HOST_CPU.test(script));
    // Only a runner that reads the extra arguments and has no memory backend can migrate live, so only it gets a boot
    // state.
    let bootState = takesArguments && !script.includes('memory-backend') ? wanted : undefined;
    if (incoming === undefined && bootState !== undefined) {
      // At a normal start, keep the CPU model only if the runner lets n3x set it. A guest without KVM gets a memory
      // size that QEMU can migrate.
      const { processor } = bootState;
      const memoryKib = emulatedMemoryKib(marker.evaluated?.memoryMib ?? vm.spec.memoryMib);
      bootState = { ...(takesCpu ? bootState : { processor }), ...(processor === EMULATED && { memoryKib }) };
    }
    if (incoming !== undefined && bootState === undefined)
      throw new DriverFailure('Unsupported', 'its runner cannot receive a live migration', false);
    if (incoming !== undefined) this.#begin(vm.name, vm.epoch, 'receiver');
    // The transfer is recorded on disk as `broken`, which is what it would be after a restart of n3xd.
    await updateLive(layout, vm.name, {
      bootState,
      transfer: incoming && { move: vm.epoch, side: 'receiver', phase: 'broken' },
    });
    const cpu = takesCpu && start.cpu ? cpuValue(start.cpu.booted, vm.spec, start.cpu.here) : undefined;
    await this.#writeArguments(vm.name, [
      ...(cpu === undefined ? [] : ['-cpu', cpu]),
      ...(bootState === undefined ? [] : startArguments(bootState, incoming !== undefined)),
    ]);
  }

  async #writeArguments(name: string, args: readonly string[]): Promise<void> {
    const { layout } = this.#context;
    if (args.length === 0) await discard(layout.path(name, START_ARGUMENTS));
    else await layout.writeFile(name, START_ARGUMENTS, `${args.join(' ')}\n`);
  }

  /**
   * Starts a receiving QEMU with `start`, and receives the guest in the background. A failure is reported in the VM's
   * transfer.
   */
  async receive(vm: DriverVm, { sourceId }: Incoming, start: () => Promise<IncomingCopy[]>): Promise<void> {
    const { journal, volumes } = this.#context;
    const session = this.#sessions.get(vm.name) ?? this.#begin(vm.name, vm.epoch, 'receiver');
    const fail = async (error: unknown): Promise<void> => {
      session.end(error);
      const qemuError = await this.#qemuErrorText(vm).catch(() => '');
      this.#reportBroken(vm.name, session, qemuError);
      await this.#kill(vm).catch((cause: unknown) => this.#logUndoFailure(vm.name, cause));
    };
    try {
      const { receive } = await import('./receiver.ts');
      const cluster = this.#cluster();
      const copies = await start();
      const guest = await this.#requireGuest(vm);
      const source = cluster.source(sourceId);
      const prepare = () => Promise.all([cluster.connectTaps(), volumes.observe()]);
      session.done = receive(
        {
          guest,
          cluster: volumes.store.cluster,
          volumes: vm.volumes ?? [],
          copies,
          source,
          prepare,
          onCompared: (volume, ...how) => logReceived(journal, { volume, from: source.name }, ...how),
        },
        session,
      ).catch(fail);
    } catch (error) {
      await fail(error);
    }
  }

  /**
   * Performs the action `send`: starts to send the guest in the background. After a failure, the guest resumes here.
   */
  async send(action: Extract<LiveAction, { type: 'send' }>): Promise<void> {
    const {
      layout,
      volumes: { store },
    } = this.#context;
    const { name, move, targetId, volumes } = action;
    if (isMigrationUnderWay((await readLive(layout, name)).transfer)) return;
    const { send, takeBack } = await import('./sender.ts');
    const { Sending } = await import('./sending.ts');
    const guest = await this.#requireGuest(action);
    const { source, hasQuorum, pace } = this.#cluster();
    // The transfer is recorded on disk as `broken`, which is what it would be after a restart of n3xd.
    await updateLive(layout, name, { transfer: { move, side: 'sender', phase: 'broken' } });
    const session = this.#begin(name, move, 'sender');
    const to = source(targetId).name;
    const mibPerSecond = action.mibPerSecond ?? pace.mibPerSecond;
    const sending = new Sending(
      {
        guest,
        directory: layout.directory(name),
        to,
        volumes,
        store,
        mibPerSecond,
        hasQuorum,
        own: (path) => layout.own(path),
      },
      session,
    );
    this.#senders.set(session, { targetId, take: (purpose) => sending.linkHandler(purpose) });
    session.done = send(sending).catch(async (error: unknown) => {
      session.end(error);
      this.#reportBroken(name, session);
      // The source has not released the guest, so no other host can get it, and resuming it here needs no quorum.
      await takeBack(guest).catch((cause: unknown) => this.#logUndoFailure(name, cause));
    });
  }

  /**
   * Performs the action `resume`, which ends a transfer. The receiver takes the guest over, and the sender takes it
   * back.
   */
  async resume(action: Extract<LiveAction, { type: 'resume' }>): Promise<void> {
    const { layout } = this.#context;
    const { name, uid, move } = action;
    const [{ transfer }, { run }] = await Promise.all([readLive(layout, name), layout.managed(name, uid)]);
    // Check the process directly. The supervisor would take longer, and the guest is paused meanwhile.
    const pid = run?.pid != null && (await readProcess(run.pid))?.startTicks === run.startTicks ? run.pid : undefined;
    if (transfer?.move !== move || !isMigrationUnderWay(transfer) || pid === undefined) return;
    if (transfer.side === 'receiver') return await this.#arrive({ name, pid }, action);
    await this.#endSession(name);
    await (await import('./sender.ts')).takeBack({ name, pid });
    await updateLive(layout, name, { transfer: undefined });
  }

  /** Resumes a received guest, and turns its copies into this host's volumes. */
  async #arrive(guest: Guest, action: Extract<LiveAction, { type: 'resume' }>): Promise<void> {
    const { layout, volumes } = this.#context;
    const { name, move, isReady } = action;
    const session = this.#sessions.get(name);
    session?.end('it has arrived');
    const acceptVolumes = async (): Promise<void> => {
      for (const volume of action.volumes) if (volume.mirror === undefined) await volumes.store.accept(volume, move);
      await volumes.attach({ ...action, epoch: move }, (image) => layout.path(name, image));
    };
    // QEMU may reopen its images on resume. After a long pause or a restart of n3xd, their links may still point to
    // where the copies were, so accept and relink them first. Otherwise that is left until the guest runs.
    const pausedAtMs = session?.pausedAtMs;
    if (pausedAtMs === undefined || performance.now() - pausedAtMs > KILL_MS) await acceptVolumes();
    const { openMoveSocket, resumeMoved } = await import('./qemu.ts');
    using qemu = await openMoveSocket(guest);
    const atMs = await resumeMoved(qemu);
    await acceptVolumes();
    // Without its marks, the next backup and replica compare all data.
    if (session !== undefined) {
      await this.#keepMarks(action, session).catch((error: unknown) =>
        this.#context.journal.log('warn', 'microvm.marksNotKept', { vm: name, message: describeError(error) }),
      );
    }
    await discard(layout.path(name, START_ARGUMENTS));
    await layout.updateMarkerEvenIfFull(name, (marker) => ({
      ...marker,
      run: marker.run && { ...marker.run, readySeen: isReady },
    }));
    await updateLive(layout, name, { transfer: { move, side: 'receiver', phase: 'resumed' } });
    await volumes.observe();
    session?.tell({ phase: 'resumed', pauseMs: pausedAtMs && Math.round(atMs - pausedAtMs) });
  }

  async #keepMarks({ name, volumes }: Extract<LiveAction, { type: 'resume' }>, session: Session): Promise<void> {
    const saved = this.#context.layout.path(name, SAVED_FILE);
    for (const volume of volumes) {
      const marks = session.marks.get(volume.uid)?.();
      const found = marks && (await this.#context.volumes.store.find(volume));
      if (found) await new ChangeLog(found.directory).replace({ state: session.arrivalState, marks, saved });
    }
    session.marks.clear();
  }

  /**
   * Runs the `stop` of a VM. If a transfer is under way, its process may be paused, so it is killed first. That is not
   * reported to users as a crash.
   */
  async stop(vm: Pick<DriverVm, 'name' | 'uid'>, stop: () => Promise<void>): Promise<void> {
    const { layout } = this.#context;
    if (isMigrationUnderWay((await readLive(layout, vm.name)).transfer)) await this.#kill(vm);
    await this.#endSession(vm.name);
    await stop();
    await updateLive(layout, vm.name, {
      bootState: undefined,
      transfer: undefined,
      io: undefined,
      unserved: undefined,
    });
  }

  /** Aborts all transfers, because the daemon ends. It waits a moment for guests to resume. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const waiting = new AbortController();
    const ends = [...this.#sessions.keys()].map((name) => this.#endSession(name, 'n3xd was stopped'));
    await Promise.race([Promise.all(ends), pause(KILL_MS, waiting.signal)]);
    waiting.abort();
  }

  #begin(name: string, move: number, side: Transfer['side']): Session {
    const session = new Session(move, side, () => this.#context.onChange());
    this.#sessions.set(name, session);
    if (this.#isClosed) session.end('n3xd was stopped');
    return session;
  }

  /** Ends a VM's session, waits for its work, and removes it. */
  async #endSession(name: string, why = 'the move has ended'): Promise<void> {
    const session = this.#sessions.get(name);
    session?.end(why);
    await session?.done;
    this.#sessions.delete(name);
  }

  #reportBroken(vm: string, session: Session, more = ''): void {
    const problem = `${session.problem}${more}`;
    this.#context.journal.log('warn', 'microvm.transferBroken', { vm, side: session.transfer.side, message: problem });
    session.tell({ phase: 'broken', problem });
  }

  /** Logs a failed clean-up, only at debug level: the loop repeats the clean-up when the move has ended. */
  #logUndoFailure(vm: string, error: unknown): void {
    this.#context.journal.log('debug', 'microvm.transferNotUndone', { vm, message: describeError(error) });
  }

  #cluster(): LiveCluster {
    const cluster = this.#context.cluster();
    if (cluster === undefined) throw new DriverFailure('HostError', 'this host belongs to no cluster', true);
    return cluster;
  }

  async #pid({ name, uid }: Pick<DriverVm, 'name' | 'uid'>): Promise<number | undefined> {
    const marker = await this.#context.layout.managed(name, uid);
    return (await this.#context.supervisorOf(marker).inspect(name, marker))?.pid;
  }

  async #requireGuest(vm: Pick<DriverVm, 'name' | 'uid'>): Promise<Guest> {
    const pid = await this.#pid(vm);
    if (pid === undefined) throw new DriverFailure('HostError', 'its QEMU has ended', true);
    return { name: vm.name, pid };
  }

  /**
   * Returns QEMU's error message from a receiver's console, in parentheses, or an empty string. That console holds only
   * QEMU's own output, and is removed with the receiver.
   */
  async #qemuErrorText({ name }: DriverVm): Promise<string> {
    const text = await consoleEnd(this.#context.layout.directory(name), 0);
    const [, errorText] = /^\S+: (?!warning:)(.+)$/m.exec(text) ?? [];
    // After a broken link, QEMU only complains about the end of its stream, with EIO.
    return errorText === undefined || /: -5$|Input\/output error/.test(errorText.trim()) ? '' : ` (${errorText})`;
  }

  async #kill(vm: Pick<DriverVm, 'name' | 'uid'>): Promise<void> {
    const pid = await this.#pid(vm);
    if (pid === undefined) return;
    // Mark the run as stopping, so that the kill does not count as a crash.
    await this.#context.layout.updateMarkerEvenIfFull(vm.name, (marker) => ({
      ...marker,
      run: marker.run && { ...marker.run, stopping: true },
    }));
    await unlessGone(Promise.resolve().then(() => process.kill(pid, 'SIGKILL')));
    const limit = AbortSignal.timeout(KILL_MS);
    while (!limit.aborted && (await this.#pid(vm)) !== undefined) await pause(50, limit);
  }
}
