// Shortens the names on a map so that they fit and still differ from each other.

/**
 * @typedef {object} Label
 * @property {string} name
 * @property {string} place A short text that stands for the label's address, such as `.42`.
 * @property {(text: string) => boolean} fits
 */

const SEPARATOR = /(?<=[-_.:~])/;

/**
 * Returns the text for each label of a map. A name that fits is unchanged. The other names lose the words that they all start or
 * end with, and are then cut at the end, in the middle or at the start, whichever keeps the most names distinct. A shortened
 * label that still equals another shows its `place` instead.
 * @param {Label[]} labels
 * @returns {string[]}
 */
export function shortLabels(labels) {
  const long = labels.filter(({ name, fits }) => !fits(name));
  const [start, end] = sharedEnds([...new Set(long.map(({ name }) => name))]);
  const attempts = [cutEnd, abbreviate, cutStart].map((cut) =>
    labels.map(({ name, fits }) => {
      if (fits(name)) return name;
      const own = name.slice(start, name.length - end);
      return fits(own) ? own : cut(own, fits);
    }),
  );
  /** @param {string[]} texts */
  const ambiguous = (texts) => {
    const groups = Map.groupBy(labels, (_, index) => texts[index]);
    return new Set([...groups.values()].filter((group) => group.some(({ name }) => name !== group[0]?.name)).flat());
  };
  const [best] = attempts.map((texts) => ({ texts, same: ambiguous(texts) })).sort((a, b) => a.same.size - b.same.size);
  return labels.map((label, index) => (best?.same.has(label) && long.includes(label) ? label.place : (best?.texts[index] ?? "")));
}

/**
 * The number of characters in the whole words that all names start with, and in those that they all end with.
 * @param {string[]} names
 * @returns {[number, number]}
 */
function sharedEnds(names) {
  /** @param {string[][]} lists */
  const shared = ([first = [], ...others]) => {
    const differing = first.findIndex((word, at) => [first, ...others].some((it) => it[at] !== word || at === it.length - 1));
    return first.slice(0, differing).join("").length;
  };
  if (names.length < 2) return [0, 0];
  const start = shared(names.map((name) => name.split(SEPARATOR)));
  return [start, shared(names.map((name) => [...name.slice(start)].reverse().join("").split(SEPARATOR)))];
}

/** @typedef {(text: string, fits: Label["fits"]) => string} Cut */

/** @type {Cut} */
function cutEnd(text, fits) {
  return longestFitting(text.length, (length) => `${text.slice(0, length)}…`, fits);
}

/** @type {Cut} */
function cutStart(text, fits) {
  return longestFitting(text.length, (length) => `…${text.slice(-length)}`, fits);
}

/** @type {Cut} Shortens a text but keeps the number at its end, as in `off…12`. */
function abbreviate(text, fits) {
  const number = /\d*$/.exec(text)?.[0] ?? "";
  const shortened = longestFitting(text.length - number.length, (length) => `${text.slice(0, length)}…${number}`, fits);
  return fits(shortened) ? shortened : cutStart(text, fits);
}

/** @type {(lengthMax: number, build: (length: number) => string, fits: Label["fits"]) => string} */
function longestFitting(lengthMax, build, fits) {
  let length = 1;
  while (length < lengthMax && fits(build(length + 1))) length++;
  return build(length);
}
