/** The part of `make-data.ts` that needs a release with command format 6. Each step returns the files to keep. */
import { once } from 'node:events';
import { cp, readFile, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { basename, join } from 'node:path';
import { testPort } from '@n3x/agent/transport/test-port';
import type { Host } from '../e2e/cluster.ts';
import { HEAD, Workspace } from '../e2e/tofu/workspace.ts';
import { hardwareOf, TOFU_FILES } from './used-host.ts';

/** A disk whose boot sector says on the serial port that it is ready. */
function bootDisk(): Buffer {
  const text = '\nn3x-guest-ready\n';
  const code = [
    [0xfa, 0xfc], // cli; cld
    [0x31, 0xc0, 0x8e, 0xd8], // xor ax, ax; mov ds, ax
    [0xbe, 0x14, 0x7c], // mov si, text
    [0xb9, text.length, 0x00], // mov cx, length
    [0xba, 0xf8, 0x03], // mov dx, COM1
    [0xf3, 0x6e], // rep outsb
    [0xf4, 0xeb, 0xfd], // hlt, for ever
  ].flat();
  const disk = Buffer.alloc(1_048_576);
  disk.set(code);
  disk.write(text, code.length);
  disk.writeUInt16LE(0xaa55, 510);
  return disk;
}

/** Adds the image `sector`, and the protected VM `whole`, which boots from it once. */
export async function addImageVm(host: Host, ctl: (line: string) => Promise<string>): Promise<string[]> {
  const file = (name: string): string => join(host.directory, name);
  await writeFile(file('sector.raw'), bootDisk());
  await ctl(`image create sector ${file('sector.raw')} --raw --wait`);
  const machine = '--firmware bios --memory 64M --disk 256M --no-ssh --ready console:n3x-guest-ready --stop-timeout 1s';
  await ctl(`vm create whole --image sector ${machine} --wait --timeout 400s`);
  await writeFile(file('hardware.json'), JSON.stringify(await hardwareOf(host, 'whole')));
  const { bootedRunner = '' } = (await host.vm('whole')).status;
  await cp(bootedRunner, file(`runner/${basename(bootedRunner).replace(/^\w+-/, '')}`), { recursive: true });
  await ctl('vm stop whole --wait --timeout 400s');
  await ctl('vm protect whole');
  return ['runner', 'hardware.json'];
}

/** Lets tofu create one resource of each type in the project `infra`, with the provider in `n3xctl`. */
export async function addTofuResources(host: Host, n3xctl: string): Promise<string[]> {
  const port = await testPort();
  await using images = createServer((_request, response) => response.end(bootDisk()));
  await once(images.listen(port, '127.0.0.1'), 'listening');
  const all = await readFile(join(import.meta.dirname, '../e2e/tofu/all.tf'), 'utf8');
  const configuration = HEAD + all.replace('"shop"', '"infra"').replace('"local"', '"vault"');
  const tofu = await Workspace.create(host.directory, { N3X_SOCKET: host.socket }, configuration, n3xctl);
  await tofu.write('terraform.tfvars', `n = 1\npassword = "protects nothing"\nimages = "http://127.0.0.1:${port}"\n`);
  await tofu.ok('apply');
  for (const name of TOFU_FILES) await cp(join(tofu.directory, name), join(host.directory, 'tofu', name));
  return ['tofu'];
}
