// Text that users and their programs wrote.

/** Control characters other than tab and line feed, and the characters that reorder text. */
// eslint-disable-next-line no-control-regex
const HIDDEN = /[\x00-\x08\x0b-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g;

/**
 * Replaces hidden characters with their escapes, such as `\x1b`.
 * @param {string} text
 */
export function visible(text) {
  return text.replace(HIDDEN, (character) => {
    const code = character.charCodeAt(0).toString(16);
    return code.length > 2 ? `\\u${code}` : `\\x${code.padStart(2, '0')}`;
  });
}

/**
 * Starts a message with a capital letter, and ends it with a full stop.
 * @param {string} message
 */
export function sentence(message) {
  const capital = message.replace(/^[a-z]+(?=[ ,:])/, (word) => word[0].toUpperCase() + word.slice(1));
  return /[.?!]$|^$/.test(capital) ? capital : `${capital}.`;
}

/**
 * Splits a name such as `transferWait` into `Transfer wait`.
 * @param {string} name
 */
export function words(name) {
  const lower = name.replace(/([a-z])([A-Z])/g, '$1 $2').toLowerCase();
  return lower.charAt(0).toUpperCase() + lower.slice(1);
}

/**
 * Parses ranges such as `0-3,7` into pairs of the first and the last index.
 * @param {string} text
 * @returns {[number, number][]}
 */
export function ranges(text) {
  const parts = text.split(',').filter(Boolean);
  return parts.map((part) => {
    const [first, last = first] = part.split('-');
    return [Number(first), Number(last)];
  });
}

/** The sequences of ECMA-48: colours and movements, titles and links, and short ones. The last may be incomplete. */
// eslint-disable-next-line no-control-regex
const ESCAPES = /\x1b(?:\[[ -?]*[@-~]?|\][^\x07\x1b\n]*\x07?|[ -/]*[0-~]?)|\x07/g;

/**
 * Removes a log's escape codes, and keeps only the last state of a line that a progress bar has rewritten.
 * @param {string} log
 */
export function plainLog(log) {
  const lines = log.replace(ESCAPES, '').split('\n');
  return lines.map((line) => line.split('\r').findLast((state) => state.trim()) ?? '').join('\n');
}

/**
 * Joins words so that a shell splits them in the same way.
 * @param {string[]} command
 */
export function shellLine(command) {
  return command.map((word) => (/^[-\w@%+=:,./]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`)).join(' ');
}
