/** Invariants of images. They are written from the rules, independently of `apply`. */
import { imageNameFor } from '../../model/image/image.ts';
import { neededImages } from '../../model/image/image-uses.ts';
import type { ObjectChange } from '../../model/object.ts';
import { projectOf } from '../../model/vm/vm-name.ts';
import { Owners } from '../owners.ts';
import { findProject } from '../project/find.ts';
import { same } from '../state/difference.ts';
import type { ClusterState } from '../state/state.ts';

export function checkImages(state: ClusterState, found: string[]): void {
  const ids = new Owners('image id', found);
  const images = [...state.table('image').all()];
  for (const { name, id, content, failure, copies, source, origin } of images) {
    ids.claim(id, name);
    const wrong = (what: string): void => void found.push(`image ${name} ${what}`);
    if (findProject(state, projectOf(name)) === undefined) wrong('has no project');
    if (new Set(copies.map(({ hostId }) => hostId)).size < copies.length) wrong('is twice on one host');
    if (failure !== undefined && (content !== undefined || copies.length > 0)) wrong('has failed, but has data');
    if (content === undefined && (copies.length > 1 || copies[0]?.isWhole)) wrong('has copies, but no content');
    const needsSnapshot = source.type === 'vm' && content === undefined && failure === undefined;
    if (needsSnapshot !== (origin !== undefined)) wrong(needsSnapshot ? 'has no snapshot' : 'keeps a snapshot');
    if (origin !== undefined && state.indexes.images.madeFrom(origin.snapshot) === undefined) wrong('is not indexed');
    for (const { hostId, pool } of copies) {
      const inPool = images.filter((one) => one.copies.some((copy) => copy.hostId === hostId && copy.pool === pool));
      const mib = inPool.reduce((sum, one) => sum + (one.content?.usedMib ?? 0), 0);
      if (state.indexes.images.mib(hostId, pool) !== mib) wrong(`is counted wrongly on host ${hostId}`);
    }
  }
}

/** Checks that an entry has changed no content, and deleted no image that is needed. */
export function checkImageStep(state: ClusterState, changes: readonly ObjectChange[], found: string[]): void {
  for (const { name, before, object } of changes) {
    if (before?.kind !== 'image') continue;
    if (object?.kind === 'image') {
      // Only a new image in place of one without a complete copy may have other content.
      const mustKeepContent = object.id === before.id || before.copies.some(({ isWhole }) => isWhole);
      if (mustKeepContent && before.content && !same(before.content, object.content))
        found.push(`image ${name} has changed`);
      continue;
    }
    for (const user of [...state.vms(), ...state.table('vmset').all()]) {
      const needs = neededImages(user).some(({ ref }) => imageNameFor(user.name, ref) === name);
      if (needs) found.push(`image ${name} was deleted, but ${user.name} needs it`);
    }
  }
}
