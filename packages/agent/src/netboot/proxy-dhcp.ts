/**
 * Runs dnsmasq as a DHCP proxy beside the network's own DHCP server. It assigns no addresses, and only tells machines
 * where to get iPXE and n3xd's boot script.
 */

import { once } from 'node:events';
import { execPiped, Tail } from '../base/exec.ts';
import { inlineScript } from '../base/inline-script.ts';
import type { NetbootConfig } from '../config/config.ts';

const SCRIPT = inlineScript(new URL('./proxy-dhcp.sh', import.meta.url));
const START_TIMEOUT_MS = 30_000;
/** The builds of iPXE, by the client's architecture (IANA's Processor Architecture Types). */
export const IPXE_FILES = { 0: 'undionly.kpxe', 7: 'snponly.efi', 9: 'snponly.efi', 11: 'arm64.efi' } as const;
/** The same for firmware that boots over HTTP. */
const HTTP_BOOT_FILES = { 16: IPXE_FILES[7], 19: IPXE_FILES[11] };

/**
 * Returns the options of dnsmasq. They list no individual machines, because a change would need a restart, which would
 * break a boot in progress.
 */
export function proxyOptions(config: NetbootConfig, address: string, url: string): string[] {
  return [
    ...[
      'conf-file=/dev/null',
      'keep-in-foreground',
      'pid-file',
      'leasefile-ro',
      'log-facility=-',
      'user=nobody',
      'port=0',
    ],
    ...[`interface=${config.interface}`, 'except-interface=lo', 'bind-dynamic', `dhcp-range=${address},proxy`],
    ...[
      'enable-tftp',
      `tftp-root=${config.ipxe}`,
      'dhcp-pxe-vendor=PXEClient,HTTPClient',
      'dhcp-userclass=set:ipxe,iPXE',
    ],
    ...Object.entries(IPXE_FILES).map(([type, file]) => `pxe-service=tag:!ipxe,${type},n3x,${file}`),
    ...Object.entries(HTTP_BOOT_FILES).flatMap(([type, file]) => [
      `dhcp-match=set:http${type},option:client-arch,${type}`,
      `dhcp-boot=tag:http${type},tag:!ipxe,${url}/ipxe/${file}`,
    ]),
    // Without the address at its end, iPXE on a BIOS ignores the answer.
    `dhcp-boot=tag:ipxe,${url}/boot.ipxe,,${address}`,
  ].map((option) => `--${option}`);
}

/** A running dnsmasq. */
export interface ProxyDhcp {
  isRunning(): boolean;
  stop(): Promise<void>;
}

/** Starts dnsmasq, and resolves once it listens. Rejects with a line of its stderr if it exits first. */
export async function startProxyDhcp(options: readonly string[]): Promise<ProxyDhcp> {
  const child = execPiped([...SCRIPT, ...options]);
  const stderr = new Tail(1024);
  const started = Promise.withResolvers<boolean>();
  const ended = once(child, 'close').then(
    () => false,
    () => false,
  );
  child.stdin.on('error', () => undefined);
  child.stderr.on('data', (chunk: Buffer) => {
    stderr.add(chunk);
    if (chunk.includes('started, version')) started.resolve(true);
  });
  using _timer = setTimeout(() => child.kill('SIGKILL'), START_TIMEOUT_MS);
  if (!(await Promise.race([started.promise, ended])))
    throw new Error(stderr.text().trim().split('\n')[0] || 'dnsmasq did not start');
  return {
    isRunning: () => child.exitCode === null && child.signalCode === null,
    async stop() {
      child.kill('SIGKILL');
      await ended;
    },
  };
}
