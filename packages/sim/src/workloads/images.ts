/** Simulates images: the hosts' image stores, the rules to check, and users who add, use and delete images. */
import type { Random } from '@n3x/core/base/random';
import type { Command } from '@n3x/core/machine/command';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { QemuFacts } from '@n3x/core/model/host/qemu';
import { type Vm, vmSpecSchema } from '@n3x/core/model/vm/vm';
import { ImageChecker } from '../checkers/images.ts';
import type { Trace } from '../trace/trace.ts';
import { IMAGE_MIB, SimulatedImages } from '../world/simulated-images.ts';
import type { Tampering } from '../world/tampering.ts';
import type { World } from '../world/world.ts';
import { type PickRandom, SimulatedUsers } from './asker.ts';
import type { WorkloadFeature } from './parts.ts';

const QEMU: QemuFacts = { oldest: '7.0', newest: '10.0', firmwares: ['bios'], tpm: false };
const DISK_IMAGES = ['base', 'single', 'upload', 'template'];
/** The names of the images. A name becomes part of the image's URL, which decides how the simulated download ends. */
const IMAGES = [...DISK_IMAGES, 'iso', 'html', 'down', 'other-1', 'other-2', 'template-1', 'template-2'];
const VM_COUNT = 5;

type ImageUserRequest = Extract<
  Command,
  { type: 'imageCreate' | 'imageDelete' | 'vmCreate' | 'vmUpdate' | 'vmDelete' }
>;

/** Returns a command that creates or deletes the image `name`. `on` is the id of the host that receives an upload. */
function imageRequest(state: ClusterState, random: Random, name: string, on: number): ImageUserRequest {
  if (state.table('image').get(name) !== undefined && random.below(3) === 0) return { type: 'imageDelete', name };
  if (name.startsWith('template')) {
    const withDisks = [...state.vms()].filter(({ volumes }) => volumes?.[0]?.created);
    const vm = withDisks[random.below(Math.max(1, withDisks.length))]?.name ?? 'own-1';
    return { type: 'imageCreate', name, request: { source: { type: 'vm', vm } } };
  }
  if (name === 'upload') return { type: 'imageCreate', name, on, request: { source: { type: 'upload' } } };
  const source = { type: 'url', url: `https://images.invalid/${name}` } as const;
  // With `spares: false`, other hosts get the image only when a VM needs it there.
  return { type: 'imageCreate', name, request: { source, ...(['single', 'iso'].includes(name) && { spares: false }) } };
}

function sshKey(number: number): string {
  return `ssh-ed25519 ${String(number).repeat(68)}`;
}

/** Returns an update that ejects or inserts the CD-ROM of a running VM and changes its ssh key. */
function toggleCdrom({ name, spec, status, generation }: Vm): ImageUserRequest[] {
  if (status.phase !== 'running' || spec.source.kind !== 'inline' || spec.source.boot === undefined) return [];
  const boot = { ...spec.source.boot, cdroms: spec.source.boot.cdroms.length === 0 ? ['iso'] : [] };
  const sshKeys = [sshKey(generation % 3)];
  return [{ type: 'vmUpdate', name, spec: { ...spec, source: { ...spec.source, boot, sshKeys } }, rebuild: false }];
}

/**
 * Returns a command that creates, updates or deletes a random VM. Of the VMs, one has a volume too small for its image,
 * one is disposable, and two have a CD-ROM.
 */
function vmRequests(state: ClusterState, random: Random, pick: PickRandom): ImageUserRequest[] {
  const number = random.below(VM_COUNT);
  const name = `own-${number}`;
  const vm = state.vm(name);
  if (vm !== undefined) return random.below(6) === 0 ? [{ type: 'vmDelete', name }] : toggleCdrom(vm);
  const image = pick([...DISK_IMAGES, 'debian/13']);
  const volumes = [{ name: 'root', fsType: 'none', sizeMib: number === 0 ? IMAGE_MIB - 1 : IMAGE_MIB, image }];
  const boot = { firmware: 'bios', cdroms: number > 2 ? ['iso'] : [] };
  const source = { kind: 'inline', boot, sshKeys: [sshKey(0)], volumes: number === 4 ? [] : volumes };
  const spec = vmSpecSchema.parse({ source, memoryMib: 64, ...(number === 1 && { disposable: true }) });
  return [{ type: 'vmCreate', name, uid: `o${random.below(2 ** 30)}`, spec, power: 'running' }];
}

/** What a run needs to exercise and check images. */
export class ImageFeature implements WorkloadFeature {
  readonly checker: ImageChecker;
  readonly #images: SimulatedImages;
  readonly #world: () => World;
  readonly #random: Random;
  /**
   * Whether users also create VMs. This is optional because a VM with volumes never settles on a dead host that nobody
   * removes.
   */
  readonly #hasVms: boolean;
  #users: SimulatedUsers<ImageUserRequest> | undefined;

  constructor(world: () => World, random: Random, hasVms: boolean) {
    this.#hasVms = hasVms;
    this.#world = world;
    this.#random = random.fork('users');
    this.#images = new SimulatedImages(world, random.fork('disks'));
    this.checker = new ImageChecker(world, this.#images);
  }

  /** Connects each daemon to its simulated image store, and makes every host report that it has QEMU. */
  around(planted: Tampering): Tampering {
    return {
      ...this.#images.around(planted, (host, ports) => this.checker.watch(host, ports)),
      input: (host, original) => {
        const input =
          original.type === 'hostInfo' ? { ...original, facts: { ...original.facts, qemu: QEMU } } : original;
        return planted.input?.(host, input) ?? [input];
      },
    };
  }

  whyNotSettled(state: ClusterState): string | undefined {
    return this.checker.whyNotSettled(state);
  }

  start(trace: Trace): void {
    const random = this.#random;
    this.#users = new SimulatedUsers(this.#world(), random, trace, {
      name: 'images',
      pauseMs: 200,
      choose: (state, through, pick) =>
        !this.#hasVms || random.below(2) === 0
          ? [imageRequest(state, random, pick(IMAGES) ?? '', through.id)]
          : vmRequests(state, random, pick),
      text: ({ type, name }) => `asks for ${type} of ${name}`,
    });
    this.#users.start();
  }

  finish(): void {
    this.#users?.finish();
    this.#images.isFlaky = false;
  }
}
