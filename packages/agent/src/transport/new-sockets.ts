/** Gives n3xd the new sockets of a TCP listener before libp2p sees them. */
import { Server, type Socket } from 'node:net';
import type { Transport } from '@libp2p/interface';

/** Takes a new socket. `pass` hands it on, immediately or later. */
export type SocketInterceptor = (socket: Socket, pass: (socket: Socket) => void) => void;

/**
 * Wraps a transport factory, so that its TCP listeners give each new socket to `take` first. Listeners of another kind
 * stay as they are.
 */
export function withSocketInterceptor<Components>(
  make: (components: Components) => Transport,
  take: SocketInterceptor,
): (components: Components) => Transport {
  return (components) => {
    const transport = make(components);
    const createListener = transport.createListener.bind(transport);
    transport.createListener = (options) => {
      const listener = createListener(options);
      if ('server' in listener && listener.server instanceof Server) intercept(listener.server, take);
      return listener;
    };
    return transport;
  };
}

function intercept(server: Server, take: SocketInterceptor): void {
  const originalListeners = server.listeners('connection');
  const pass = (socket: Socket): void => {
    if (!server.listening) socket.destroy();
    else for (const listener of originalListeners) Reflect.apply(listener, server, [socket]);
  };
  server.removeAllListeners('connection').on('connection', (socket) => take(socket, pass));
}
