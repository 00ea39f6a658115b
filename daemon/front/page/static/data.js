// A node's data: as JSON, YAML, properties, text or a hex dump, and as the text of an editor.
import { Failure, JSON_TOKEN } from './api.js';
import { badge, h, note, refusal } from './dom.js';
import { size, unmasked } from './format.js';
import { languageOf, tokensOf } from './highlight.js';

const HIGHLIGHT_MAX_BYTES = 256 << 10;
const EXCERPT_LENGTH = 160;
const EXCERPT_LEAD = 16;
const DUMP_MAX_BYTES = 64 << 10;
const INDENT_MAX = 24;
// An encrypted value, with its key and the characters that label it; see pando-key(1).
const SECRET = /\{cipher\}pando:1:([\w.-]{1,32}):[A-Za-z\d+/]{6}([A-Za-z\d+/]{6})[A-Za-z\d+/]{74,}={0,2}/;
// Also a malformed one. As the value of a property it runs to the end of the line.
const CLAIMED_SECRET = /(?<=^[\w.[\]-]+ *= *)\{cipher\}pando:.*\S|\{cipher\}pando:[\w.:+/=-]*/gm;

const utf8 = text => new TextEncoder().encode(text);
const hexByte = byte => byte.toString(16).padStart(2, '0');

export const sameBytes = (a, b) => a.length === b.length && a.every((byte, i) => byte === b[i]);

export function isJson(text) {
  try {
    return JSON.parse(text) instanceof Object;
  } catch {
    return false;
  }
}

/** {bytes, text, formats} of a node in a reply. `text` is null for binary data; the first format suits it best. */
export function contentOf({ path = '', data, data64 }) {
  const bytes = data64 ? Uint8Array.from(atob(data64), character => character.charCodeAt(0)) : utf8(data ?? '');
  const text = data64 || /[\0-\x08\x0b\x0c\x0e-\x1f\x7f]/.test(data ?? '') ? null : data ?? '';
  const language = text && bytes.length <= HIGHLIGHT_MAX_BYTES && (isJson(text) ? 'JSON' : languageOf(path, text));
  const formats = [language, text !== null && 'Text', 'Hex'].filter(Boolean);
  return { bytes, text, formats, isNull: data === null };
}

// Works on tokens, because parsing would round large numbers, reorder keys and drop repeated ones.
function indented(text) {
  const tokens = text.match(JSON_TOKEN), out = [];
  const opens = token => token === '{' || token === '[', closes = token => token === '}' || token === ']';
  let depth = 0, plain = '';
  const newLine = () => `\n${'  '.repeat(Math.min(depth, INDENT_MAX))}`;
  tokens.forEach((token, i) => {
    if (opens(token)) {
      depth++;
      plain += closes(tokens[i + 1]) ? token : token + newLine();
    } else if (closes(token)) {
      depth--;
      plain += opens(tokens[i - 1]) ? token : newLine() + token;
    } else if (token === ',' || token === ':') {
      plain += token + (token === ',' ? newLine() : ' ');
    } else {
      const kind = tokens[i + 1] === ':' ? 'key' : token[0] === '"' ? 'string' : 'literal';
      out.push(plain, h(`span.${kind}`, unmasked(token)));
      plain = '';
    }
  });
  return [out, plain];
}

const labelOf = (key, label) => `(secret ${label}, key ${key})`;

function withLabels(text) {
  const parts = text.split(SECRET); // text, key, label, text and so on
  return parts.map((part, i) => i % 3 === 0 ? unmasked(part)
    : i % 3 === 1 && badge(labelOf(part, parts[i + 1]), 'info'));
}

function textView(text, format) {
  if (format === 'JSON') return indented(text);
  if (format === 'Text') return withLabels(text);
  return tokensOf(format, text).filter(([, token]) => token)
    .map(([kind, token]) => kind ? h(`span.${kind}`, withLabels(token)) : withLabels(token));
}

