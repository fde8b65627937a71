// Form controls and dialogs for the pages that create and change objects.
import "../components/dialog.css";
import "./manage.css";
import type { ComponentChildren, JSX } from "preact";
import { useEffect, useId, useRef, useState } from "preact/hooks";
import { ApiError } from "../api";
import { missingPermission, useSelf } from "../auth";
import { Command, confirmClass } from "../components/dialog";
import { capitalize, shellQuote } from "../format";
import { refresh } from "../live";

/** Reports whether the user is known to have a capability. */
export function useCan(capability: string, ns?: string): boolean {
  const { data: self } = useSelf(ns);
  return self !== undefined && missingPermission(self, capability) === "";
}

/** Formats flags for a command line. It omits those without a value. */
export const flags = (values: Record<string, string | boolean | undefined>) =>
  Object.entries(values)
    .map(([name, v]) => (!v ? "" : v === true ? ` --${name}` : ` --${name} ${shellQuote(v)}`))
    .join("");

/** Reports whether text is a whole number within bounds. */
export const isWhole = (text: string, min = 0, max = 2 ** 31) => /^\d+$/.test(text) && +text >= min && +text <= max;

/** Parses a size such as "10GiB" or "500 MiB" as MiB. It returns 0 if the size is invalid. */
export function parseMiB(text: string): number {
  const m = /^(\d+(?:\.\d+)?) ?([mgt])(?:i?b)?$/i.exec(text.trim());
  return m ? Math.ceil(+m[1]! * 1024 ** "mgt".indexOf(m[2]!.toLowerCase())) : 0;
}

/** Formats MiB without rounding, in a form that parseMiB, job files and the CLI accept. */
export const exactSize = (mib: number) => (mib % 1024 ? `${mib}MiB` : `${mib / 1024}GiB`);

/** Holds the values of a form. bind returns the properties of the control for one of them. */
export function useForm<T extends object>(initial: T) {
  const [values, setValues] = useState(initial);
  const bind = <K extends keyof T>(key: K) => ({
    value: values[key],
    set: (value: T[K]) => setValues((old) => ({ ...old, [key]: value })),
  });
  return { values, bind, reset: () => setValues(initial) };
}

interface Control<T> {
  label: string;
  value: T;
  set: (value: T) => void;
  hint?: string;
  problem?: string | false; // replaces the hint
}

/** A label above a control, and a hint or problem below it. */
export function Entry(
  p: Pick<Control<unknown>, "label" | "hint" | "problem"> & { control: (attributes: object) => ComponentChildren },
) {
  const id = useId();
  const note = p.problem || p.hint;
  return (
    <div class="entry">
      <label for={id}>{p.label}</label>
      {p.control({ id, "aria-invalid": Boolean(p.problem), "aria-describedby": note ? `${id}-note` : undefined })}
      {note && (
        <small id={`${id}-note`} class={p.problem ? "failed" : ""}>
          {note}
        </small>
      )}
    </div>
  );
}

export function TextField(p: Control<string> & { placeholder?: string; rows?: number; secret?: boolean }) {
  const own = {
    class: "field",
    value: p.value,
    placeholder: p.placeholder,
    spellcheck: false,
    autocapitalize: "off",
    autocomplete: p.secret ? "new-password" : "off",
    onInput: (e: Event) => p.set((e.currentTarget as HTMLInputElement).value),
  } as const;
  const control = (a: object): JSX.Element =>
    p.rows ? (
      <textarea {...own} {...a} rows={p.rows} />
    ) : p.secret ? (
      <input {...own} {...a} type="password" />
    ) : (
      <input {...own} {...a} type="text" />
    );
  return <Entry {...p} control={control} />;
}

/** A drop-down list. Each option is a value and its label. */
export function SelectField(p: Control<string> & { options: [string, string][] }) {
  return (
    <Entry
      {...p}
      control={(a) => (
        <select {...a} class="field" value={p.value} onChange={(e) => p.set(e.currentTarget.value)}>
          {p.options.map(([value, label]) => (
            <option key={value} value={value}>
              {label}
            </option>
          ))}
        </select>
      )}
    />
  );
}

export function CheckField(p: Control<boolean>) {
  return (
    <label class="tick">
      <input type="checkbox" checked={p.value} onChange={(e) => p.set(e.currentTarget.checked)} />
      <span>
        {p.label} {p.hint && <small>{p.hint}</small>}
      </span>
    </label>
  );
}

