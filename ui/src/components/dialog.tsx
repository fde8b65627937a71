// An action that changes something: it says what will happen, and the command that does the same.
import "./dialog.css";
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Failure } from "../api";
import { refresh } from "../live";
import { useLack } from "../auth";

export function Action(p: {
  label: string; // of the button
  title: string; // "Restart web[0]?"
  command: string;
  children: ComponentChildren; // the consequence, in a sentence, and what there is to choose; only there while it is asked
  run: () => Promise<unknown>;
  ready?: boolean; // false while something is still to be said
  needs: string; // the capability that it takes
  of?: string; // the namespace in which it does
}) {
  const lack = useLack(p.needs, p.of);
  const dialog = useRef<HTMLDialogElement>(null);
  const [open, setOpen] = useState(false);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<Failure>();
  // What is asked for has the focus, or the answer "yes": the keyboard is enough.
  useEffect(() => {
    if (open) dialog.current?.querySelector<HTMLElement>(".ask :is(input, textarea, select), .do button")?.focus();
  }, [open]);
  const ask = () => {
    setError(undefined);
    setOpen(true);
    dialog.current?.showModal();
  };
  const run = async () => {
    setBusy(true);
    setError(undefined);
    try {
      await p.run();
      dialog.current?.close();
      refresh();
    } catch (e) {
      setError(e instanceof Failure ? e : new Failure("bug", String(e)));
    }
    setBusy(false);
  };
  return (
    <>
      <button class="btn" onClick={ask} disabled={lack !== ""} title={lack}>
        {p.label}…{lack && <span class="sr"> {lack}</span>}
      </button>
      <dialog ref={dialog} aria-label={p.title} onClose={() => setOpen(false)}>
        {open && (
          <div class="empty">
            <b>{p.title}</b>
            <div class="matter">{p.children}</div>
            <code class="mono">{p.command}</code>
            {error && <p role="alert" class="failed">{error.message}. {error.next}</p>}
            <div class="do">
              <button class="btn ink" disabled={busy || p.ready === false} onClick={run}>{p.label}</button>
              <button class="btn" onClick={() => dialog.current?.close()}>Leave it</button>
            </div>
          </div>
        )}
      </dialog>
    </>
  );
}
