// The column of names in a table that has no known heading for them, by the rules of ctl/import/src/guess/name_column.rs.

import { readSpans } from "./paste-addresses.js";
import { FREE_WORDS, isAmong, meaningOf, plain, USED_WORDS } from "./paste-words.js";

/** @typedef {{heading: string, meaning: string, values: string[]}} Candidate */

const NAME_WORDS =
  "name nom nombre nome naam navn namn nimi nazwa nazev nev nume nama isim имя название наименование назва 名称 名稱 名字 名前";
const HOST_WORDS =
  "host device client computer machine server node router equipment asset pc vm gerat rechner equipo dispositivo servidor maquina equipement appareil hote poste serveur ordinateur equipamento aparelho apparaat urzadzenie хост узел компьютер сервер устроиство оборудование 主机 主機 设备 設備 服务器 ホスト 機器";
const NETWORK_WORDS =
  "network subnet segment vlan lan netz red subred segmento reseau rede rete siec departamento departement сеть сети подсеть 网络 网段 子网";
const PROPERTY_WORDS =
  "user owner contact first last interface port type model vendor manufacturer os site location group domain id arn uuid url status benutzer typ usuario interfaz tipo utilisateur пользовател интерфеис тип 用户 姓名 接口 类型";

/** @type {(values: string[], test: (cell: string) => unknown) => boolean} */
export function mostly(values, test) {
  return values.filter((cell) => test(cell)).length > values.length / 2;
}

/** @param {string[]} values */
export const areCounts = (values) => mostly(values, (cell) => /^\+?\d+$/.test(cell) && Number(cell) < 2 ** 16);
/** @param {Candidate} column */
const distinct = ({ values }) => new Set(values).size;
/** @param {Candidate} column */
const isVaried = (column) => distinct(column) * 2 > column.values.length;
/** @param {Candidate} column */
const isText = ({ values }) =>
  values.some((cell) => /\p{L}/u.test(cell)) &&
  mostly(values, (cell) => readSpans(cell).length === 0) &&
  !values.every((cell) => isAmong(`${FREE_WORDS} ${USED_WORDS}`, cell));

/**
 * @template {Candidate} Column
 * @param {Column[]} columns
 * @param {{hasHeadings: boolean, hasHosts: boolean, isForeign: boolean}} table It is foreign if no known heading is for addresses.
 */
export function findNameColumn(columns, { hasHeadings, hasHosts, isForeign }) {
  const [subject, other] = hasHosts ? [HOST_WORDS, NETWORK_WORDS] : [NETWORK_WORDS, HOST_WORDS];
  const texts = columns.filter((column) => !column.meaning && isText(column) && isVaried(column));
  /** @param {Column} column */
  const rank = (column) => {
    const { heading, meaning, values } = column;
    if (areCounts(values)) return 0;
    if (meaning === "label:device") return 8;
    if (meaning === "ignore")
      return meaningOf(heading) === "network" && values.length > 0 && distinct(column) === values.length ? 5 : 0;
    if (meaning) return 0;
    const byContent = isForeign && mostly(values, (cell) => /^[\w.-]*\.[a-z]{2,}$/i.test(cell)) ? 5 : 0;
    if (!hasHeadings || !isText(column)) return byContent;
    const [hasName, hasSubject] = [hasWord(heading, NAME_WORDS) || /(name|名)$/.test(plain(heading)), hasWord(heading, subject)];
    const isProperty = hasWord(heading, PROPERTY_WORDS) || (hasWord(heading, other) && !hasSubject);
    const isCompound = hasName && isAmong(subject, plain(heading).replace(/name$/, ""));
    if (isAmong(NAME_WORDS, heading) || isCompound || (hasName && hasSubject && !isProperty)) return 7;
    if (isAmong(subject, heading)) return 6;
    if (byContent || !isVaried(column)) return byContent;
    if (hasName) return isProperty ? 2 : 4;
    if (isProperty) return 0;
    return hasSubject ? 3 : Number(isForeign && texts.length === 1);
  };
  return columns.filter(rank).sort((one, next) => rank(next) - rank(one) || distinct(next) - distinct(one))[0];
}

/**
 * A word of more than four bytes may be part of a compound.
 * @param {string} heading
 * @param {string} words
 */
function hasWord(heading, words) {
  const parts = `${heading.replace(/(?<=\p{Ll})\p{Lu}|\p{Lu}(?=\p{Ll})/gu, " $&")} ${heading}`.normalize().split(/\P{L}/u);
  const isInside = (/** @type {string} */ word) => new TextEncoder().encode(word).length > 4 && plain(heading).includes(word);
  return parts.some((part) => isAmong(words, part)) || words.split(" ").some(isInside);
}
