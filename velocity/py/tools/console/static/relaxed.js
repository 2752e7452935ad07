// Converts a filter to JSON. It may use the notation in which values.js shows values.

const STRING = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'/.source;
const KEY = new RegExp(String.raw`\s+|${STRING}|[^"'{}[\]:,]+|.`, "sy");
const VALUE = new RegExp(String.raw`\s+|${STRING}|[\w+-][^\s{}[\],]*|.`, "sy");
const WRAPPERS = {
  $time: /^(\d{4}-\d\d-\d\d.*)$/,
  $numberDecimal: /^Decimal\(["']?(.*?)["']?\)$/,
  $bytes: /^base64:(.*)$/,
  $float: /^(NaN|-?Infinity)$/,
};

/** Text that is not understood stays as it is, and the server reports it. */
export function strict(text) {
  const tokens = [], open = [];
  let last = -1;  // the position of the last token that is not white space
  for (let at = 0; at < text.length;) {
    const isKey = open.at(-1) === "{" && ["{", ","].includes(tokens[last]);
    const pattern = isKey ? KEY : VALUE;
    pattern.lastIndex = at;
    const [token] = pattern.exec(text);
    at += token.length;
    if (token === "{" || token === "[") open.push(token);
    if (token === "}" || token === "]") {
      open.pop();
      if (tokens[last] === ",") tokens[last] = " ";
    }
    if (token.trim()) last = tokens.length;
    tokens.push(converted(token, isKey));
  }
  return tokens.join("");
}

function converted(token, isKey) {
  if (/^'./s.test(token)) {
    const requoted = (part) => ({'"': '\\"', "\\'": "'"})[part] ?? part;
    return `"${token.slice(1, -1).replace(/\\.|"/g, requoted)}"`;
  }
  if (isKey) return /^[\s"'{}[\]:,]/.test(token) ? token : JSON.stringify(token.trim());
  for (const [name, pattern] of Object.entries(WRAPPERS)) {
    const found = pattern.exec(token);
    if (found) return JSON.stringify({[name]: found[1]});
  }
  return token;
}
