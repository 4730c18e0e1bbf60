/** The WebSocket to the console or screen of a VM. */
import { CONSOLE_UPGRADE, operationPath, SCREEN_UPGRADE } from '@n3x/cli/sdk/operations/operations';
import type { ErrorBody } from '@n3x/core/base/errors';
import { UPLOAD_UPGRADE } from '@n3x/core/model/image/image-names';
import { session } from './session.ts';

const PROTOCOLS = { openVmConsole: CONSOLE_UPGRADE, openVmScreen: SCREEN_UPGRADE, openImageUpload: UPLOAD_UPGRADE };

/**
 * A JSON message from the server. One comes before the guest's first byte, and one with an error may come after the
 * last.
 */
export interface Remark {
  readonly input?: boolean;
  readonly others?: string;
  readonly error?: ErrorBody;
}

/** Opens the WebSocket. Remarks go only to the callback, so other listeners get only the guest's bytes. */
export function guestSocket(id: keyof typeof PROTOCOLS, name: string, onRemark: (remark: Remark) => void): WebSocket {
  const socket = new WebSocket(`${location.origin.replace('http', 'ws')}${operationPath(id, { name })}`, [
    PROTOCOLS[id],
    session.token,
  ]);
  socket.binaryType = 'arraybuffer';
  socket.addEventListener('message', (event) => {
    if (typeof event.data !== 'string') return;
    event.stopImmediatePropagation();
    onRemark(JSON.parse(event.data));
  });
  return socket;
}
