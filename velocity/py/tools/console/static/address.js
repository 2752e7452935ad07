// The state in the URL: #/VIEW?NAME=VALUE&...

/** Returns the `view` and the `parameters` in the address bar. */
export function current() {
  const [, view, query] = /^\/?([^?]*)\??(.*)$/s.exec(location.hash.slice(1));
  return {view, parameters: Object.fromEntries(new URLSearchParams(query))};
}

/** Returns the address of a view. Empty parameters are left out. */
export function link(view, parameters = {}) {
  const query = String(new URLSearchParams(Object.entries(parameters).filter(([, each]) => each)));
  return `#/${view}${query && "?"}${query}`;
}
