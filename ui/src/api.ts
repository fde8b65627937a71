// HTTP client for the API of the agent that served the page. It works behind any reverse proxy prefix.
import { region, reserveConnection } from "./region";
import type { TextNote } from "./types";

/** The base URLs of the UI and of the API. The server sets the document's base for each page URL. */
export const uiBase = new URL(document.baseURI);
export const apiBase = new URL(region ? "/" : "../", uiBase);

/** Returns the URL of an API path in the selected region. */
export function apiURL(path: string): URL {
  const url = new URL(path, apiBase);
  if (region) url.searchParams.set("region", region);
  return url;
}

const tokenKey = `drover.token ${apiBase.pathname}`;
let memoryToken: string | undefined; // used if sessionStorage is unavailable

/** Returns the user's token, or "" if there is none. The token is kept in sessionStorage and never appears in a URL. */
export function token(): string {
  try {
    return memoryToken ?? sessionStorage.getItem(tokenKey) ?? "";
  } catch {
    return "";
  }
}

/** Stores the token for later requests. An empty secret removes it. */
export function setToken(secret: string) {
  try {
    if (secret) sessionStorage.setItem(tokenKey, secret);
    else sessionStorage.removeItem(tokenKey);
    memoryToken = undefined;
  } catch {
    memoryToken = secret;
  }
}

/** An error response from the API, or a network error. */
export class ApiError extends Error {
  constructor(
    readonly code: string,
    message: string,
    readonly next = "",
    /** Diagnostics for submitted text, such as a job file, with their positions. */
    readonly notes: TextNote[] = [],
    /** Distinguishes errors that have the same code. */
    readonly causeCode = "",
  ) {
    super(message);
  }
}

/** The ApiError code for an agent that cannot be reached. */
export const unreachable = "no_answer";

/** Metadata from the response headers. */
export interface ResponseMeta {
  tag: string;
  nextToken: string;
  /** The number of items in the whole list, if the server counted them. */
  total?: number;
  knownLeader: boolean;
  /** Milliseconds since the responding server last had contact with the leader. */
  lastContact: number;
}

const requestTimeout = 20_000;

/** Sends a request. It throws an ApiError unless the status is 2xx or 304. */
export async function request(path: string, init: RequestInit = {}): Promise<Response> {
  const isBoundedRead = !init.method && !init.signal;
  const release = region && isBoundedRead ? await reserveConnection() : undefined;
  const signal = init.signal ?? AbortSignal.timeout(requestTimeout);
  const headers = new Headers(init.headers);
  if (token()) headers.set("X-Drover-Token", token());
  let res: Response;
  try {
    res = await fetch(apiURL(path), { cache: "no-store", ...init, headers, signal });
    if (release) await res.clone().arrayBuffer(); // the connection is in use until the body has arrived
  } catch (e) {
    if (init.signal?.aborted) throw e;
    if (!region) throw new ApiError(unreachable, "this agent is unreachable");
    if (signal.aborted) throw new ApiError(unreachable, `region ${region} is not responding`);
    throw new ApiError(unreachable, "the connection was lost", "Check that drover ui is still running.");
  } finally {
    release?.();
  }
  if (res.headers.get("X-Drover-Token-Due") === "renew") renewToken();
  if (res.ok || res.status === 304) return res;
  const body = await res.json().catch(() => ({}));
  throw new ApiError(
    body.Code ?? "unknown",
    body.Message ?? `the agent responded with status ${res.status}`,
    body.Next,
    body.Notes,
    body.Cause,
  );
}

const renewalInterval = 60_000;
let lastRenewal = 0;

/** Extends a personal token, as the CLI does. After a failure, later responses ask for the renewal again. */
function renewToken() {
  if (Date.now() - lastRenewal < renewalInterval) return;
  lastRenewal = Date.now();
  write("v1/acl/token/self/renew").catch(() => {});
}

/** Sends a GET request and decodes the JSON response. The data is undefined if the given ETag still matches. */
export async function read<T>(path: string, tag = ""): Promise<{ data?: T; meta: ResponseMeta }> {
  const res = await request(path, tag ? { headers: { "If-None-Match": tag } } : {});
  const h = res.headers;
  const meta = {
    tag: h.get("Etag") ?? "",
    nextToken: h.get("X-Drover-Nexttoken") ?? "",
    total: h.has("X-Drover-Total") ? Number(h.get("X-Drover-Total")) : undefined,
    knownLeader: h.get("X-Drover-Knownleader") !== "false",
    lastContact: Number(h.get("X-Drover-Lastcontact") ?? 0),
  };
  return res.status === 304 ? { meta } : { data: (await res.json()) as T, meta };
}

/** Sends a PUT request with a JSON body and decodes the response. */
export async function write<T>(path: string, body?: unknown): Promise<T> {
  const res = await request(path, {
    method: "PUT",
    headers: { "Content-Type": "application/json" },
    ...(body === undefined ? {} : { body: JSON.stringify(body) }),
  });
  return (await res.json()) as T;
}

/** Returns the path with a query string. Empty values are omitted. */
export function query(path: string, values: Record<string, string | number | boolean | undefined>): string {
  const q = new URLSearchParams();
  for (const [name, value] of Object.entries(values)) {
    if (value !== undefined && value !== "" && value !== false) q.set(name, String(value));
  }
  const text = q.toString();
  return text ? `${path}?${text}` : path;
}

/** Quotes text for a filter expression, whose grammar ends a string at any quotation mark, even an escaped one. */
export const filterString = (text: string) =>
  JSON.stringify(text).replace(/\\["\\]/g, (escape) => (escape[1] === '"' ? "\\x22" : "\\x5c"));
