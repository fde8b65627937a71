import type { Signal } from "@preact/signals";
import { density, singleKeys, theme } from "../preferences";
import { useQuery } from "../live";
import { Access } from "../components/access";
import { Panel } from "../components/common";
import { openShortcutHelp } from "../components/shortcuthelp";
import type { AgentSelf, UIConfig } from "../types";
import "./settings.css";

/** A radio group for one preference. The first option is the default. */
function RadioGroup({
  name,
  preference,
  options,
}: {
  name: string;
  preference: Signal<string>;
  options: Record<string, string>;
}) {
  return (
    <fieldset class="choice">
      <legend>{name}</legend>
      <div class="buttons">
        {Object.entries(options).map(([value, text]) => (
          <label key={value} class="btn">
            <input
              type="radio"
              name={name}
              checked={preference.value === value}
              onChange={() => (preference.value = value)}
            />
            {text}
          </label>
        ))}
      </div>
    </fieldset>
  );
}

export function SettingsPage() {
  const { data: config } = useQuery<UIConfig>("v1/ui/config");
  const { data: self } = useQuery<AgentSelf>("v1/agent/self");
  return (
    <>
      <div class="title">
        <h1>Preferences</h1>
        <p>Saved in this browser</p>
      </div>
      <div class="cols">
        <section class="panel" aria-label="Appearance and keyboard">
          <RadioGroup name="Theme" preference={theme} options={{ "": "System", light: "Light", dark: "Dark" }} />
          <RadioGroup name="Density" preference={density} options={{ "": "Comfortable", dense: "Compact" }} />
          <RadioGroup name="Single-key shortcuts" preference={singleKeys} options={{ "": "On", off: "Off" }} />
          <p class="summary">
            <span>
              Shortcuts such as <kbd>/</kbd> and <kbd>g</kbd> <kbd>j</kbd> work outside text fields. Ctrl-K always
              works.
            </span>
            <button class="btn" onClick={openShortcutHelp}>
              View shortcuts
            </button>
          </p>
        </section>
        <div class="stack">
          <Panel title="Cluster">
            <dl class="properties">
              <dt>Region</dt>
              <dd>{config?.Name}</dd>
              <dt>Label</dt>
              <dd>{config?.Label || "none"}</dd>
              <dt>Agent</dt>
              <dd>{self?.Name}</dd>
              <dt>Version</dt>
              <dd>{self?.Version}</dd>
            </dl>
            {config && !config.Label && (
              <div class="hint">
                A label helps to distinguish clusters, such as production and staging. Set it in each agent's
                configuration:
                <pre class="output" tabIndex={0} aria-label="Example">
                  {'ui {\n  label = "production"\n  color = "red"\n}'}
                </pre>
              </div>
            )}
          </Panel>
          <Access />
        </div>
      </div>
    </>
  );
}
