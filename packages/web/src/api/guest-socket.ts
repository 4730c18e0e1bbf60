/** The WebSocket to the console or screen of a VM. */
import { CONSOLE_UPGRADE, operationPath, SCREEN_UPGRADE } from '@n3x/cli/sdk/operations/operations';
import type { ErrorBody } from '@n3x/core/base/errors';
import { UPLOAD_UPGRADE } from '@n3x/core/model/image/image-names';
import { session } from './session.ts';

const PROTOCOLS = { openVmConsole: CONSOLE_UPGRADE, openVmScreen: SCREEN_UPGRADE, openImageUpload: UPLOAD_UPGRADE };

/** What the server says before the guest's first byte, or after its last one. */
export interface Remark {
  readonly input?: boolean;
  readonly others?: string;
  readonly error?: ErrorBody;
}

/** Opens it. Remarks go to `told`, so other listeners get only the guest's bytes. */
export function guestSocket(id: keyof typeof PROTOCOLS, name: string, told: (remark: Remark) => void): WebSocket {
  const socket = new WebSocket(`${location.origin.replace('http', 'ws')}${operationPath(id, { name })}`, [
    PROTOCOLS[id],
    session.token,
  ]);
  socket.binaryType = 'arraybuffer';
  socket.addEventListener('message', (event) => {
    if (typeof event.data !== 'string') return;
    event.stopImmediatePropagation();
    told(JSON.parse(event.data));
  });
  return socket;
}
