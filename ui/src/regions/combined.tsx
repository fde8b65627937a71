// The pages that show all regions. They only read; actions are on the pages of a region.
import { useEffect } from "preact/hooks";
import { logOut } from "../auth";
import { Icon } from "../components/icons";
import { regionNames, regionURL } from "../region";
import { currentLocation } from "../router";
import { CombinedJobs } from "./jobs";
import { CombinedOverview } from "./overview";

export function Combined() {
  const showJobs = currentLocation.value.path[0] === "jobs";
  useEffect(() => {
    document.title = `${showJobs ? "Jobs · " : ""}All regions · Drover`;
  }, [showJobs]);

  const pages = () => (
    <>
      <a href="./" aria-current={showJobs ? undefined : "page"}>
        <Icon name="overview" />
        Overview
      </a>
      <a href="jobs" aria-current={showJobs ? "page" : undefined}>
        <Icon name="jobs" />
        Jobs
      </a>
    </>
  );

  return (
    <>
      <main class="main" id="main" tabIndex={-1}>
        {showJobs ? <CombinedJobs /> : <CombinedOverview />}
      </main>
      <nav class="tabbar" aria-label="Tabs">
        {pages()}
      </nav>
      <nav class="nav" aria-label="Main">
        {pages()}
        <small>Regions</small>
        {regionNames.map((name) => (
          <a key={name} href={regionURL(name)}>
            <Icon name="ingress" />
            {name}
          </a>
        ))}
        <p>
          <button type="button" class="link" onClick={logOut}>
            Log out
          </button>
        </p>
      </nav>
    </>
  );
}
