// The page of an application: its header and tabs.
import { type ApplicationTab, applicationURL, useApplication } from "../apps/application";
import { ErrorPanel } from "../components/common";
import { lazy } from "../components/lazy";
import { currentLocation, parseNamespacedID } from "../router";

const SettingsTab = lazy(async () => (await import("../apps/settings")).SettingsTab);
const ReleasesTab = lazy(async () => (await import("../apps/releases")).ReleasesTab);
const DataTab = lazy(async () => (await import("../apps/data")).DataTab);

const tabs: [ApplicationTab | undefined, string][] = [
  [undefined, "Overview"],
  ["settings", "Settings"],
  ["releases", "Releases"],
  ["data", "Data"],
];

/** The id has the form "shop@default". */
export function ApplicationPage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const { data: app, error } = useApplication({ ID: name, Namespace: namespace });
  if (!app) return error ? <ErrorPanel error={error} /> : <p class="dim">Loading…</p>;

  const tab = tabs.find(([part]) => part === currentLocation.value.path[2])?.[0];
  return (
    <>
      <div class="title">
        <h1>{app.Name}</h1>
      </div>
      <nav class="tabs" aria-label="Application">
        {tabs.map(([part, title]) => (
          <a key={title} href={applicationURL(app, part)} aria-current={part === tab ? "page" : undefined}>
            {title}
          </a>
        ))}
      </nav>
      {tab === "settings" && <SettingsTab app={app} />}
      {tab === "releases" && <ReleasesTab app={app} />}
      {tab === "data" && <DataTab app={app} />}
    </>
  );
}
