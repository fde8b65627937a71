// The list of keyboard shortcuts that "?" opens.
import "./shortcuthelp.css";

export const openShortcutHelp = () => document.querySelector<HTMLDialogElement>("dialog.keys")?.showModal();

export function ShortcutHelp({ routes }: { routes: { title: string; key?: string }[] }) {
  const shortcuts: [string, string][] = [
    ["Ctrl K", "Jump to any application, job, node or page"],
    ["/", "Search on this page"],
    ["j", "Next row"],
    ["k", "Previous row"],
    ["Enter", "Open the selected row"],
    ["?", "Show keyboard shortcuts"],
    ...routes.filter((r) => r.key).map((r): [string, string] => [`g ${r.key}`, r.title]),
  ];
  return (
    <dialog
      class="keys"
      aria-label="Keyboard shortcuts"
      onClick={(e) => e.target === e.currentTarget && e.currentTarget.close()}
    >
      <form method="dialog" class="head">
        <h2>Keyboard shortcuts</h2>
        <button class="btn end">Close</button>
      </form>
      <dl>
        {shortcuts.map(([key, description]) => (
          <div key={key}>
            <dt>
              {key.split(" ").map((k) => (
                <kbd key={k}>{k}</kbd>
              ))}
            </dt>
            <dd>{description}</dd>
          </div>
        ))}
      </dl>
    </dialog>
  );
}
