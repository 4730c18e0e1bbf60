/** Polls an image until a host has made it. */
import type { ImageView } from '@n3x/core/api/image-routes';
import { ERROR_CODES } from '@n3x/core/base/errors';
import type { Context } from '../invocation/context.ts';
import { CommandFailure } from '../output/error-report.ts';
import { Deadline } from '../sdk/client/deadline.ts';
import { printable } from '../sdk/texts/printable.ts';
import { pollWithProgress } from './poll.ts';

/** Default time limits in ms: for an image, and for deleting one that has failed. */
const IMAGE_TIMEOUT_MS = 24 * 3_600_000;
const DISCARD_TIMEOUT_MS = 3_000;

/**
 * Deletes an image that this command has added. It also works after Ctrl-C. If the deletion fails, it only prints a
 * note.
 */
export async function discardImage(context: Context, { name, id }: Pick<ImageView, 'name' | 'id'>): Promise<void> {
  await context.client
    .call('deleteImage', { deadline: new Deadline(DISCARD_TIMEOUT_MS), params: { name }, query: { id } })
    .catch(() => context.tell(`image ${name} stays listed, see: n3xctl image show ${name}`));
}

/**
 * Returns the image once it is ready. If the image fails, this rejects with the reason, and deletes the image unless a
 * VM waits for it.
 */
export function waitForImage(context: Context, requested: ImageView): Promise<ImageView> {
  const { name, id } = requested;
  const deadline = context.deadline(IMAGE_TIMEOUT_MS);
  let image = requested;
  const waitStatus = () => ({ what: `image ${name} (${printable(image.message)})`, show: `n3xctl image show ${name}` });
  return pollWithProgress(context, deadline, waitStatus, async () => {
    const request = { deadline, signal: context.terminal.interrupted, params: { name }, query: {} };
    image = await context.call('getImage', request);
    if (image.id !== id) throw new CommandFailure(ERROR_CODES.conflict, `image ${name} was replaced meanwhile`);
    if (image.state === 'pending') return undefined;
    if (image.state === 'ready') return image;
    if (image.state === 'failed' && image.neededBy.length === 0) await discardImage(context, image);
    const message = `image ${name} ${image.state === 'failed' ? 'failed: ' : ''}${printable(image.message)}`;
    throw new CommandFailure(ERROR_CODES.driver, message, { details: { name } });
  });
}
