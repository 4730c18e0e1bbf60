/**
 * Asks each web server ten times a second, with a new lookup and connection each time. When the file `stop` exists, it prints
 * how often each got which answer. Arguments: the name server, that file, and their names or addresses.
 */
import { Resolver } from 'node:dns/promises';
import { existsSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { isIP } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout } from 'node:timers/promises';

const [server, stop, ...names] = process.argv.slice(2);
const resolver = new Resolver({ tries: 1, timeout: 20_000 });
resolver.setServers([server]);

async function ask(name) {
  // Only the first address, so that no second attempt hides an error.
  const [host] = isIP(name) ? [name] : await resolver.resolve4(name);
  const answer = await new Promise((resolve, reject) => {
    get({ host, agent: false, signal: AbortSignal.timeout(20_000) }, resolve).on('error', reject);
  });
  return /<h1>(.*)<\/h1>/.exec(await text(answer))?.[1] ?? `status ${answer.statusCode}`;
}

async function count(name) {
  const counts = {};
  while (!existsSync(stop)) {
    const [answer] = await Promise.all([ask(name).catch((error) => error.code), setTimeout(100)]);
    counts[answer] = (counts[answer] ?? 0) + 1;
  }
  return counts;
}

writeFileSync(`${stop}.begun`, '');
process.stdout.write(JSON.stringify(await Promise.all(names.map(count))));
