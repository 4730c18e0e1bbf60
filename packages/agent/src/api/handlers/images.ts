/** Handlers that list, create, upload and delete images. */
import { PassThrough } from 'node:stream';
import type { RouteResult } from '@n3x/core/api/routes';
import { N3xError } from '@n3x/core/base/errors';
import { poolFor } from '@n3x/core/machine/image/places';
import type { ClusterState } from '@n3x/core/machine/state/state';
import type { ImageSource } from '@n3x/core/model/image/image';
import { noteFields } from '@n3x/core/model/note';
import { projectOf } from '@n3x/core/model/vm/vm-name';
import { notesOn } from '@n3x/core/notes/notes';
import { imageView } from '../../views/image-view.ts';
import type { Call } from '../calls/call.ts';
import { checkCatalogue } from '../calls/catalogue.ts';
import { knownHost, knownObject, knownProject } from '../calls/unknown-object.ts';
import { snapshotIdOf } from './snapshots.ts';
import type { HostUpgrade } from './upgrade.ts';

/** `GET /v1/images` */
function listImages(call: Call<'listImages'>): Promise<RouteResult<'listImages'>> {
  const { project } = call.query;
  return call.list(call.query, (state) => {
    if (project !== undefined) knownProject(state, project);
    return [...state.table('image').all()]
      .filter(({ name }) => (project === undefined || projectOf(name) === project) && call.caller.sees('image', name))
      .map((image) => imageView(state, image));
  });
}

/** `GET /v1/images/:name` */
async function getImage(call: Call<'getImage'>): Promise<RouteResult<'getImage'>> {
  const state = await call.stateFor(call.query.consistency);
  return imageView(state, knownObject(state, 'image', call.params.name));
}

/**
 * Returns the id of the host that should make an image; undefined if the leader may choose. It prefers the host that
 * got the request, because an upload is fastest there.
 */
function chooseImageHost({ body, backend }: Call<'createImage'>, state: ClusterState): number | undefined {
  const { host, pool, source } = body;
  if (host !== undefined) return knownHost(state, host).id;
  if (source.type === 'vm') return undefined;
  if (source.type !== 'upload' && pool === undefined) return undefined;
  const local = knownHost(state, backend.local().name);
  // Take the first reachable host that has a pool with enough space. If a pool was named, it must be that one.
  const fitting = [local, ...state.hosts()].find((one) => {
    const found = one.reachable ? poolFor(state, one, {}, pool) : undefined;
    return found !== undefined && found === (pool ?? found);
  });
  return (fitting ?? local).id;
}

async function withSnapshotId(call: Call<'createImage'>, source: ImageSource): Promise<ImageSource> {
  if (source.type !== 'vm' || source.snapshot === undefined) return source;
  return { ...source, snapshot: await snapshotIdOf(call, source.vm, source.snapshot) };
}

/** `PUT /v1/images/:name` */
async function createImage(call: Call<'createImage'>): Promise<RouteResult<'createImage'>> {
  const { name } = call.params;
  const { host: _, pool, ...asked } = call.body;
  const request = { ...asked, source: await withSnapshotId(call, asked.source) };
  if (request.source.type === 'catalogue') checkCatalogue(request.source.entry);
  const before = await call.stateFor('linearizable');
  // A retry through a different host would choose a different host for the image, and so send a different command. So a
  // retry reuses the first result.
  const earlier = before.request(call.options().requestId)?.result;
  // An image's id contains the log index of the command that created it.
  const isRetry = earlier?.ok === true && before.table('image').get(name)?.id === `i${earlier.index}-0`;
  const on = chooseImageHost(call, before);
  const command = { type: 'imageCreate', name, request, ...(on && { on }), ...(pool && { pool }) } as const;
  const { changed, index } = isRetry ? earlier : await call.command(command);
  const state = await call.stateAt(index);
  const image = knownObject(state, 'image', name);
  return { image: imageView(state, image), changed, index, ...noteFields(notesOn(state, undefined, image)) };
}

/** `DELETE /v1/images/:name` */
function deleteImage(call: Call<'deleteImage'>): Promise<RouteResult<'deleteImage'>> {
  return call.change({ type: 'imageDelete', ...call.params, ...call.query });
}

/** `GET /v1/images/:name/upload` */
export const UPLOAD: HostUpgrade = {
  operation: 'openImageUpload',
  what: 'an upload',
  halfOpen: true,
  locate: (backend, state, name, isForwarded) => {
    const { id, source, content, failure, copies } = knownObject(state, 'image', name);
    const host = source.type === 'upload' && content === undefined ? state.host(copies[0]?.hostId) : undefined;
    const isHere = host?.id === backend.local().hostId;
    if (host === undefined || (isForwarded && !isHere)) {
      throw new N3xError(
        'N3X_CONFLICT',
        `image ${name} ${failure ? `has failed: ${failure}` : 'is not waiting for an upload'}`,
      );
    }
    return {
      place: isHere ? { type: 'here', hostId: host.id } : { type: 'there', hostId: host.id, hostName: host.name },
      /** Messages append this to the host's name. */
      role: ', which receives the image',
      open: async () => ({ input: backend.uploads.attach(id), output: new PassThrough() }),
    };
  },
};

/** Handlers for images, by operation id. */
export const IMAGE_HANDLERS = { listImages, getImage, createImage, deleteImage };