/** The controls of a dialog. The first gets the focus, and Enter in a text field confirms the dialog. */
export function Entries({ children }: { children: ComponentChildren }) {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => box.current?.querySelector<HTMLElement>("input, select")?.focus(), []);
  const confirm = (e: KeyboardEvent) => {
    if (e.key !== "Enter" || (e.target as HTMLInputElement).type !== "text") return;
    e.preventDefault();
    box.current?.closest("dialog")?.querySelector<HTMLElement>(".btn.primary")?.click();
  };
  return (
    <div class="entries" ref={box} onKeyDown={confirm}>
      {children}
    </div>
  );
}

/** Text with a button that copies it. Browsers allow that only over HTTPS and on localhost. */
export function Copyable({ text }: { text: string }) {
  const [state, setState] = useState("Copy");
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => setState("Copied"),
      () => setState("Not copied"),
    );
  return (
    <div class="copyable">
      <code tabIndex={text.includes("\n") ? 0 : undefined}>{text}</code>
      {navigator.clipboard && (
        <button class="btn" onClick={copy}>
          {state}
        </button>
      )}
    </div>
  );
}

export const toApiError = (e: unknown) => (e instanceof ApiError ? e : new ApiError("bug", String(e)));

/** Runs one task at a time, and keeps the error of the last one. */
export function useTask() {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<ApiError>();
  const start = async (task: () => Promise<unknown>) => {
    setBusy(true);
    setError(undefined);
    await task().catch((e) => setError(toApiError(e)));
    setBusy(false);
  };
  return { busy, error, start };
}

export const ErrorLine = ({ error }: { error?: ApiError }) =>
  error ? (
    <p role="alert" class="failed">
      {capitalize(error.message)}. {capitalize(error.next ?? "")}
    </p>
  ) : null;

/** A button that opens a dialog. The content is mounted only while the dialog is open, so it starts afresh. */
export function DialogButton(p: { label: string; title?: string; primary?: boolean; children: ComponentChildren }) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [open, setOpen] = useState(false);
  const show = () => {
    setOpen(true);
    dialog.current?.showModal();
  };
  return (
    <>
      <button class={p.primary ? "btn primary" : "btn"} onClick={show}>
        {p.label}…
      </button>
      <dialog ref={dialog} aria-label={p.title ?? p.label} onClose={() => setOpen(Boolean(dialog.current?.open))}>
        {open && (
          <div class="empty">
            <b>{p.title ?? p.label}</b>
            {p.children}
          </div>
        )}
      </dialog>
    </>
  );
}

const closeDialog = (e: Event) => (e.currentTarget as Element).closest("dialog")?.close();

/**
 * The form of a DialogButton. It closes the dialog once run succeeds, unless run returns something to show instead,
 * such as a new secret.
 */
export function DialogForm(p: {
  submit: string;
  danger?: boolean;
  command: string;
  ready?: boolean;
  run: () => Promise<JSX.Element | void>;
  children: ComponentChildren;
}) {
  const { busy, error, start } = useTask();
  const [result, setResult] = useState<JSX.Element>();
  const done = useRef<HTMLButtonElement>(null);
  useEffect(() => done.current?.focus(), [result]);
  const submit = (e: Event) => {
    const dialog = (e.currentTarget as Element).closest("dialog");
    void start(async () => {
      const shown = await p.run();
      if (shown) setResult(shown);
      else dialog?.close();
      refresh();
    });
  };
  if (result) {
    return (
      <>
        <div class="dialog-body">{result}</div>
        <div class="dialog-footer">
          <button class="btn primary" ref={done} onClick={closeDialog}>
            Done
          </button>
        </div>
      </>
    );
  }
  return (
    <>
      <div class="dialog-body">
        <Entries>{p.children}</Entries>
      </div>
      {p.command && <Command text={p.command} />}
      <div class="dialog-footer">
        <ErrorLine error={error} />
        <div class="buttons">
          <button class={confirmClass(p.danger)} disabled={busy || p.ready === false} onClick={submit}>
            {busy ? "Working…" : p.submit}
          </button>
          <button class="btn" disabled={busy} onClick={closeDialog}>
            Cancel
          </button>
        </div>
      </div>
    </>
  );
}
