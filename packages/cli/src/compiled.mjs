/**
 * Runs the bundle of n3xctl. It reads only the chunks that a command needs, each with the code that V8 compiled when it was built.
 * V8 checks whether that fits this version of Node, and else compiles the chunk again.
 *
 * With `N3X_COMPILE` it writes that code, which then also includes all functions that the command needed.
 */

// Imports would evaluate all exports of these modules, and so load further ones.
const { openSync, readFileSync, readSync, writeFileSync } = process.getBuiltinModule('node:fs');
const { Script } = process.getBuiltinModule('node:vm');

const base = `${import.meta.dirname}/n3xctl`;
const filename = `${base}.cjs`;
/** By chunk: its first line, the start and length of its source, and then those of its compiled code. */
const places = JSON.parse(readFileSync(`${base}.json`, 'utf8'));
// Both stay open, so that an upgrade takes no chunk away from a long command.
const sources = openSync(filename);
const compiled = openSync(`${base}.v8`);
const loaded = new Map();

function read(file, start, length) {
  const bytes = Buffer.allocUnsafe(length);
  if (readSync(file, bytes, 0, length, start) !== length) throw new Error(`${filename} is damaged: install n3x again`);
  return bytes;
}

function scriptOf(name) {
  const [lineOffset, start, length, codeStart, codeLength] = places[name];
  const cachedData = codeStart === undefined ? undefined : read(compiled, codeStart, codeLength);
  // The bundle has only ASCII characters.
  return new Script(read(sources, start, length).toString('latin1'), { filename, lineOffset, cachedData });
}

/** The exports of a chunk, of a module of Node, or of an installed package. */
function load(name) {
  if (!Object.hasOwn(places, name))
    return process.getBuiltinModule(name) ?? process.getBuiltinModule('node:module').createRequire(filename)(name);
  if (!loaded.has(name)) {
    const module = { exports: {}, script: scriptOf(name) };
    module.script.runInThisContext()(module, load, import.meta.dirname);
    loaded.set(name, module);
  }
  return loaded.get(name).exports;
}

function writeCode() {
  const codes = [];
  let start = 0;
  for (const [name, place] of Object.entries(places)) {
    const code = (loaded.get(name)?.script ?? scriptOf(name)).createCachedData();
    places[name] = [...place.slice(0, 3), start, code.length];
    codes.push(code);
    start += code.length;
  }
  writeFileSync(`${base}.v8`, Buffer.concat(codes));
  writeFileSync(`${base}.json`, JSON.stringify(places));
}

if (process.env['N3X_COMPILE'] !== undefined) process.once('exit', writeCode);
load('./main.mjs');
