// A button with a confirmation dialog, which describes the effect of the action and shows the equivalent CLI command.
import "./dialog.css";
import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { ApiError } from "../api";
import { refresh } from "../live";
import { useMissingPermission } from "../auth";
import { capitalize, inRegion } from "../format";

/** Names a namespace, because applications in several may have the same name. */
export const NamespaceTag = ({ name = "" }: { name?: string }) =>
  ["", "*", "default"].includes(name) ? null : <span class="tag namespace">namespace {name}</span>;

/** The CLI command of a dialog. No line ends inside a flag. */
export const Command = ({ text }: { text: string }) => (
  <code class="mono command">
    {inRegion(text)
      .split(/(?<= )(--[a-z-]+)/)
      .map((part, i) => (i % 2 === 1 ? <span key={i}>{part}</span> : part))}
  </code>
);

export const confirmClass = (danger?: boolean) => (danger ? "btn primary danger" : "btn primary");

export function Action(p: {
  label: string; // button label
  subject?: string; // completes the label for screen readers, if a list has many such buttons
  title: string; // dialog title, such as "Restart web[0]?"
  command: string; // "" if the CLI has no equivalent
  children: ComponentChildren; // description and inputs; mounted only while the dialog is open
  run: () => Promise<unknown>;
  ready?: boolean; // false while required input is missing
  onOpen?: () => void;
  onClose?: () => void;
  confirmLabel?: string; // label of the dialog's button, if it differs
  primary?: boolean; // the main action of its page
  danger?: boolean; // confirming stops or removes something
  capability?: string; // required to open the dialog
  namespace?: string; // the namespace in which the capability is required
}) {
  const denied = useMissingPermission(p.capability, p.namespace);
  const dialog = useRef<HTMLDialogElement>(null);
  const [open, setOpen] = useState(false);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  // Move the focus into the dialog, so that it can be confirmed with the keyboard.
  useEffect(() => {
    if (!open) return;
    const fields = ":is(.control, .form-row, .entry) :is(input, textarea, select)";
    const field = dialog.current?.querySelector<HTMLElement>(fields);
    (field ?? dialog.current?.querySelector<HTMLElement>(".dialog-footer button:enabled"))?.focus();
  }, [open]);
  const openDialog = () => {
    setError(undefined);
    p.onOpen?.();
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
  const confirmOnEnter = (e: KeyboardEvent) => {
    if (e.key !== "Enter" || e.isComposing || e.defaultPrevented) return;
    if (!["text", "number", "password"].includes((e.target as HTMLInputElement).type)) return;
    e.preventDefault();
    if (!busy && p.ready !== false) void run();
  };
  const onClose = () => {
    if (dialog.current?.open) return; // it was opened again before the event arrived
    setOpen(false);
    p.onClose?.();
  };
  return (
    <>
      <button class={p.primary ? "btn primary" : "btn"} onClick={openDialog} disabled={denied !== ""} title={denied}>
        {p.label}…{p.subject && <span class="sr"> {p.subject}</span>}
        {denied && <span class="sr"> {denied}</span>}
      </button>
      <dialog ref={dialog} aria-label={p.title} onClose={onClose} onKeyDown={confirmOnEnter}>
        {open && (
          <div class="empty">
            <b>
              {p.title} <NamespaceTag name={p.namespace} />
            </b>
            <div class="dialog-body">{p.children}</div>
            {p.command && <Command text={p.command} />}
            <div class="dialog-footer">
              {error && (
                <p role="alert" class="failed">
                  {error.message}. {capitalize(error.next)}
                </p>
              )}
              <div class="buttons">
                <button class={confirmClass(p.danger)} disabled={busy || p.ready === false} onClick={run}>
                  {p.confirmLabel ?? p.label}
                </button>
                <button class="btn" onClick={() => dialog.current?.close()}>
                  Cancel
                </button>
              </div>
            </div>
          </div>
        )}
      </dialog>
    </>
  );
}
