// Single sign-on: OpenID Connect's authorization code flow with PKCE. The tab keeps the verifier, state and nonce, so any
// node can exchange the code. The page to return to is only ever a fragment of the console's own URL.

import { ApiError, decode, root, send, token } from "./api.js";

/** @typedef {{issuer: string, clientId: string, requiresIss?: boolean}} Registration */
/** @typedef {Registration & {scope: string, authorizationEndpoint?: string, warning?: string}} Provider */
/** @typedef {Registration & {state: string, nonce: string, verifier: string, hash: string}} Attempt */

const ATTEMPT_KEY = "ipamd.sign-in";
/**
 * The prefix of the `state` parameter for a sign-in in a popup window. The popup passes the provider's response on to the tab
 * that opened it.
 */
const POPUP_PREFIX = "popup.";
const CHANNEL = "ipamd.sign-in";
const REDIRECT_URI = new URL("ui/", root).href;

/** @returns {Promise<Provider[]>} */
export async function loadProviders() {
  const response = await send({ path: "v1/sign-in" });
  // A 404 means no providers: during an upgrade, the node may be older than this page.
  return response.status === 404 ? [] : (await decode(response)).providers;
}

/**
 * Redirects to the provider's sign-in page. When the provider redirects back, `takeResponse` handles its response.
 * @param {Provider} provider
 */
export async function redirectToProvider(provider) {
  const { attempt, url } = await begin(provider, "");
  sessionStorage.setItem(ATTEMPT_KEY, JSON.stringify(attempt));
  location.assign(url);
}

/**
 * Signs in through a second window, so that this page stays as it is. Never settles if the user closes that window.
 * @param {Provider} provider
 * @returns {Promise<string>} The ID token.
 */
export async function signInWithPopup(provider) {
  const { attempt, url } = await begin(provider, POPUP_PREFIX);
  if (!window.open(url, "_blank", "popup,width=520,height=720")) throw failure("Allow pop-ups for this site, and try again.");
  // Get the response through a `BroadcastChannel`, because a provider's Cross-Origin-Opener-Policy may cut the popup's
  // link to this window.
  const channel = new BroadcastChannel(CHANNEL);
  return new Promise((resolve) => {
    channel.onmessage = ({ data }) => {
      const response = new URLSearchParams(data);
      if (response.get("state") !== attempt.state) return;
      channel.close();
      resolve(finish(attempt, response));
    };
  });
}

/**
 * Handles the provider's response, if the page was loaded with one, and removes it from the URL.
 * @returns {Promise<string | undefined>} The ID token.
 */
export async function takeResponse() {
  const response = new URLSearchParams(location.search);
  if (!response.has("code") && !response.has("error")) return;
  history.replaceState(null, "", location.pathname);
  if (response.get("state")?.startsWith(POPUP_PREFIX)) {
    new BroadcastChannel(CHANNEL).postMessage(response.toString());
    window.close();
    throw failure("Close this window to continue.");
  }
  /** @type {Attempt | null} */
  const attempt = JSON.parse(sessionStorage.getItem(ATTEMPT_KEY) ?? "null");
  if (!attempt || attempt.state !== response.get("state")) {
    throw failure("This sign-in was not started in this tab, or was already used. Sign in again.");
  }
  sessionStorage.removeItem(ATTEMPT_KEY);
  history.replaceState(null, "", `${location.pathname}#${attempt.hash.slice(1)}`);
  return finish(attempt, response);
}

/** The name in the current ID token, for display. A subject is often just a number. */
export function personName() {
  const claims = claimsOf(token.get() ?? "");
  return [claims.name, claims.preferred_username, claims.email].find((name) => name && typeof name === "string");
}

/**
 * @param {Provider} provider
 * @param {string} statePrefix
 */
async function begin({ issuer, clientId, requiresIss, scope, authorizationEndpoint, warning }, statePrefix) {
  if (!authorizationEndpoint) throw failure(`The node reports that ${warning}.`);
  if (!crypto.subtle) throw failure("Single sign-on needs HTTPS.");
  const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));
  const state = statePrefix + random();
  const attempt = { issuer, clientId, requiresIss, state, nonce: random(), verifier: random(), hash: location.hash };
  const challenge = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(attempt.verifier));
  const url = new URL(authorizationEndpoint);
  const parameters = {
    response_type: "code",
    client_id: clientId,
    redirect_uri: REDIRECT_URI,
    scope,
    state,
    nonce: attempt.nonce,
    code_challenge: base64url(new Uint8Array(challenge)),
    code_challenge_method: "S256",
  };
  for (const [name, value] of Object.entries(parameters)) url.searchParams.set(name, value);
  return { attempt, url };
}

/**
 * @param {Attempt} attempt
 * @param {URLSearchParams} response The provider's response. The caller has checked that its `state` is the attempt's.
 * @returns {Promise<string>}
 */
async function finish({ issuer, clientId, requiresIss, nonce, verifier }, response) {
  // Check the response's issuer (RFC 9207), so that one provider's code is never sent to another provider.
  if (response.getAll("iss").some((it) => it !== issuer)) throw failure("The response is from another provider.");
  if (requiresIss && !response.has("iss")) {
    throw failure("The response lacks the parameter iss, which the provider promises. It may be from another provider.");
  }
  if (response.has("error")) {
    throw failure(`The provider refused the sign-in: ${response.get("error")} ${response.get("error_description") ?? ""}`);
  }
  const body = { issuer, code: response.get("code"), codeVerifier: verifier, redirectUri: REDIRECT_URI };
  const { idToken } = await decode(await send({ path: "v1/sign-in", method: "POST", body }));
  const claims = claimsOf(idToken);
  if (claims.nonce !== nonce || claims.iss !== issuer || ![claims.aud].flat().includes(clientId)) {
    throw failure("The provider's ID token does not belong to this sign-in.");
  }
  // Check `azp` (OpenID Connect Core §3.1.3.7). A node cannot check it, because in a valid access token `azp` is the
  // client ID of the token's caller.
  if ((claims.azp ?? clientId) !== clientId) throw failure("The provider's ID token was issued to another client (azp).");
  return idToken;
}

/**
 * Returns the JWT claims of a token without verifying it, or an empty object if the token is not a JWT.
 * @param {string} jwt
 * @returns {Record<string, unknown>}
 */
function claimsOf(jwt) {
  try {
    const bytes = atob((jwt.split(".")[1] ?? "").replaceAll("-", "+").replaceAll("_", "/"));
    return { ...JSON.parse(new TextDecoder().decode(Uint8Array.from(bytes, (byte) => byte.charCodeAt(0)))) };
  } catch {
    return {};
  }
}

/** @param {Uint8Array} bytes */
function base64url(bytes) {
  return btoa(String.fromCharCode(...bytes))
    .replaceAll("+", "-")
    .replaceAll("/", "_")
    .replaceAll("=", "");
}

/** @param {string} detail */
function failure(detail) {
  return new ApiError({ status: 401, code: "sign_in_failed", detail });
}
