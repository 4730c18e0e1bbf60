/** Tells the requests for the web page from those for the API. */
import type { IncomingMessage } from 'node:http';

/**
 * Whether a request that matches no API route asks for a file of the web UI. A program with a typo in its path still
 * gets the API's answer.
 */
export function asksForFile({ method, url = '', headers }: IncomingMessage): boolean {
  if ((method !== 'GET' && method !== 'HEAD') || url.startsWith('/v1/')) return false;
  return /^\/(?:$|\?|assets\/|manual\b)/.test(url) || headers.accept?.includes('text/html') === true;
}

/** Whether a request asks for a WebSocket. */
export function asksForWebSocket({ headers }: IncomingMessage): boolean {
  return headers.upgrade?.toLowerCase() === 'websocket';
}