/** Whether an edit has altered the characters of a secret. Without its key, not even the server can tell the harm. */
export function altersSecret(text, edited) {
  if (text.match(SECRET)?.[0] === text) return edited !== text && edited.includes('{cipher}pando:');
  const [before, after] = [text, edited].map(each => each.match(CLAIMED_SECRET) ?? []);
  return before.some(secret => SECRET.test(secret) && !after.includes(secret))
    && after.some(secret => !before.includes(secret));
}

const secretsOf = text => [...text.matchAll(new RegExp(SECRET, 'g'))].map(([whole]) => whole);

/** Whether the first text has a secret that the second lacks. */
export const hasOtherSecret = (text, other) => secretsOf(text).some(secret => !other.includes(secret));

export const pastedSecret = () => Object.assign(
  refusal('a secret decrypts only at the place for which it was encrypted',
    'encrypt the value for this one with pando set --encrypt, or in a layer with pando config set --encrypt; '
    + 'if it belongs here, confirm that in the editor of the node'),
  { code: 'secret_pasted' });

/** The text without the characters of its secrets, which mean nothing to a reader. */
export const withoutSecrets = text => text.replace(new RegExp(SECRET, 'g'), (_, key, label) => labelOf(key, label));

export const hasSecret = node => SECRET.test(node.data ?? '');

/** One line of the data of a node in a reply. It begins just before the character `at`, and marks `length` of them. */
export function excerpt(node, at = 0, length = 0) {
  const { bytes, text } = contentOf(node);
  if (text === null) return h('span.excerpt.dim', [...bytes.subarray(0, EXCERPT_LENGTH / 3)].map(hexByte).join(' '));
  const from = Math.max(at - EXCERPT_LEAD, 0), end = at + length + EXCERPT_LENGTH;
  const part = (...range) => withLabels(text.slice(...range).toWellFormed());
  return h('span.excerpt', from > 0 && '…', part(from, at), length > 0 && h('mark', part(at, at + length)),
    part(at + length, end), (end < text.length || bytes.length < node.stat.dataLength) && '…');
}

function rowsOf(bytes) {
  return Array.from({ length: Math.ceil(bytes.length / 16) }, (_, i) => [...bytes.subarray(16 * i, 16 * i + 16)]);
}

function dump(bytes) {
  const printable = byte => byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.';
  return rowsOf(bytes).map((row, i) => [(16 * i).toString(16).padStart(8, '0'), row.map(hexByte).join(' ').padEnd(47),
    row.map(printable).join('')].join('  ')).join('\n');
}

export function dataView({ bytes, text, formats, isNull }, format = formats[0]) {
  if (bytes.length === 0) return note(isNull ? 'No data (null).' : 'Empty.');
  const pre = (kind, content) => h(`pre.data.${kind}`, { tabindex: 0 }, content);
  if (format !== 'Hex') return pre('wrap', textView(text, format));
  return [pre('dump', dump(bytes.subarray(0, DUMP_MAX_BYTES))),
    bytes.length > DUMP_MAX_BYTES && note(`The first ${size(DUMP_MAX_BYTES)}. The download has everything.`)];
}

function fromHex(text) {
  const digits = text.replace(/\s/g, '');
  if (digits.length % 2 === 0 && !/[^\da-f]/i.test(digits)) {
    return Uint8Array.from(digits.match(/../g) ?? [], pair => parseInt(pair, 16));
  }
  throw new Failure({ message: 'this is not hexadecimal', remedy: 'write each byte as two digits from 0 to f' });
}

/**
 * {text, label, encode} for a text area; encode turns its text back into bytes. A text area makes every line break
 * an LF, so data with mixed line breaks are edited in hexadecimal, like binary data.
 */
export function editable({ bytes, text }) {
  if (text !== null && !text.includes('\r')) return { text, label: 'UTF-8', encode: utf8 };
  if (text !== null && !/[\r\n]/.test(text.replaceAll('\r\n', ''))) {
    const encode = edited => utf8(edited.replaceAll('\n', '\r\n'));
    return { text: text.replaceAll('\r\n', '\n'), label: 'UTF-8, CRLF', encode };
  }
  return { text: rowsOf(bytes).map(row => row.map(hexByte).join(' ')).join('\n'), label: 'hex', encode: fromHex };
}
