// The state in the URL: #/VIEW?NAME=VALUE&... A fragment without the slash is a collection's name.

function decoded(text) {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;  // it has a stray percent sign
  }
}

/** Returns the `view` and the `parameters` in the address bar. */
export function current() {
  const fragment = location.hash.slice(1);
  if (fragment && !fragment.startsWith("/")) {
    return {view: "data", parameters: {collection: decoded(fragment)}};
  }
  const [, view, query] = /^\/?([^?]*)\??(.*)$/s.exec(fragment);
  return {view, parameters: Object.fromEntries(new URLSearchParams(query))};
}

/** Returns the address of a view. Empty parameters are left out. */
export function link(view, parameters = {}) {
  const query = String(new URLSearchParams(Object.entries(parameters).filter(([, each]) => each)));
  return `#/${view}${query && "?"}${query}`;
}
