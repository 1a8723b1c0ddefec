// Reads files from a ZIP archive (PKWARE's APPNOTE.TXT), up to a total size.

/** The error for a file that the console cannot read. The message completes a sentence that starts with the file's name. */
export class UnreadableFile extends Error {}

const END_SIGNATURE = 0x06054b50;
/** The value that stands in for a size or offset that is in a ZIP64 record. Streaming writers use ZIP64 even for small files. */
const ZIP64 = 0xffffffff;
const CRC_TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
  return crc;
});

/**
 * Opens a ZIP archive, and returns its file names in lower case and a function `read`. A damaged archive throws an error, here or
 * in `read`.
 * @param {ArrayBuffer} buffer
 * @param {number} unpackedBytesMax The limit on the bytes that all calls of `read` unpack together.
 */
export function openZip(buffer, unpackedBytesMax) {
  const entries = readDirectory(buffer);
  let left = unpackedBytesMax;

  /** @param {string} name */
  async function read(name) {
    const entry = entries.get(name.toLowerCase());
    if (!entry) throw new Error(`${name} is missing`);
    left -= entry.size;
    if (left < 0) throw new UnreadableFile(`is larger than ${unpackedBytesMax >> 20} MiB when unpacked`);
    let [fed, filled] = [0, 0];
    // Feed the decompressor small pieces, because it unpacks each piece whole, and a piece may grow a thousandfold.
    const packed = new ReadableStream({
      pull(stream) {
        if (fed >= entry.packed.length) return stream.close();
        stream.enqueue(entry.packed.subarray(fed, fed + 8192));
        fed += 8192;
      },
    });
    const reader = (entry.isStored ? packed : packed.pipeThrough(new DecompressionStream("deflate-raw"))).getReader();
    const bytes = new Uint8Array(entry.size);
    for (let piece = await reader.read(); !piece.done; piece = await reader.read()) {
      // `set` throws as soon as the file exceeds its stated size.
      bytes.set(piece.value, filled);
      filled += piece.value.length;
    }
    const crc = bytes.reduce((sum, byte) => (sum >>> 8) ^ (CRC_TABLE[(sum ^ byte) & 255] ?? 0), -1);
    if (~crc >>> 0 !== entry.crc) throw new Error(`${name} has a wrong checksum`);
    return bytes;
  }
  return { names: [...entries.keys()], read };
}

/** @param {ArrayBuffer} buffer */
function readDirectory(buffer) {
  const view = new DataView(buffer);
  const u16 = (/** @type {number} */ at) => view.getUint16(at, true);
  const u32 = (/** @type {number} */ at) => view.getUint32(at, true);
  let end = buffer.byteLength - 22;
  while (u32(end) !== END_SIGNATURE) end--;
  /** @type {Map<string, {packed: Uint8Array, size: number, crc: number, isStored: boolean}>} */
  const entries = new Map();
  let at = u32(end + 16) === ZIP64 ? u32(u32(end - 12) + 48) : u32(end + 16);
  for (; u32(at) === 0x02014b50; at += 46 + u16(at + 28) + u16(at + 30) + u16(at + 32)) {
    const name = new TextDecoder().decode(new Uint8Array(buffer, at + 46, u16(at + 28)));
    const stated = [u32(at + 24), u32(at + 20), u32(at + 42)];
    let [extra, wide] = [at + 46 + u16(at + 28), 0];
    const extraEnd = extra + u16(at + 30);
    while (extra < extraEnd && u16(extra) !== 1) extra += 4 + u16(extra + 2);
    const [size = 0, packedSize = 0, header = 0] = stated.map((it) => (it === ZIP64 ? u32(extra + 4 + 8 * wide++) : it));
    const packed = new Uint8Array(buffer, header + 30 + u16(header + 26) + u16(header + 28), packedSize);
    entries.set(name.replaceAll("\\", "/").toLowerCase(), { packed, size, crc: u32(at + 16), isStored: u16(at + 10) === 0 });
  }
  return entries;
}
