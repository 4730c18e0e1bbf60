/** Checks whether this host has what a channel needs for sending: its files, or `sendmail`. */
import { N3xError } from '@n3x/core/base/errors';
import type { ChannelSettings } from '@n3x/core/model/channel/channel';

/** Why this host could not send, in one line without secrets; undefined if it could. It contacts nobody. */
export async function whyCannotSend(settings: ChannelSettings): Promise<string | undefined> {
  try {
    if (settings.type === 'mail') await (await import('./mail.ts')).findSendmail();
    else await (await import('./endpoint.ts')).endpointOf(settings);
    return undefined;
  } catch (error) {
    if (error instanceof N3xError) return error.message;
    throw error;
  }
}
