/**
 * Checks images. Every copy on a host, new volume and CD-ROM has the content that the log records for its image. After
 * the faults, every image has enough copies, and no host has other image files.
 */
import type { ClusterState } from '@n3x/core/machine/state/state';
import { volumeOf } from '@n3x/core/machine/volume/volume-of';
import { volumeSpecs } from '@n3x/core/machine/volume/volumes';
import { IMAGE_HOLDERS, type Image, imageNameFor } from '@n3x/core/model/image/image';
import { specImages } from '@n3x/core/model/image/image-uses';
import type { ObjectChange } from '@n3x/core/model/object';
import type { Vm } from '@n3x/core/model/vm/vm';
import type { Ports } from '@n3x/core/ports/ports';
import type { VolumeAction } from '@n3x/core/ports/volumes';
import { Violation } from '../world/observer.ts';
import { rule } from '../world/rule.ts';
import type { SimulatedHost } from '../world/simulated-host.ts';
import { IMAGE_MIB, type SimulatedImages } from '../world/simulated-images.ts';
import type { World } from '../world/world.ts';
import { wrongKeys } from './guest-keys.ts';

export const IMAGE_CONTENT = rule('image-content', {
  summary: 'copies, new volumes and CD-ROMs have the content that the log records for their image',
  promise: 'Holders, new volumes and CD-ROMs have the whole content of their image.',
  broken: 'A host did not wait for the image, or kept another download. Look at its reports about that image.',
  shows: ['clients', 'applies'],
});

/** The rules about images. */
export class ImageChecker {
  readonly counts = {
    imagesMade: 0,
    imagesFromVms: 0,
    imagesFailed: 0,
    imagesCopied: 0,
    volumesFromImages: 0,
    startsWithCdrom: 0,
  };
  readonly #world: () => World;
  readonly #images: SimulatedImages;
  /** The id of the snapshot from which each pending image of a VM is being made, by image name. */
  readonly #origins = new Map<string, string>();

  constructor(world: () => World, images: SimulatedImages) {
    this.#world = world;
    this.#images = images;
  }

  /** Wraps the ports of a daemon, so that each new volume and each start of a VM is checked. */
  watch(host: SimulatedHost, ports: Ports): Ports {
    const { volumes, driver } = ports;
    const perform: typeof driver.perform = (token, action) => {
      // The filter leaves out all volumes, so only the images of the CD-ROMs remain.
      for (const { ref } of action.type === 'start' ? specImages(action.vm.spec, () => false) : []) {
        const image = host.loop?.state.table('image').get(ref);
        if (image === undefined) continue;
        if (!this.#hasImage(host, image))
          throw new Violation(IMAGE_CONTENT, `${host.name} starts a VM without its CD-ROM ${ref}`);
        this.counts.startsWithCdrom += 1;
      }
      driver.perform(token, action);
    };
    return {
      ...ports,
      driver: { ...driver, perform },
      volumes: {
        perform: (token, action) => {
          if (action.type === 'create') this.#checkCreate(host, action);
          volumes.perform(token, action);
        },
      },
    };
  }

  #hasImage(host: SimulatedHost, { id, content }: Image): boolean {
    return content !== undefined && this.#images.of(host).get(id)?.content?.digest === content.digest;
  }

