/**
 * `server.mjs LOGIN`: a web service on port 3000 that says how it was reached. It is also the API of a DNS provider for
 * lego's `httpreq`, which sets records in pebble's name server for a client with that login.
 */
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';

createServer(async (request, response) => {
  const { method, headers, url, socket } = request;
  if (method === 'GET')
    return response.end(`${socket.localAddress} ${headers['x-forwarded-proto']}://${headers.host}${url}`);
  if (headers.authorization !== `Basic ${btoa(process.argv[2])}`) return response.writeHead(401).end();
  const { fqdn: host, value } = await json(request);
  const verb = url === '/present' ? 'set' : 'clear';
  await fetch(`http://127.0.0.1:8055/${verb}-txt`, { method: 'POST', body: JSON.stringify({ host, value }) });
  response.end();
}).listen(3000, '0.0.0.0');
