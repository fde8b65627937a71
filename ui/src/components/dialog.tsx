// A button with a confirmation dialog, which describes the effect of the action and shows the equivalent CLI command.
import "./dialog.css";
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "../api";
import { refresh } from "../live";
import { useMissingPermission } from "../auth";

export function Action(p: {
  label: string; // button label
  title: string; // dialog title, such as "Restart web[0]?"
  command: string;
  children: ComponentChildren; // description and inputs; mounted only while the dialog is open
  run: () => Promise<unknown>;
  ready?: boolean; // false while required input is missing
  capability: string; // the required capability
  namespace?: string; // the namespace in which the capability is required
}) {
  const denied = useMissingPermission(p.capability, p.namespace);
  const dialog = useRef<HTMLDialogElement>(null);
  const [open, setOpen] = useState(false);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  // Move the focus into the dialog, so that it can be confirmed with the keyboard.
  useEffect(() => {
    if (open)
      dialog.current?.querySelector<HTMLElement>(".control :is(input, textarea, select), .buttons button")?.focus();
  }, [open]);
  const openDialog = () => {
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
      setError(e instanceof ApiError ? e : new ApiError("bug", String(e)));
    }
    setBusy(false);
  };
  return (
    <>
      <button class="btn" onClick={openDialog} disabled={denied !== ""} title={denied}>
        {p.label}…{denied && <span class="sr"> {denied}</span>}
      </button>
      <dialog ref={dialog} aria-label={p.title} onClose={() => setOpen(false)}>
        {open && (
          <div class="empty">
            <b>{p.title}</b>
            <div class="dialog-body">{p.children}</div>
            <code class="mono">{p.command}</code>
            {error && (
              <p role="alert" class="failed">
                {error.message}. {error.next}
              </p>
            )}
            <div class="buttons">
              <button class="btn primary" disabled={busy || p.ready === false} onClick={run}>
                {p.label}
              </button>
              <button class="btn" onClick={() => dialog.current?.close()}>
                Cancel
              </button>
            </div>
          </div>
        )}
      </dialog>
    </>
  );
}