  /**
   * Checks that a host which creates a volume from an image has the right image, and that the volume is large enough.
   */
  #checkCreate(host: SimulatedHost, { volume, image: id }: Extract<VolumeAction, { type: 'create' }>): void {
    const state = host.loop?.state;
    const vm = state && volumeOf(state, volume.uid)?.vm;
    const ref = vm && volumeSpecs(vm.spec).find(({ name }) => name === volume.name)?.image;
    if (vm === undefined || ref === undefined) return;
    const image = state?.table('image').get(imageNameFor(vm.name, ref));
    if (image === undefined || image.id !== id || !this.#hasImage(host, image) || volume.sizeMib < IMAGE_MIB) {
      throw new Violation(
        IMAGE_CONTENT,
        `${host.name} creates ${volume.name} of ${vm.name} without all of its image ${ref}`,
      );
    }
    this.counts.volumesFromImages += 1;
  }

  /** Checks that each host which the log newly lists with a complete copy of an image really has it. */
  applied(changes: readonly ObjectChange[]): void {
    this.#checkOrigins(changes);
    for (const { object, before } of changes) {
      if (object?.kind !== 'image' || before?.kind !== 'image') continue;
      if (object.failure !== undefined) this.counts.imagesFailed += 1;
      for (const { hostId, isWhole } of object.copies) {
        const host = this.#world().hostById(hostId);
        if (!isWhole || !host || before.copies.some((one) => one.hostId === hostId && one.isWhole)) continue;
        if (!this.#hasImage(host, object))
          throw new Violation(IMAGE_CONTENT, `${host.name} counts as a holder of ${object.name}, but is none`);
        this.counts[before.content === undefined ? 'imagesMade' : 'imagesCopied'] += 1;
      }
    }
  }

  /**
   * Checks that an image of a VM is made from its snapshot, and that the snapshot stays until the image is finished.
   */
  #checkOrigins(changes: readonly ObjectChange[]): void {
    for (const { name, object, before } of changes) {
      if (before?.kind === 'image') this.#origins.delete(name);
      if (object?.kind !== 'image') continue;
      if (object.origin !== undefined) this.#origins.set(name, object.origin.snapshot);
      if (before?.kind !== 'image' || before.origin === undefined || object.content === undefined) continue;
      // `moment` says when the data of an image from a VM was taken.
      if (object.moment === undefined) throw new Violation(IMAGE_CONTENT, `image ${name} is made without its snapshot`);
      this.counts.imagesFromVms += 1;
    }
    for (const { object, before } of changes) {
      if (before?.kind === 'snapshot' && !object && [...this.#origins.values()].includes(before.id))
        throw new Violation(IMAGE_CONTENT, `snapshot ${before.id} is deleted while an image is made from it`);
    }
  }

  /** Describes the first image, file or VM that has not settled after the faults, or returns undefined. */
  whyNotSettled(state: ClusterState): string | undefined {
    const living = this.#world().hosts.filter(({ id, isRetired }) => !isRetired && state.host(id) !== undefined);
    const images = [...state.table('image').all()].filter(({ failure }) => failure === undefined);
    for (const image of images) {
      if (image.content === undefined) return `image ${image.name} is still pending`;
      const holders = living.filter((host) => this.#hasImage(host, image));
      const listed = image.copies.filter(({ isWhole }) => isWhole).map(({ hostId }) => hostId);
      const wrong = living.find((host) => holders.includes(host) !== listed.includes(host.id));
      if (wrong !== undefined) return `the log is wrong about image ${image.name} on ${wrong.name}`;
      // Count the copies that the log lists, including those on dead hosts, because these are replaced only after
      // longer than a run lasts. An image without `spares` needs only one copy.
      const wanted = image.spares === false ? 1 : Math.min(IMAGE_HOLDERS, living.length);
      if (holders.length > 0 && listed.length < wanted)
        return `image ${image.name} has ${listed.length} of ${wanted} copies`;
    }
    for (const host of living) {
      const isWanted = (id: string) =>
        images.some((one) => one.id === id && one.copies.some((on) => on.hostId === host.id));
      const leftoverId = [...this.#images.of(host).keys()].find((id) => !isWanted(id));
      if (leftoverId !== undefined) return `${host.name} still has files of image ${leftoverId}`;
    }
    // Only images take snapshots in these workloads.
    const [snapshot] = [
      ...state.table('snapshot').all(),
      ...living.flatMap(({ volumes }) => [...volumes.disk.snapshots.values()]),
    ];
    if (snapshot !== undefined) return `snapshot ${snapshot.id} has outlived the making of its image`;
    const usable = images.filter((image) => living.some((host) => this.#hasImage(host, image))).map(({ name }) => name);
    const couldRun = ({ name, spec }: Vm): boolean =>
      specImages(spec).every(
        ({ ref, volume }) => usable.includes(imageNameFor(name, ref)) && (volume?.sizeMib ?? IMAGE_MIB) >= IMAGE_MIB,
      );
    for (const vm of [...state.vms()].filter(couldRun)) {
      const microVm = living.find(({ id }) => id === vm.assignment?.hostId)?.driver.vms.get(vm.name);
      const wanted = specImages(vm.spec, () => false).map(
        ({ ref }) => state.table('image').get(imageNameFor(vm.name, ref))?.id,
      );
      if (microVm?.process !== undefined && (microVm.cdroms ?? []).join('') !== wanted.join(''))
        return `VM ${vm.name} runs with other CD-ROMs than its spec has`;
      const keys = wrongKeys(vm, microVm);
      if (keys !== undefined) return keys;
    }
    const blockedVm = [...state.vms()].find((vm) => lacksImage(vm) && couldRun(vm));
    return blockedVm && `VM ${blockedVm.name} says that it cannot have its images, but it can`;
  }
}

/** Whether a VM says that it cannot start because of an image. */
export function lacksImage({ status: { phase, reason } }: Vm): boolean {
  return phase === 'failed' && (reason === 'ImageMissing' || reason === 'ImageUnfit');
}
