/** Creates, controls and deletes the VMs of a cluster test. */
import type { VmCreateRequest, VmView } from '@n3x/core/api/schemas';
import { ERROR_CODES, N3xError } from '@n3x/core/base/errors';
import { ROOT_VOLUME } from '@n3x/core/model/vm/boot-limits';
import { type Context, WAIT_TIMEOUT_MS } from '../../invocation/context.ts';
import { Deadline } from '../../sdk/client/deadline.ts';
import { waitForMove } from '../../wait/move-wait.ts';
import { pollWithProgress } from '../../wait/poll.ts';
import { stateText } from '../../wait/vm-goal.ts';
import { waitForVm } from '../../wait/vm-wait.ts';
import { uploadImage } from '../image/upload.ts';
import { GuestConsole } from './guest-console.ts';
import type { GuestImage } from './guest-image.ts';
import { localTestName, testName } from './names.ts';
import { isClusterError } from './results.ts';

type Spec = VmCreateRequest['spec'];

/** The lowest priority, so that a test preempts no VM. */
export const TEST_PRIORITY = -1000;
/** The volume that the guest writes to. */
export const DATA_VOLUME = 'data';
const MEMORY_MIB = 256;
const ROOT_MIB = 64;
const DATA_MIB = 32;
/** Time in ms for the deletion of a VM between two checks. The clean-up at the end waits longer. */
const DISCARD_MS = 30_000;

const ENDED_PHASES: readonly VmView['phase'][] = ['stopped', 'failed', 'lost'];

/** Where a test guest runs. */
export interface GuestLocation {
  readonly host: string;
  readonly pool: string;
  readonly network?: string;
}

/** A VM of the test. Each wait has the time limit of the current check. */
export class Guest {
  /** Its last known state. */
  vm: VmView;
  /** Time in ms from its last start until it was ready. */
  bootMs = 0;
  readonly #context: Context;
  readonly #console: GuestConsole;

  constructor(context: Context, vm: VmView) {
    this.vm = vm;
    this.#context = context;
    this.#console = new GuestConsole(context, vm.name);
  }

