// What the reader may do. Servers decide that anew at each request; pages ask so that nobody tries in vain.
import { signal } from "@preact/signals";
import { type Failure, keepToken, query, read, request, root, token, write } from "./api";
import { useView } from "./live";
import type { ACLSelf, NewACLToken } from "./types";

/** Who the reader is, and what they may do in a namespace. */
export const useSelf = (namespace = "default") =>
  useView<ACLSelf>(query("v1/acl/token/self", { namespace: namespace === "*" ? "default" : namespace, stale: true }));

/** What the reader lacks for a capability, "" for nothing, and while that is not known. */
export function useLack(needs: string, namespace?: string): string {
  const { data: self } = useSelf(namespace);
  if (!self || self.Open || self.Management || self.Capabilities?.includes(needs)) return "";
  return `needs ${needs}${namespace ? ` in namespace ${namespace}` : ""}, which ${self.AccessorID ? "your token does not allow" : "takes a token"}`;
}

/** What tabs tell each other: a token, "" for a log-out, or that one is looked for. */
const tabs = new BroadcastChannel(`drover token ${root.pathname}`);

/** Logs in or out, here and in the other tabs. */
export function become(secret: string) {
  keepToken(secret);
  tabs.postMessage(secret);
  location.reload();
}

/** Logs out. The session of a login link is deleted on the servers; a token that was pasted stays valid. */
export async function logOut() {
  try {
    if (token()) await request("v1/ui/session", { method: "DELETE" });
  } catch {
    // Without a leader the session cannot be deleted. This browser forgets it all the same, and nobody else has it.
  }
  become("");
}

/** Shows the login page to a reader who may see something without a token. */
export function logIn() {
  location.hash = "login";
  location.reload();
}

/** Asks the other tabs for their token: a new one has none. */
export const askTabs = () => token() || tabs.postMessage(null);

export function shareToken() {
  document.addEventListener("click", download);
  document.addEventListener("auxclick", (e) => e.button === 1 && download(e));
  // A link that is pasted into a tab with the same page changes only the fragment, which loads nothing.
  addEventListener("hashchange", () => linkSecret() && location.reload());
  tabs.onmessage = ({ data }: MessageEvent<string | null>) => {
    if (data === null) return token() && tabs.postMessage(token());
    if (data === token()) return;
    keepToken(data);
    location.reload();
  };
}

const linkSecret = () => /^#login=([\w-]+)$/.exec(location.hash)?.[1];

/** Logs in by the link of `drover ui`. What it has behind the "#" goes from the address before anything else happens. */
async function byLink() {
  const once = linkSecret();
  if (!once) return;
  history.replaceState(null, "", location.pathname + location.search);
  keepToken((await write<NewACLToken>("v1/acl/token/onetime/exchange", { OneTimeSecretID: once })).SecretID);
  tabs.postMessage(token());
}

/** Finds out who the reader is. Where a token must come first, it returns what to say about that, maybe nothing. */
export async function enter(): Promise<string | undefined> {
  if (location.hash === "#login") {
    history.replaceState(null, "", location.pathname + location.search);
    return "";
  }
  let why = "";
  try {
    await byLink();
  } catch (e) {
    const { code, message } = e as Failure;
    why = `${code === "forbidden" ? message : `the link could not be used: ${message}`}. Run drover ui for a new link.`;
  }
  try {
    const { data: self } = await read<ACLSelf>("v1/acl/token/self?stale");
    return self!.Open || self!.AccessorID || self!.Management || self!.Namespaces?.length ? undefined : why;
  } catch (e) {
    // An agent that does not answer, or knows no leader, says so on every page.
    if ((e as Failure).code !== "forbidden") return undefined;
    return why || "your session has ended: it has expired, or your token was revoked. Log in again.";
  }
}

/** Why the last download failed, or "". */
export const downloadFailure = signal("");

/** Saves what a link leads to: browsers would ask for it without the token. */
function download(e: MouseEvent) {
  const a = (e.target as Element).closest?.("a[download]") as HTMLAnchorElement | null;
  if (!a || !token() || a.href.startsWith("blob:")) return;
  e.preventDefault();
  downloadFailure.value = "";
  request(a.href, { signal: new AbortController().signal }).then(async (res) => {
    const copy = document.createElement("a");
    copy.href = URL.createObjectURL(await res.blob());
    copy.download = a.download;
    copy.click();
    URL.revokeObjectURL(copy.href);
  }).catch((e: Error) => (downloadFailure.value = `${a.download} was not downloaded: ${e.message}`));
}
