// Where a cluster lets nobody in without a token.
import { useEffect, useState } from "preact/hooks";
import { Failure, keepToken, read, token } from "../api";
import { askTabs, become } from "../auth";

export function Login({ why }: { why: string }) {
  const [secret, setSecret] = useState("");
  const [error, setError] = useState(why);
  const [busy, setBusy] = useState(false);
  useEffect(() => void askTabs(), []);
  const enter = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    const before = token();
    keepToken(secret);
    try {
      await read("v1/acl/token/self");
      become(secret);
    } catch (e) {
      keepToken(before);
      setError(e instanceof Failure && e.code === "forbidden" ? "this token is unknown, revoked or expired" : String((e as Error).message));
      setBusy(false);
    }
  };
  return (
    <main class="login">
      <div class="title"><h1>Log in to Drover</h1></div>
      <section class="panel" aria-label="Log in">
        <form onSubmit={enter}>
          <p>Run <code class="mono">drover ui</code> for a link that logs you in: after <code class="mono">drover login</code>,
            with <code class="mono">DROVER_TOKEN</code>, or with sudo on a server. Or paste a token.</p>
          <label>
            <span>Token</span>
            <input class="field mono" type="password" autocomplete="off" spellcheck={false} value={secret}
              onInput={(e) => setSecret(e.currentTarget.value.trim())} />
          </label>
          {error && <p role="alert" class="failed">{error[0]!.toUpperCase() + error.slice(1)}</p>}
          <button class="btn ink" disabled={busy || !secret}>Log in</button>
          <p class="dim">No access yet? An administrator invites you with <code class="mono">drover invite --user</code>.</p>
        </form>
      </section>
    </main>
  );
}
