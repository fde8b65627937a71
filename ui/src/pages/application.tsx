// The page of an application: its header and tabs.
import "./application.css";
import { Restart, Start, Stop, useApplicationJobs } from "../apps/actions";
import { RestartProgress } from "../components/restarts";
import {
  type ApplicationTab,
  applicationAddresses,
  applicationURL,
  byAuthor,
  useApplication,
} from "../apps/application";
import { OverviewTab } from "../apps/overview";
import { ShellLink, ShellTab } from "../apps/shell";
import { ApplicationStatus } from "../apps/status";
import { Update } from "../apps/update";
import { Ago, ErrorPanel } from "../components/common";
import { NamespaceTag } from "../components/dialog";
import { FavouriteButton } from "../components/favourite";
import { lazy } from "../components/lazy";
import { currentLocation, parseNamespacedID } from "../router";
import type { ApplicationView } from "../types";

const SettingsTab = lazy(async () => (await import("../apps/settings")).SettingsTab);
const ReleasesTab = lazy(async () => (await import("../apps/releases")).ReleasesTab);
const DataTab = lazy(async () => (await import("../apps/data")).DataTab);

const tabs: [ApplicationTab | undefined, string][] = [
  [undefined, "Overview"],
  ["settings", "Settings"],
  ["releases", "Releases"],
  ["data", "Data"],
];

const maxAddresses = 2;

/** The id has the form "shop@default". */
export function ApplicationPage({ id }: { id: string }) {
  const { name, namespace } = parseNamespacedID(id);
  const { data: app, error } = useApplication({ ID: name, Namespace: namespace });
  const jobs = useApplicationJobs(app);
  if (!app && error) return <ErrorPanel error={error} />;
  if (!app || !jobs) return <p class="dim">Loading…</p>;

  const segment = currentLocation.value.path[2];
  const tab = segment === "shell" ? segment : tabs.find(([part]) => part === segment)?.[0];
  return (
    <>
      <ul class="crumbs">
        <li>
          <a href="./">Applications</a>
        </li>
      </ul>
      <div class={tab === "shell" ? "title app-title in-shell" : "title app-title"}>
        <h1>{app.Name}</h1>
        <NamespaceTag name={app.Namespace} />
        <p>
          <ApplicationStatus app={app} />
        </p>
        <FavouriteButton job={app} iconOnly />
        <Facts app={app} />
        <div class="buttons actions">
          <Update app={app} jobs={jobs} />
          <Start app={app} jobs={jobs} />
          <ShellLink app={app} />
          <Restart app={app} jobs={jobs} />
          <Stop app={app} jobs={jobs} />
        </div>
      </div>
      <RestartProgress namespace={app.Namespace} jobs={jobs.map((j) => j.ID)} />
      <nav class="tabs" aria-label="Application">
        {tabs.map(([part, title]) => (
          <a key={title} href={applicationURL(app, part)} aria-current={part === tab ? "page" : undefined}>
            {title}
          </a>
        ))}
        {tab === "shell" && (
          <a href={location.href} aria-current="page">
            Shell
          </a>
        )}
      </nav>
      {tab === undefined && <OverviewTab app={app} jobs={jobs} />}
      {tab === "settings" && <SettingsTab app={app} />}
      {tab === "releases" && <ReleasesTab app={app} />}
      {tab === "data" && <DataTab app={app} />}
      {tab === "shell" && <ShellTab app={app} />}
    </>
  );
}

/** Shows where the application is served, and which release runs. */
function Facts({ app }: { app: ApplicationView }) {
  const addresses = applicationAddresses(app);
  return (
    <ul class="app-facts" aria-label="Address and release">
      {addresses.slice(0, maxAddresses).map((t) => (
        <li key={t.label}>
          {t.href ? (
            <a href={t.href} target="_blank" rel="noopener noreferrer">
              {t.label}
            </a>
          ) : (
            t.label
          )}
        </li>
      ))}
      {addresses.length > maxAddresses && (
        <li>
          <a href={applicationURL(app, "settings")}>{addresses.length - maxAddresses} more</a>
        </li>
      )}
      {app.Release != null && <li>Release v{app.Release}</li>}
      {app.Commit && (
        <li>
          Commit <span class="mono">{app.Commit}</span>
        </li>
      )}
      {app.DeployTime ? (
        <li title={app.DeployedBy}>
          Deployed <Ago at={app.DeployTime} /> ago{byAuthor(app.DeployedBy)}
        </li>
      ) : null}
      {app.NewerRelease != null && (
        <li>
          <a href={applicationURL(app, "releases")}>
            v{app.NewerRelease} {app.State === "rollout" ? "is being deployed" : "has not replaced it"}
          </a>
        </li>
      )}
    </ul>
  );
}
