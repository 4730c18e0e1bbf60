/**
 * Passes an open connection to ssh through its `ProxyCommand` (ssh_config(5)). So `vm ssh` can check the connection before ssh starts,
 * and does not need a second one: newer ssh servers block clients that often disconnect without a login.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Duplex } from 'node:stream';
import { shellWord } from '@n3x/core/base/shell-word';

/** The program of the ProxyCommand: connects its standard streams to a socket. */
const PROXY_SCRIPT = [
  'const s=require("node:net").connect({path:process.argv[1],allowHalfOpen:true})',
  's.on("error",()=>process.exit(1)).on("end",()=>process.exit())',
  'process.stdin.pipe(s).pipe(process.stdout)',
].join(';');

/** A connection that waits for ssh. */
export interface SshRelay {
  /** The value of `ProxyCommand`. */
  readonly proxyCommand: string;
  close(): void;
}

/** Quotes a word for a `ProxyCommand`, where ssh expands percent signs and a shell reads the result. */
export function proxyWord(text: string): string {
  return shellWord(text).replaceAll('%', '%%');
}

/** Gives `stream` to the first client of a socket that only the same user can open. */
export async function relay(stream: Duplex): Promise<SshRelay> {
  const directory = mkdtempSync(join(tmpdir(), 'n3x-ssh-'));
  const remove = () => rmSync(directory, { recursive: true, force: true });
  const path = join(directory, 's');
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    server.close();
    remove();
    socket.on('error', () => socket.destroy());
    stream.on('error', () => stream.destroy());
    socket.once('close', () => stream.destroy());
    stream.once('close', () => socket.end());
    stream.once('end', () => socket.end());
    socket.pipe(stream).pipe(socket);
  });
  try {
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(path, resolve);
    });
  } catch (error) {
    remove();
    throw error;
  }
  return {
    proxyCommand: [process.execPath, '-e', PROXY_SCRIPT, path].map(proxyWord).join(' '),
    close: () => {
      server.close();
      remove();
      stream.destroy();
    },
  };
}
