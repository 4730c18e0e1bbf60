/** The WebSocket to the console or screen of a VM, or for the upload of an image. */
import { CONSOLE_UPGRADE, operationPath, SCREEN_UPGRADE } from '@n3x/cli/sdk/operations/operations';
import type { ErrorBody } from '@n3x/core/base/errors';
import { UPLOAD_UPGRADE } from '@n3x/core/model/image/image-names';
import { session } from './session.ts';

const PROTOCOLS = { openVmConsole: CONSOLE_UPGRADE, openVmScreen: SCREEN_UPGRADE, openImageUpload: UPLOAD_UPGRADE };

/**
 * A JSON message from the server. One comes before the guest's first byte, and one with an error may come after the
 * last.
 */
export interface ControlMessage {
  /** Whether the user may type. */
  readonly input?: boolean;
  /** Who else has the console open, separated by commas. */
  readonly others?: string;
  readonly error?: ErrorBody;
}

/** Opens the WebSocket. JSON messages go only to the callback, so other listeners get only the guest's bytes. */
export function guestSocket(
  id: keyof typeof PROTOCOLS,
  name: string,
  onControlMessage: (remark: ControlMessage) => void,
): WebSocket {
  const socket = new WebSocket(`${location.origin.replace('http', 'ws')}${operationPath(id, { name })}`, [
    PROTOCOLS[id],
    session.token,
  ]);
  socket.binaryType = 'arraybuffer';
  socket.addEventListener('message', (event) => {
    if (typeof event.data !== 'string') return;
    event.stopImmediatePropagation();
    onControlMessage(JSON.parse(event.data));
  });
  return socket;
}
