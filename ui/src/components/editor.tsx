// The job file editor: a transparent textarea on top of the highlighted text and its line numbers.
import { Component } from "preact";
import { useMemo, useRef } from "preact/hooks";
import type { TextNote } from "../types";
import { highlight, type Token } from "./hcl";

/** One line of the file. It re-renders only when it changes, because files can have thousands of lines. */
class Line extends Component<{ tokens: Token[]; invalid: boolean }> {
  override shouldComponentUpdate(next: { tokens: Token[]; invalid: boolean }) {
    const text = (p: Token[]) => p.map(([kind, part]) => kind + "\0" + part).join("\0");
    return next.invalid !== this.props.invalid || text(next.tokens) !== text(this.props.tokens);
  }
  override render() {
    const { tokens, invalid } = this.props;
    return (
      <div class={invalid ? "error" : undefined}>
        {tokens.map(([kind, part]) => (kind ? <span class={`t-${kind}`}>{part}</span> : part))}
      </div>
    );
  }
}

export function Editor(p: { label: string; value: string; notes: TextNote[]; onInput: (text: string) => void }) {
  const lines = useMemo(() => highlight(p.value), [p.value]);
  const field = useRef<HTMLTextAreaElement>(null);
  const invalid = new Set(p.notes.map((n) => n.Line));
  const onKeyDown = (e: KeyboardEvent) => {
    const el = field.current!;
    if (e.key !== "Enter" || e.ctrlKey || e.metaKey || e.isComposing) return;
    // Keep the indentation of the current line, and increase it after an opening bracket.
    const before = el.value.slice(0, el.selectionStart).split("\n").at(-1)!;
    const indent = /^\s*/.exec(before)![0] + (/[{[(]\s*$/.test(before) ? "  " : "");
    if (!indent) return;
    e.preventDefault();
    document.execCommand("insertText", false, "\n" + indent); // unlike setting the value, this can be undone
  };
  const selectNote = (n: TextNote) => {
    const el = field.current!;
    const from =
      el.value
        .split("\n")
        .slice(0, n.Line - 1)
        .reduce((sum, l) => sum + l.length + 1, 0) +
      n.Column -
      1;
    el.focus();
    el.setSelectionRange(from, from + n.Width);
  };
  return (
    <>
      <div class="editor">
        <div class="code">
          <div aria-hidden="true">
            {lines.map((tokens, i) => (
              <Line key={i} tokens={tokens} invalid={invalid.has(i + 1)} />
            ))}
          </div>
          <textarea
            ref={field}
            aria-label={p.label}
            value={p.value}
            spellcheck={false}
            autocapitalize="off"
            autocomplete="off"
            aria-invalid={invalid.size > 0}
            wrap="off"
            onInput={(e) => p.onInput(e.currentTarget.value)}
            onKeyDown={onKeyDown}
          />
        </div>
      </div>
      {p.notes.length > 0 && (
        <ul class="notes" role="alert">
          {p.notes.map((n) => (
            <li key={`${n.Line}:${n.Column}:${n.Message}`}>
              <button onClick={() => selectNote(n)}>Line {n.Line}</button> {n.Message}
              {n.Detail && <small> {n.Detail}</small>}
            </li>
          ))}
        </ul>
      )}
    </>
  );
}
