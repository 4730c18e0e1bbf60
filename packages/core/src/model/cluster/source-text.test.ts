import t from 'tap';
import { otherSourcesText, pinText } from './source-text.ts';

const REV = '643809054d65fdd466a63e3155b8c498cb483c04';
const PATH = 'path:/nix/store/hf6sywkyls5p87szwjg4kyglzkrijfrz-source';
const ref = (seconds: number) => `${PATH}?lastModified=${seconds}&rev=${REV}`;

t.test('a pin is named by its revision and day, or else by its hash', async (t) => {
  for (const seconds of [1, 951_782_400, 1_709_251_199, 1_785_692_966, 1_798_761_599]) {
    const day = new Date(seconds * 1000).toISOString().slice(0, 10);
    t.equal(pinText({ ref: ref(seconds), stored: ref(seconds) }), `6438090 of ${day}, from ${PATH}`);
  }
  t.equal(pinText({ ref: 'github:a/b', locked: `github:a/b/${REV}` }), '6438090, from github:a/b');
  t.equal(pinText({ ref: 'path:/srv/a', stored: `${PATH}?narHash=x` }), 'source hf6sywk, from path:/srv/a');
});

t.test('hosts with newer or other sources are named', async (t) => {
  const sources = { nixpkgs: { pin: { ref: ref(2000), stored: ref(2000) }, atMs: 0 } };
  const textFor = (...refs: string[]) => {
    const hosts = refs.map((nixpkgs, at) => ({ name: `n${at + 1}`, facts: { sources: { nixpkgs, microvm: 'x' } } }));
    return otherSourcesText(sources, 'nixpkgs', [...hosts, { name: 'silent' }]);
  };
  t.equal(textFor(ref(2000)), undefined);
  t.match(textFor(ref(1000), ref(3000), ref(3000)), /^n2, n3 have a newer nixpkgs: `n3xctl cluster update-sources`/);
  t.match(textFor(ref(2000), 'github:a/b'), /^n2 has another nixpkgs/);
});