  get #deadline(): Deadline {
    return this.#context.deadline(WAIT_TIMEOUT_MS);
  }

  /** The parameters of requests about it. */
  get params(): { readonly name: string } {
    return { name: this.vm.name };
  }

  /** Sends a request that `guest-init.sh` defines, and returns the answer split into words. */
  ask(request: string, deadline = this.#deadline): Promise<string[]> {
    return this.#console.ask(request, deadline, () => this.#throwIfEnded());
  }

  /** The first word of the answer. */
  async askWord(request: string): Promise<string> {
    const [word = ''] = await this.ask(request);
    return word;
  }

  /** Waits until the guest is ready, and records the boot time. `vm` is the VM as the start request returned it. */
  async boots(vm: VmView): Promise<void> {
    const began = performance.now();
    this.vm = await waitForVm(this.#context, { goal: 'running', vm, deadline: this.#deadline });
    this.bootMs = Math.round(performance.now() - began);
  }

  /** Starts it, and waits until it is ready. */
  async start(): Promise<void> {
    await this.boots((await this.#context.call('startVm', { params: this.params })).vm);
  }

  /** Shuts it down. */
  async stop(): Promise<void> {
    this.closeConsole();
    const { vm } = await this.#context.call('stopVm', { params: this.params });
    this.vm = await waitForVm(this.#context, { goal: 'stopped', vm, deadline: this.#deadline });
  }

  /**
   * Waits until the guest's DRBD volumes are in sync, and returns their second host. Undefined without such volumes.
   */
  async peer(): Promise<string | undefined> {
    const peers = () => (this.vm.volumes ?? []).flatMap(({ mirror }) => mirror?.peer ?? []);
    const waitStatus = () => ({ what: 'its mirrors to be in sync', show: 'n3xctl volume list' });
    await pollWithProgress(this.#context, this.#deadline, waitStatus, async () => {
      this.vm = await this.#context.call('getVm', { params: this.params });
      return peers().every(({ inSync }) => inSync) || undefined;
    });
    return peers()[0]?.host;
  }

  /** Migrates the guest, live if possible. Returns the reason if it migrated offline, and otherwise undefined. */
  async migrate(host: string): Promise<string | undefined> {
    this.closeConsole();
    const { vm } = await this.#context.call('migrateVm', {
      params: this.params,
      body: { host },
      named: ['ReplicasEnd'],
    });
    const move = vm.moving !== undefined && 'step' in vm.moving ? vm.moving : undefined;
    this.vm = await waitForMove(this.#context, vm, this.#deadline);
    return move?.live === undefined ? (move?.whyCold ?? 'it cannot migrate live') : undefined;
  }

  closeConsole(): void {
    this.#console.close();
  }

  /**
   * Deletes the VM to free its memory. Errors from the cluster are ignored: the final clean-up tries again and reports
   * them.
   */
  async discard(): Promise<void> {
    this.closeConsole();
    if (this.#context.terminal.interrupted.aborted) return;
    const deadline = new Deadline(DISCARD_MS);
    try {
      const { phase } = await this.#context.call('getVm', { deadline, params: this.params });
      const { index } = await this.#context.call('deleteVm', { deadline, params: this.params, query: {} });
      if (phase === 'lost') return;
      await waitForVm(this.#context, { goal: 'gone', vm: { ...this.vm, modifiedIndex: index }, deadline });
    } catch (error) {
      if (!isClusterError(error)) throw error;
    }
  }

  async #throwIfEnded(): Promise<void> {
    const vm = await this.#context.call('getVm', { params: this.params });
    if (ENDED_PHASES.includes(vm.phase)) throw new N3xError(ERROR_CODES.driver, `the guest is ${stateText(vm)}`);
  }
}

function specOf({ pool, network }: GuestLocation, image: string, { firmware }: GuestImage): Spec {
  return {
    memoryMib: MEMORY_MIB,
    priority: TEST_PRIORITY,
    placement: { strategy: 'manual' },
    readyTimeoutSeconds: 3600,
    // A crash must fail the check.
    restart: { policy: 'never' },
    source: {
      kind: 'inline',
      boot: { cloudInit: false, firmware },
      volumes: [
        { name: ROOT_VOLUME, sizeMib: ROOT_MIB, image, pool },
        { name: DATA_VOLUME, sizeMib: DATA_MIB, fsType: 'none', pool },
      ],
      interfaces: network === undefined ? [] : [{ type: 'tap', network }],
    },
  };
}

/** Makes the VMs of one test. */
export class Guests {
  readonly #context: Context;
  readonly #imageFile: GuestImage | undefined;
  readonly #all: Guest[] = [];
  readonly #imageNumber: number;
  #lastNumber: number;
  #hasImage = false;

  /**
   * Without `imageFile`, only NixOS guests can be created. An earlier test may have left names with numbers up to
   * `lastNumber`.
   */
  constructor(context: Context, imageFile: GuestImage | undefined, lastNumber: number) {
    this.#imageNumber = lastNumber + 1;
    this.#lastNumber = lastNumber;
    this.#context = context;
    this.#imageFile = imageFile;
  }

  /** A name that no VM of this test has. */
  nextName(): string {
    this.#lastNumber += 1;
    return testName(this.#lastNumber);
  }

  /** Wraps an existing VM as a guest of this test. */
  adopt(vm: VmView): Guest {
    const guest = new Guest(this.#context, vm);
    this.#all.push(guest);
    return guest;
  }

  /** Boots a test guest. `overrides` replaces parts of its spec. */
  async boot(place: GuestLocation, overrides: Partial<Spec> = {}): Promise<Guest> {
    if (this.#imageFile === undefined) throw new N3xError(ERROR_CODES.internal, 'the test guest has no image');
    const image = { name: testName(this.#imageNumber), from: this.#imageFile.path };
    // `spares: false` gives the image to other hosts only when a VM needs it there.
    if (!this.#hasImage) await uploadImage(this.#context, { ...image, format: 'raw', spares: false });
    this.#hasImage = true;
    const spec = { ...specOf(place, localTestName(this.#imageNumber), this.#imageFile), ...overrides };
    const guest = await this.#create({ name: this.nextName(), spec, power: 'stopped' });
    return await this.#placeAndBoot(guest, place.host, () => guest.start());
  }

  /** Boots a VM whose spec has manual placement. */
  async bootOn(host: string, request: VmCreateRequest): Promise<Guest> {
    const guest = await this.#create(request);
    return await this.#placeAndBoot(guest, host, () => guest.boots(guest.vm));
  }

  /** Closes all consoles. */
  closeConsoles(): void {
    for (const guest of this.#all) guest.closeConsole();
  }

  async #create(body: VmCreateRequest): Promise<Guest> {
    return this.adopt((await this.#context.call('createVm', { body })).vm);
  }

  /**
   * Places the guest on `host` and boots it, or deletes it on failure. Manual placement fails at once, with a reason,
   * if the host does not fit. A VM whose spec names its host would wait instead, and could not migrate.
   */
  async #placeAndBoot(guest: Guest, host: string, boot: () => Promise<void>): Promise<Guest> {
    try {
      guest.vm = (await this.#context.call('placeVm', { params: guest.params, body: { host } })).vm;
      await boot();
      return guest;
    } catch (error) {
      await guest.discard();
      throw error;
    }
  }
}
