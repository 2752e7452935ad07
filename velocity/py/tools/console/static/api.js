// Requests to the server, with the token of this tab.

import {parse, plain} from "./json.js";

const TIMEOUT = 45000;  // ms; longer than the server's limits on a query and its plan

export class RequestError extends Error {
  /** `status` is 0 if there was no response. */
  constructor(message, status) {
    super(message);
    this.status = status;
    this.isTransient = [0, 401, 503].includes(status);  // the same request may succeed later
  }
}

export const hasToken = () => sessionStorage.getItem("token") !== null;

export const setToken = (token) => sessionStorage.setItem("token", token);

function headers() {
  if (!hasToken()) return {};
  const bytes = new TextEncoder().encode(sessionStorage.getItem("token"));  // a header is Latin-1
  return {Authorization: `Bearer ${String.fromCharCode(...bytes)}`};
}

/** Returns a response as json.js parses it. Throws RequestError. */
async function send(url, request = {}) {
  let response, text;
  try {
    response = await fetch(url, {
      ...request, headers: {...headers(), ...request.headers}, signal: AbortSignal.timeout(TIMEOUT),
    });
    text = await response.text();
  } catch {
    throw new RequestError("The console's server is not responding.", 0);
  }
  const {status, statusText} = response;
  if (!response.headers.get("Content-Type")?.startsWith("application/json")) {
    throw new RequestError(`The request failed: ${status} ${statusText}`, status);
  }
  const body = parse(text);
  // Failed health checks have the status 503, and are a result.
  if (!response.ok && body.has("error")) throw new RequestError(body.get("error"), status);
  return body;
}

export const post = async (path, fields) => plain(await send(path,
  {method: "POST", headers: {"Content-Type": "application/json"}, body: JSON.stringify(fields)}));

export const getExact = (path, parameters) => send(`${path}?${new URLSearchParams(parameters)}`);

export const get = async (path, parameters) => plain(await getExact(path, parameters));

/** Like get, but returns null if the role may not read the path. */
export const getIfAllowed = (path, parameters) => get(path, parameters).catch((error) => {
  if (error.status === 403) return null;
  throw error;
});
