// Requests to the public API of the node that served the console.

/** @import {Page, Problem} from "../types.js" */

/** @typedef {Record<string, string | number | boolean | undefined>} Query */

/**
 * @typedef {object} Request
 * @property {string} path Relative to the node's root.
 * @property {string} [method]
 * @property {Query} [query] Empty values are left out.
 * @property {Record<string, string>} [headers]
 * @property {object} [body]
 * @property {AbortSignal} [signal]
 */

const TOKEN_KEY = "ipamd.token";
const TIMEOUT_MS = 20_000;

/** The node's root URL, which may have a path behind a proxy. */
export const root = new URL("..", document.baseURI);

/** A request that the node refused or did not answer. */
export class ApiError extends Error {
  /** @param {Problem} problem */
  constructor(problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

/** The bearer token. It is stored for this tab only, and sent to this node only. */
export const token = {
  get: () => sessionStorage.getItem(TOKEN_KEY),
  /** @param {string} value */
  set: (value) => sessionStorage.setItem(TOKEN_KEY, value),
  clear: () => sessionStorage.removeItem(TOKEN_KEY),
};

/**
 * The API path of a tenant's resource.
 * @param {string} tenant
 * @param {...string} segments
 */
export function tenantPath(tenant, ...segments) {
  return ["v1", "tenants", tenant, ...segments].map(encodeURIComponent).join("/");
}

/** @type {((problem: Problem) => Promise<void>) | undefined} */
let replaceToken;
/** @type {Promise<void> | undefined} */
let replacing;

/**
 * Sets the function that gets a new token when the node refuses the current one.
 * @param {(problem: Problem) => Promise<void>} handler
 */
export function onSignedOut(handler) {
  replaceToken = handler;
}

/**
 * Sends a request and returns the response, whatever its status. If the token has expired, the request waits until the
 * user has signed in again. Repeating it is safe, because a request that gets 401 has changed nothing.
 * @param {Request} request
 * @returns {Promise<Response>}
 */
export async function open(request) {
  await replacing;
  const bearer = token.get();
  const response = await send(request, bearer);
  if (response.status !== 401 || !replaceToken) return response;
  const problem = await decode(response).catch(problemOf);
  if (bearer === token.get()) {
    replacing ??= replaceToken(problem).then(() => {
      replacing = undefined;
    });
  }
  return open(request);
}

/**
 * Sends a request once, with a given token or none.
 * @param {Request} request
 * @param {string | null} [bearer]
 */
export async function send({ path, method, query = {}, headers, body, signal }, bearer) {
  const url = new URL(path, root);
  for (const [name, value] of Object.entries(query)) {
    if (value !== undefined && value !== "") url.searchParams.set(name, String(value));
  }
  const all = new Headers(headers);
  if (bearer) all.set("authorization", `Bearer ${bearer}`);
  if (body) all.set("content-type", method === "PATCH" ? "application/merge-patch+json" : "application/json");
  try {
    return await fetch(url, {
      method,
      headers: all,
      body: JSON.stringify(body),
      cache: "no-store",
      signal: signal ?? AbortSignal.timeout(TIMEOUT_MS),
    });
  } catch {
    throw unreachable();
  }
}

/** @type {(problem: Problem) => Problem} */
let reword = (problem) => problem;

/**
 * Sets the function that puts the API's refusals into the console's words.
 * @param {(problem: Problem) => Problem} handler
 */
export function onRefusal(handler) {
  reword = handler;
}

/**
 * The error for a problem document of the API, such as a result of a batch.
 * @param {Problem} problem
 */
export function refused(problem) {
  return new ApiError(reword(problem));
}

/**
 * The JSON document of a response. Throws an `ApiError` unless the request succeeded.
 * @param {Response} response
 * @returns {Promise<any>}
 */
export async function decode(response) {
  const body = await response.json().catch(() => undefined);
  if (response.ok && body) return body;
  // A body that is not a problem document comes from a proxy or a broken connection, so report the node as unreachable.
  throw body?.code ? refused(body) : unreachable();
}

/**
 * @param {string} path
 * @param {Query} [query]
 */
export async function get(path, query) {
  return decode(await open({ path, query }));
}

/**
 * Reads up to `limit` items of a list. The server may return short or empty pages before the end, so this takes as
 * many requests as needed.
 * @param {string} path
 * @param {Query} query
 * @param {number} limit
 * @param {(count: number) => void} [onProgress] Gets the number of items so far, before each further request.
 * @returns {Promise<Page<any>>}
 */
export function list(path, query, limit, onProgress) {
  const read = () => readPages(path, query, limit, onProgress);
  return query.pageToken ? read() : withRestarts(read);
}

/** How often a listing that has expired begins again. */
const LIST_RESTARTS_MAX = 20;

/**
 * Runs `read`, which reads a list from its first page, and runs it again if a page token expires.
 * @template T
 * @param {() => Promise<T>} read
 * @returns {Promise<T>}
 */
export async function withRestarts(read) {
  for (let restarts = 0; ; restarts++) {
    try {
      return await read();
    } catch (error) {
      if (restarts === LIST_RESTARTS_MAX || !(error instanceof ApiError) || error.problem.status !== 410) throw error;
    }
  }
}

/** @type {typeof list} */
async function readPages(path, query, limit, onProgress) {
  const items = [];
  let pageToken = query.pageToken;
  for (;;) {
    /** @type {Page<any>} */
    const page = await get(path, { ...query, pageToken, limit: Math.min(1000, limit - items.length) });
    items.push(...page.items);
    pageToken = page.nextPageToken;
    if (!pageToken || items.length >= limit) return { ...page, items };
    onProgress?.(items.length);
  }
}

/**
 * Converts any thrown value to a `Problem`.
 * @param {unknown} error
 * @returns {Problem}
 */
export function problemOf(error) {
  if (error instanceof ApiError) return error.problem;
  reportError(error);
  return { status: 500, code: "console_error", detail: `The console failed: ${error}` };
}

/**
 * Whether the same request may succeed once the node or the cluster has recovered.
 * @param {Problem} problem
 */
export function isTemporary(problem) {
  return [0, 429, 503, 504].includes(problem.status);
}

function unreachable() {
  return new ApiError({ status: 0, code: "unreachable", detail: "The node is not responding." });
}
