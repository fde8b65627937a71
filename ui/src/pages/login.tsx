// Where a cluster lets nobody in without a token.
import { useEffect, useState } from "preact/hooks";
import { Failure, keepToken, read, token } from "../api";
import { askTabs, become } from "../rights";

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
          <label>
            <span>Token</span>
            <input class="field mono" type="password" autocomplete="off" spellcheck={false} value={secret}
              onInput={(e) => setSecret(e.currentTarget.value.trim())} />
          </label>
          {error && <p role="alert" class="failed">{error[0]!.toUpperCase() + error.slice(1)}</p>}
          <button class="btn ink" disabled={busy || !secret}>Log in</button>
          <p class="dim">Whoever runs the cluster makes you a token: <code class="mono">drover acl token create</code></p>
          <p class="dim">Root on a server gets a link instead: <code class="mono">sudo drover ui</code></p>
        </form>
      </section>
    </main>
  );
}
