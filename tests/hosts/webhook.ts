/** A channel of a lab, whose webhook keeps all notices in a file. */
import { spawn } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { LAB_ADDRESS, type Lab } from './lab.ts';

/** The lab has its own network, so the port is free. */
const PORT = 8000;
const WEBHOOK = `require('http').createServer(async (request, answer) => {
  const { notices } = await require('stream/consumers').json(request);
  for (const one of notices) require('fs').appendFileSync(process.argv[1], JSON.stringify(one) + require('os').EOL);
  answer.end();
}).listen(${PORT}, '${LAB_ADDRESS}')`;

/** What the test reads of a notice. That of `notify test` is about no warning. */
export interface Notice {
  readonly event: string;
  readonly code?: string;
  readonly severity?: string;
  readonly name?: string;
  readonly message?: string;
}

function fileOf(lab: Lab): string {
  return join(lab.place.directory, 'notices');
}

/** Creates the channel `ops`. The webhook runs outside the hosts, so it outlives their faults. It ends with the lab's processes. */
export async function openChannel(lab: Lab, ...flags: string[]): Promise<void> {
  await writeFile(fileOf(lab), '');
  const [nsenter, ...inLab] = lab.enter();
  const server = [process.execPath, '-e', WEBHOOK, fileOf(lab)];
  spawn(nsenter, [...inLab, '--pid', ...server], { stdio: 'ignore' }).unref();
  for (const host of lab.hosts) await host.write({ 'srv/url': `http://${LAB_ADDRESS}:${PORT}/\n` });
  await lab.host('n1').must(['n3xctl', 'notify', 'create', 'ops', 'webhook', '--url-file', '/srv/url', ...flags]);
}

/** All that the webhook has got. */
export async function noticesOf(lab: Lab): Promise<Notice[]> {
  const lines = (await readFile(fileOf(lab), 'utf8')).split('\n').slice(0, -1);
  return lines.map((line): Notice => JSON.parse(line));
}
