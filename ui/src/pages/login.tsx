// The login page, shown if the cluster requires a token.
import { useEffect, useState } from "preact/hooks";
import { ApiError, setToken, read, token } from "../api";
import { requestTokenFromTabs, switchToken } from "../auth";

export function Login({ message }: { message: string }) {
  const [secret, setSecret] = useState("");
  const [error, setError] = useState(message);
  const [busy, setBusy] = useState(false);
  useEffect(() => void requestTokenFromTabs(), []);
  const onSubmit = async (e: Event) => {
    e.preventDefault();
    setBusy(true);
    const previous = token();
    setToken(secret);
    try {
      await read("v1/acl/token/self");
      switchToken(secret);
    } catch (e) {
      setToken(previous);
      setError(
        e instanceof ApiError && e.code === "forbidden"
          ? "this token is unknown, revoked or expired"
          : String((e as Error).message),
      );
      setBusy(false);
    }
  };
  return (
    <main class="login">
      <div class="title">
        <h1>Log in to Drover</h1>
      </div>
      <section class="panel" aria-label="Log in">
        <form onSubmit={onSubmit}>
          <p>
            Run <code class="mono">drover ui</code> to get a login link, or paste a token below. The command works after
            drover login, with DROVER_TOKEN set, or with sudo on a server.
          </p>
          <label>
            <span>Token</span>
            <input
              class="field mono"
              type="password"
              autocomplete="off"
              spellcheck={false}
              value={secret}
              onInput={(e) => setSecret(e.currentTarget.value.trim())}
            />
          </label>
          {error && (
            <p role="alert" class="failed">
              {error[0]!.toUpperCase() + error.slice(1)}
            </p>
          )}
          <button class="btn primary" disabled={busy || !secret}>
            Log in
          </button>
          <p class="dim">
            No access yet? Ask an administrator to invite you with <code class="mono">drover invite --user</code>
          </p>
        </form>
      </section>
    </main>
  );
}
