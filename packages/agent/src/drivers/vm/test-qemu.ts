/**
 * For tests: in the place of QEMU: its control socket, for a guest whose writes fail until the file `room` exists. Its arguments
 * name the socket, relative to its directory, as microvm.nix does.
 */
export const QEMU_ON_FULL_DISK = `
  const { existsSync, readFileSync } = require('node:fs');
  let paused = true;
  require('node:net').createServer((socket) => {
    socket.on('error', () => socket.destroy());
    socket.write('{"QMP": {"version": {}}}\\n');
    require('node:readline').createInterface({ input: socket }).on('line', (line) => {
      const { execute, id } = JSON.parse(line);
      if (execute === 'cont') paused = !existsSync('room');
      const list = execute === 'query-block' && existsSync('drives') ? JSON.parse(readFileSync('drives', 'utf8')) : [];
      const said = execute === 'query-status' ? { status: paused ? 'io-error' : 'running', running: !paused } : list;
      socket.write(JSON.stringify({ return: said, id }) + '\\n');
    });
  }).listen('vm.sock', () => console.log('ready'));
`;
