import type { Signal } from "@preact/signals";
import { density, singleKeys, theme } from "../preferences";
import { useView } from "../live";
import { Access } from "../components/access";
import { Panel } from "../components/common";
import { openKeys } from "../components/shortcuthelp";
import type { AgentSelf, UIConfig } from "../types";
import "./settings.css";

/** One choice of a few; the first is the usual. */
function Choice({ name, of, options }: { name: string; of: Signal<string>; options: Record<string, string> }) {
  return (
    <fieldset class="choice">
      <legend>{name}</legend>
      <div class="do">
        {Object.entries(options).map(([value, text]) => (
          <label key={value} class="btn">
            <input type="radio" name={name} checked={of.value === value} onChange={() => (of.value = value)} />
            {text}
          </label>
        ))}
      </div>
    </fieldset>
  );
}

export function SettingsPage() {
  const { data: config } = useView<UIConfig>("v1/ui/config");
  const { data: self } = useView<AgentSelf>("v1/agent/self");
  return (
    <>
      <div class="title"><h1>Settings</h1><p>They count for this browser.</p></div>
      <div class="cols">
        <section class="panel" aria-label="Look and keys">
          <Choice name="Theme" of={theme} options={{ "": "As the system", light: "Light", dark: "Dark" }} />
          <Choice name="Rows" of={density} options={{ "": "Roomy", dense: "Dense" }} />
          <Choice name="Single keys" of={singleKeys} options={{ "": "On", off: "Off" }} />
          <p class="say">
            <span>Single keys such as <kbd>/</kbd> and <kbd>g</kbd> <kbd>j</kbd> work outside of text fields; Ctrl-K always does.</span>
            <button class="btn" onClick={openKeys}>All keys</button>
          </p>
        </section>
        <div class="stack">
          <Panel title="This cluster">
            <dl class="facts">
              <dt>Name</dt><dd>{config?.Name}</dd>
              <dt>Label</dt><dd>{config?.Label || "none"}</dd>
              <dt>This page comes from</dt><dd>{self?.Name}</dd>
              <dt>Version</dt><dd>{self?.Version}</dd>
            </dl>
            {config && !config.Label && (
              <div class="hint">
                A label tells production from staging. In the configuration of the agents:
                <pre class="out" tabIndex={0} aria-label="Example">{'ui {\n  label = "production"\n  color = "red"\n}'}</pre>
              </div>
            )}
          </Panel>
          <Access />
        </div>
      </div>
    </>
  );
}
