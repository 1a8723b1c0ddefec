// The console's words for the addresses that a pool reserves. They depend on the API's `reservedAs`, not on `reason`,
// which is free text that anybody can write.

/** @type {Record<string, string>} The words for each `reservedAs` of a block, and for each `was` of a former address. */
const KINDS = {
  Gateway: "gateway",
  FormerGateway: "former gateway",
  NetworkAddress: "network address",
  BroadcastAddress: "broadcast address",
  AnycastAddress: "subnet-router anycast address",
  EndReservation: "reserved at an end of the subnet",
  DhcpRange: "DHCP range",
  FormerDhcpRange: "former DHCP range",
};

/**
 * Why a pool reserves a block; undefined if it does not.
 * @param {{reservedAs?: string, reserved_as?: string, reason?: string}} block An allocation, or a cell of the map.
 */
export function reservedFor({ reason, ...block }) {
  const kind = block.reservedAs ?? block.reserved_as ?? "";
  if (kind === "Exclusion") return reason ? `excluded (${reason})` : "excluded";
  return KINDS[kind] ?? reason;
}

/** @param {string} was */
export function formerUse(was) {
  return `former ${KINDS[was] ?? was}`;
}
