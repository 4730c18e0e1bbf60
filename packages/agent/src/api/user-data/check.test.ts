import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { scratch } from '../../base/test-scratch.ts';
import { UserDataCheck } from './check.ts';
import { userDataFlaw } from './formats.ts';

const config = (text: string) => `#cloud-config\n${text}\n`;
const mime = (body: string) =>
  `Content-Type: multipart/mixed; boundary="B"\nMIME-Version: 1.0\n\n--B\nContent-Type: text/cloud-config\nContent-Transfer-Encoding: base64\n\n${btoa(body)}\n--B--\n`;

t.test('what cloud-init skips is refused with its cause', async (t) => {
  for (const [userData, text] of [
    [config('a: [b'), /line 2: invalid YAML/],
    [config('a: "b'), /line 2: invalid YAML/],
    [config('a:\n  - b\n c: d'), /line 4: invalid YAML/],
    [config('a:\n\t- b'), /line 3: .*tab/],
    [config('a: |\n  \tb\nc:\td'), /line 4: .*tab/],
    [config('a: 1\n---\nb: 2'), /second document/],
    [config('- a'), /KEY: VALUE/],
    [config('a: *.txt'), /begins with \*/],
    [config('a: !secret'), /begins with !/],
    [config('a: {{ name }}'), /begins with \{/],
    [config('a: [wget, /b?c]'), /with \? in quotes/],
    [config('a: [::1]'), /begins with : in quotes/],
    [config('a: [test, b, =, c]'), /single =/],
    [config('a: "\u001b[1m"'), /control character/],
    [`\ufeff${config('a: b')}`, /byte order mark/],
    ['\ufeff#!/bin/sh\ntrue\n', /byte order mark/],
    ['#cloud-config packages: [nginx]\n', /\| in place of >/],
    ['#cloud-config packages:\n  - nginx\n', /\| in place of >/],
    ['#cloud-config\\npackages: [nginx]', /line breaks/],
    ['## template: jinja #cloud-config a: b\n', /line breaks/],
    ['\n#!/bin/sh\ntrue\n', /empty lines before #!/],
    ['#cloud-config-archive\na: b\n', /must be a list/],
    ['#cloud-config-jsonp\n[{]\n', /not valid JSON/],
  ] as const) {
    t.match(userDataFlaw(userData), { isCertain: true, text }, JSON.stringify(userData));
  }
});

t.test('what may work, or works in part, is not refused', async (t) => {
  const lenient = ['a: 1\na: 2', 'a: [\nb\n]', 'a: "b\nc"', 'a: "b"#c', 'a: [sh, -, b]'].map(config);
  for (const text of [
    ...lenient,
    '#!/bin/sh apt-get update\n',
    mime('a: [b'),
    'Content-Type: text/cloud-config\n\na: b',
  ])
    t.equal(userDataFlaw(text)?.isCertain, false, JSON.stringify(text));
});

t.test('ordinary user-data has no flaw', async (t) => {
  for (const text of [
    config(''),
    config('---\na: &a {b: "\t"} #\tc\nd: {<<: *a}\ne: !!binary YQ==\nf: /g?h'),
    '\n#Cloud-Config\r\na: b\r\n',
    '#cloud-config # vim: syntax=yaml\na: b\n',
    '#!/usr/bin/env sh\r\ntrue\r\n',
    '## template: jinja\n#cloud-config\n{% if a %}',
    '#cloud-config-archive\n- a\n',
    '#ps1\n\ta: [',
    mime('a: b'),
  ]) {
    t.equal(userDataFlaw(text), undefined, JSON.stringify(text));
  }
});

t.test('valid YAML that cloud-init cannot use gets a note', async (t) => {
  t.match(userDataFlaw(config('runcmd:\n- echo a: b')), { isCertain: false, text: /^line 3: put a command/ });
  t.match(userDataFlaw('## template: jinja\npackages: [x]'), { isCertain: false, text: /second line/ });
});

t.test('a thread that hangs or fails gives a note, and the next text gets a new one', async (t) => {
  const directory = await scratch(t);
  const checkWith = async (name: string, work: string, limitMs?: number) => {
    await writeFile(
      join(directory, name),
      `const { parentPort: port } = require('node:worker_threads'); port.on('message', (text) => { ${work} });`,
    );
    return new UserDataCheck(join(directory, name), limitMs);
  };
  const unchecked = [{ code: 'UserDataDoubtful', message: /^the user-data was not checked/ }];
  t.match(await (await checkWith('hangs.cjs', 'for (;;);', 100)).check('a'), unchecked);
  const failing = await checkWith('fails.cjs', "if (text === 'a') throw new Error('no'); port.postMessage(undefined);");
  const [first, second] = await Promise.all([failing.check('a'), failing.check('b')]);
  t.match(first, unchecked);
  t.strictSame(second, []);
});
